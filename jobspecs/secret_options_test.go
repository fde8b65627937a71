package jobspecs

import (
	"encoding/json"
	"fmt"
	"reflect"
	"strings"
	"testing"

	"github.com/drover-io/drover/state"
)

func parseSecretBlock(attributes string) (*state.Job, Diagnostics) {
	text := `job "j" {;group "g" {;task "t" {;driver = "docker";config { image = "i" };secret "s" {;path = "a/b.c";` +
		attributes + ";};};};}"
	return Parse(Source{Name: "j.hcl", Data: []byte(strings.ReplaceAll(text, ";", "\n"))}, Inputs{})
}

func TestSecretOptionsAreRequired(t *testing.T) {
	const block = `directory = "secrets/d";files = { "x/y" = "tls.key" };env = { A = "a-b" };env_all = true;`
	for option, want := range map[string][]RequiredVariable{
		"optional = true": nil,
		"":                {{Namespace: "default", Path: "a/b.c", Items: []string{"a-b", "tls.key"}}},
	} {
		job, diags := parseSecretBlock(block + option)
		if job == nil {
			t.Fatal(diags)
		}
		if got := RequiredVariables(job); !reflect.DeepEqual(got, want) {
			t.Errorf("%q: got %+v, want %+v", option, got, want)
		}

		g := &job.TaskGroups[0]
		if !job.ReadsVariable(g, &g.Tasks[0], "a/b.c") || job.ReadsVariable(g, &g.Tasks[0], "secrets/d") {
			t.Errorf("%q: the task must read its variable, and none that is named like its directory", option)
		}

		text, _ := json.Marshal(job)
		if again, diags := ParseJSON(text); !reflect.DeepEqual(again, job) {
			t.Errorf("%q: the job changes as JSON: %v", option, diags)
		}
	}
}

func TestInvalidSecretOptions(t *testing.T) {
	for attributes, want := range map[string]string{
		`directory = "secrets/../local/d"`:                         "below secrets/",
		`directory = "secrets"`:                                    "below secrets/",
		`directory = "secrets/d";files = { "../x" = "a" }`:         "must be a relative path",
		`directory = "secrets/d";files = { a = "a", "a/b" = "b" }`: "both a file and a directory",
		`directory = "secrets/d";perms = "4755"`:                   "up to 0777",
		`perms = "0400"`:                                           "requires a directory",
		`env_prefix = "A"`:                                         "requires env_all",
		`optional = true;env = { "A=B" = "a" }`:                    "must not be empty or contain",
	} {
		if job, diags := parseSecretBlock(attributes); job != nil || !strings.Contains(fmt.Sprint(diags), want) {
			t.Errorf("%s: got %v, want %q", attributes, diags, want)
		}
	}
}
