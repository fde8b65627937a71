package jobspecs

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/drover-io/drover/state"
)

const routedService = "service {\nname = \"web\"\nport = \"http\"\ningress { hosts = [\"example.org\"] }\n}\n"

// parseScaling parses a job whose group starts with the given text, on line 3.
func parseScaling(text string) (*state.Job, Diagnostics) {
	return Parse(Source{Name: "web.hcl", Data: []byte("job \"j\" {\ngroup \"g\" {\n" + text +
		"\nnetwork {\nport \"http\" {}\n}\ntask \"t\" {\ndriver = \"exec\"\n}\n}\n}\n")}, Inputs{})
}

func scalingBlock(low, high int, policy string) string {
	return fmt.Sprintf("scaling {\nmin = %d\nmax = %d\npolicy {\n%s\n}\n}\n", low, high, policy)
}

func nomadCheckBlock(source, query string) string {
	return fmt.Sprintf("check \"c\" {\nsource = %q\nquery = %q\nstrategy \"target-value\" {\ntarget = 70\n}\n}\n",
		source, query)
}

func TestScaling(t *testing.T) {
	automatic := func(low, high int, p state.ScalingPolicy) *state.Scaling {
		if p.Cooldown == 0 {
			p.Cooldown = 5 * time.Minute
		}
		return &state.Scaling{Min: low, Max: high, Enabled: true, Policy: &p}
	}
	for name, c := range map[string]struct {
		text    string
		count   int
		want    *state.Scaling
		warning string
	}{
		"no policy": {"count = 2\nscaling { max = 5 }", 2, automatic(2, 5, state.ScalingPolicy{CPU: 60}), ""},
		"every target": {routedService + scalingBlock(0, 20, "cpu = 50\nmemory = \"80%\"\nrequests = 0.5\n"+
			"latency = \"200ms\"\ncooldown = \"1m\"\nmetric \"jobs\" {\nport = \"http\"\ntarget = 10\n"+
			"labels = { queue = \"a\" }\n}"), 1, automatic(0, 20, state.ScalingPolicy{
			CPU: 50, Memory: 80, MilliRequests: 500, Latency: 200 * time.Millisecond, Cooldown: time.Minute,
			Idle: 15 * time.Minute, Metrics: []state.ScalingMetric{{Name: "jobs", PortLabel: "http", Path: "/metrics",
				Labels: map[string]string{"queue": "a"}, MilliTarget: 10_000}},
		}), ""},
		"nomad-apm": {scalingBlock(2, 9, "evaluation_interval = \"5s\"\n"+nomadCheckBlock("nomad-apm",
			"avg_memory-allocated")), 2, automatic(2, 9, state.ScalingPolicy{Memory: 70}), ""},
		"prometheus": {scalingBlock(0, 9, nomadCheckBlock("nomad-apm", "avg_cpu-allocated")+
			nomadCheckBlock("prometheus", "up")), 0, &state.Scaling{Max: 9}, `does not query the source "prometheus"`},
		"disabled":      {"scaling {\nmin = 0\nmax = 3\nenabled = false\n}", 0, &state.Scaling{Max: 3}, ""},
		"bounds from 0": {"scaling {\nmin = 0\nmax = 3\n}", 0, &state.Scaling{Max: 3}, "not scaled automatically"},
		"no maximum":    {"scaling { min = 2 }", 2, nil, "set max"},
		"count above max": {"count = 9\n" + scalingBlock(1, 5, "cpu = 60"), 5,
			automatic(1, 5, state.ScalingPolicy{CPU: 60}), "outside the scaling bounds"},
	} {
		t.Run(name, func(t *testing.T) {
			j, ds := parseScaling(c.text)
			if j == nil {
				t.Fatal(ds.Error())
			}
			if c.warning == "" && len(ds) > 0 || !strings.Contains(fmt.Sprint([]Diagnostic(ds)), c.warning) {
				t.Errorf("got %v, want the warning %q", []Diagnostic(ds), c.warning)
			}
			g := j.TaskGroups[0]
			if diff := cmp.Diff(c.want, g.Scaling); diff != "" || g.Count != c.count {
				t.Errorf("count %d, want %d (-want +got):\n%s", g.Count, c.count, diff)
			}
			text, _ := json.Marshal(j)
			if again, ds := ParseJSON(text); len(ds) > 0 || !cmp.Equal(j, again) {
				t.Errorf("the job changed in JSON: %v\n%s", []Diagnostic(ds), cmp.Diff(j, again))
			}
		})
	}
}

func TestScalingErrors(t *testing.T) {
	for text, want := range map[string]string{
		scalingBlock(5, 2, "cpu = 60"):      "web.hcl:4:7: scaling.min: 5 is greater than max (2); lower min or",
		scalingBlock(0, 2, "cpu = 60"):      "web.hcl:4:7: scaling.min: 0 requires an HTTP route",
		scalingBlock(1, 2, "memroy = 60"):   `web.hcl:7:10: memroy is not a target or an option of a scaling policy; did you mean`,
		scalingBlock(1, 2, "cpu = 0"):       "web.hcl:7:7: cpu must be a percentage",
		scalingBlock(1, 2, "memory = 150"):  "web.hcl:7:10: scaling.policy.memory: must be at most 100%",
		scalingBlock(1, 2, "requests = 50"): "web.hcl:7:12: scaling.policy.requests: is measured at the ingress",
		scalingBlock(1, 2, "latency = 200"): "web.hcl:7:11: latency has no unit",
		scalingBlock(1, 2, `metric "m" {}`): `web.hcl:7:1: metric "m" has no target`,
		scalingBlock(1, 2, "metric \"m\" {\nport = \"x\"\ntarget = 1\n}"): `web.hcl:7:1: scaling.policy.metric[0].port: ` +
			`the group has no port "x"`,
	} {
		if j, ds := parseScaling(text); j != nil || len(ds) != 1 || !strings.HasPrefix(ds.Error(), want) {
			t.Errorf("%s\ngot  %v\nwant %s", text, []Diagnostic(ds), want)
		}
	}
}

// TestScalingInNomadJSON reads a policy in the form that Nomad's parser produces.
func TestScalingInNomadJSON(t *testing.T) {
	j, ds := ParseJSON([]byte(`{"ID": "j", "TaskGroups": [{"Name": "g", "Tasks": [{"Name": "t", "Driver": "exec"}],
		"Scaling": {"Min": 2, "Max": 4, "Enabled": null, "Type": "horizontal", "ID": "", "Target": null, "Policy": {
		"cooldown": "20s", "check": [{"c": [{"query": "avg_cpu-allocated",
		"strategy": [{"target-value": [{"target": 45}]}]}]}]}}}]}`))
	if len(ds) > 0 {
		t.Fatal([]Diagnostic(ds))
	}
	want := &state.Scaling{Min: 2, Max: 4, Enabled: true,
		Policy: &state.ScalingPolicy{CPU: 45, Cooldown: 20 * time.Second}}
	if diff := cmp.Diff(want, j.TaskGroups[0].Scaling); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}
