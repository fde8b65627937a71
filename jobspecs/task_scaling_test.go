package jobspecs

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/drover-io/drover/state"
)

// parseTaskScaling parses a job whose task starts with the given text, on line 4.
func parseTaskScaling(text string) (*state.Job, Diagnostics) {
	return Parse(Source{Name: "web.hcl", Data: []byte("job \"j\" {\ngroup \"g\" {\ntask \"t\" {\n" + text +
		"\ndriver = \"exec\"\n}\n}\n}\n")}, Inputs{})
}

func TestTaskScaling(t *testing.T) {
	policy := func(kind string, low, high int) []state.TaskScaling {
		return []state.TaskScaling{{Type: kind, Min: low, Max: high, Enabled: true}}
	}
	for text, c := range map[string]struct {
		want    []state.TaskScaling
		warning string
	}{
		`scaling "mem" { max = "2GiB" }`:                                    {policy("mem", 300, 2048), ""},
		"scaling \"cpu\" {\nmin = 0\nmax = \"1GHz\"\n}":                     {policy("cpu", 1, 1000), ""},
		"resources { cpu = \"250m\" }\nscaling \"cpu\" { max = \"2000m\" }": {policy("cpu", 250, 2000), ""},
		"resources { cpu = \"250m\" }\nscaling \"cpu\" { max = \"2GHz\" }":  {nil, "unit"},
		"resources { cores = 1 }\nscaling \"cpu\" { max = 2000 }":           {nil, "cores"},
		`scaling "mem" { max = 100 }`:                                       {policy("mem", 100, 100), "outside"},
		`scaling "mem" { min = 100 }`:                                       {nil, "set max"},
		"scaling \"mem\" {\nmax = 512\npolicy {\ncheck \"max\" {\nstrategy \"app-sizing-max\" " +
			"{}\n}\n}\n}": {
			policy("mem", 300, 512), "own rule"},
	} {
		job, diags := parseTaskScaling(text)
		if job == nil || !slices.Equal(job.TaskGroups[0].Tasks[0].ScalingPolicies, c.want) ||
			!strings.Contains(fmt.Sprint([]Diagnostic(diags)), c.warning) || c.warning == "" && len(diags) > 0 {
			t.Errorf("%s: got %+v and %v, want %+v and %q", text, job, diags, c.want, c.warning)
			continue
		}
		stored, _ := json.Marshal(map[string]any{"Job": job})
		if again, diags := Parse(Source{Name: "web.json", Data: stored}, Inputs{}); again == nil ||
			!again.SpecEqual(job) {
			t.Errorf("%s: its JSON is parsed as %+v: %v", text, again, diags)
		}
	}
}

func TestTaskScalingErrors(t *testing.T) {
	for text, want := range map[string][2]string{
		"scaling \"mem\" {\nmin = 600\nmax = 500\n}":                   {"web.hcl:5", "lower min or raise max"},
		`scaling "disk" { max = 500 }`:                                 {"web.hcl:4", `write scaling "cpu" or scaling "mem"`},
		`scaling { max = 3 }`:                                          {"web.hcl:4", "in a group to scale its count"},
		`scaling "mem" { max = "lots" }`:                               {"web.hcl:4", "max"},
		`scaling "mem" { max = -1 }`:                                   {"web.hcl:4", "max"},
		"scaling \"mem\" { max = 500 }\nscaling \"mem\" { max = 600 }": {"web.hcl:5", "mem"},
		`resources { resize = "never" }`:                               {"web.hcl:4", "restart"},
	} {
		job, diags := parseTaskScaling(text)
		if got := fmt.Sprint(diags); job != nil || !strings.Contains(got, want[0]) || !strings.Contains(got, want[1]) {
			t.Errorf("%s: got %s, want an error with %q", text, got, want)
		}
	}
}
