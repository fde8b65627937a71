package jobspecs

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/drover-io/drover/state"
)

func jobWithTemplate(text string) *state.Job {
	task := state.Task{
		Name: "app", Env: map[string]string{"P": "env/${NOMAD_JOB_NAME}", "PW": "${secret.db.password}"},
		Templates: []state.Template{{DestPath: "secrets/.db.env", EmbeddedTmpl: text}},
	}
	if !strings.Contains(text, "secret.db.") {
		task.Templates[0].DestPath = "local/out"
	}
	return &state.Job{
		ID: "shop", Name: "shop", Namespace: "default", Meta: map[string]string{"stage": "test"},
		TaskGroups: []state.TaskGroup{{Name: "web", Tasks: []state.Task{task}}},
	}
}

func TestRequiredVariables(t *testing.T) {
	for text, want := range map[string]string{
		`{{ with nomadVar "a" }}{{ .y.Value }}{{ index . "x-1" }}{{ .Keys }}{{ end }}{{ (nomadVar "a").z }}`:               "default a [x-1 y z];",
		`{{ with nomadVar "a" }}{{ if .x }}{{ .x }}{{ end }}{{ or .y "d" }}{{ .z | sprig_default 1 }}{{ end }}`:            "default a [];",
		`{{ with $s := secret "kv/data/a?version=2" }}{{ $s.Data.data.x }}{{ .Data.metadata.version }}{{ end }}`:           "default kv/a [x];",
		`{{ (secret "kv/a").Data.x }}{{ key "/b/c@dc1" }}{{ nomadVar "d@other" }}`:                                         "default b/c [value];default kv/a [x];other d [];",
		`{{ $p := printf "%s/%s" (env "NOMAD_JOB_NAME") (env "NOMAD_META_stage") }}{{ nomadVar $p }}`:                      "default shop/test [];",
		`{{ env "P" | nomadVar }}{{ nomadVar (print "x/" (env "NOMAD_ALLOC_ID")) }}`:                                       "default env/shop [];",
		`{{ range $k, $v := nomadVar "a" }}secret.db.{{ $k }}={{ $v }}{{ end }}`:                                           "default a [password];",
		`{{ if eq (env "NOMAD_META_stage") "prod" }}{{ nomadVar "a" }}{{ else }}{{ nomadVar "b" }}{{ end }}`:               "default b [];",
		`{{ if nomadVarExists "a" }}{{ nomadVar "a" }}{{ end }}{{ $e := keyExists "b" }}{{ if $e }}{{ key "b" }}{{ end }}`: "",
		`{{ keyOrDefault "a" "x" }}{{ ls "b" }}{{ range nomadVarList "c" }}{{ nomadVar .Path }}{{ end }}`:                  "",
	} {
		got := ""
		for _, v := range RequiredVariables(jobWithTemplate(text)) {
			got += fmt.Sprintf("%s %s %v;", v.Namespace, v.Path, v.Items)
		}
		if got != want {
			t.Errorf("%s\n got %s\nwant %s", text, got, want)
		}
	}
}

func TestRequiredVariableMissing(t *testing.T) {
	stored := map[string][]string{"app": {"a", "b"}, "one": {"x"}, "kv/data/raw": {"a"}, "unreadable": nil}
	lookup := func(path string) ([]string, bool) { names, ok := stored[path]; return names, ok }
	for _, c := range []struct {
		call     string
		variable bool
		items    []string
	}{
		{`(nomadVar "app").a`, false, nil},
		{`(nomadVar "app").c`, false, []string{"c"}},
		{`(nomadVar "no").c`, true, []string{"c"}},
		{`(nomadVar "unreadable").c`, false, nil},
		{`(secret "kv/data/raw").Data.a`, false, nil},
		{`key "app/a"`, false, nil},
		{`key "one"`, false, nil},
		{`key "app/c"`, true, []string{"value"}},
	} {
		variable, items := RequiredVariables(jobWithTemplate("{{ " + c.call + " }}"))[0].Missing(lookup)
		if variable != c.variable || !slices.Equal(items, c.items) {
			t.Errorf("%s: got %t %v, want %t %v", c.call, variable, items, c.variable, c.items)
		}
	}
}
