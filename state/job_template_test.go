package state

import (
	"strings"
	"testing"
)

func testTemplate() Template {
	return Template{DestPath: "local/a.conf", EmbeddedTmpl: "x", ChangeMode: ChangeRestart, Perms: "0644"}
}

func TestTaskPath(t *testing.T) {
	for written, want := range map[string]string{
		"local/a": "local a", "/secrets/b/c": "secrets b/c", "./alloc/data/x": "alloc data/x",
		"local//a/../b":       "local b",
		"${NOMAD_TASK_DIR}/a": "local a", "${DROVER_ALLOC_DIR}/a/${NOMAD_ALLOC_INDEX}": "alloc a/${NOMAD_ALLOC_INDEX}",
		"${env.NOMAD_SECRETS_DIR}/a": "secrets a", `${env["NOMAD_SECRETS_DIR"]}/a`: "secrets a",
		"": "must not be empty", "local": "must be a file", "local/": "must be a file",
		"local/a/": "must be a file",
		"a":        " a", "/etc/app/x": " etc/app/x", "${NOMAD_TASK_DIR}/../x": " x", "${HOME}/x": " ${HOME}/x",
		"locals/a":   " locals/a",
		"../local/a": "must be within the task directory", "local/../../etc/x": "must be within the task directory",
		"${NOMAD_TASK_DIR}/../../x": "must be within the task directory", "..": "must be within the task directory",
		"/": "must be a file", "a/": "must be a file", "local/a\x00": "NUL",
	} {
		dir, rest, err := TaskPath(written)
		got := dir + " " + rest
		if err != nil {
			got = err.Error()
		}
		if !strings.HasPrefix(got, want) && (err == nil || !strings.Contains(got, want)) {
			t.Errorf("%q: got %q, want %q", written, got, want)
		}
	}
}

// TestTemplateDiff checks that the diff identifies a template by its destination.
func TestTemplateDiff(t *testing.T) {
	a, b := testJob("a", 1), testJob("a", 1)
	one, other := testTemplate(), testTemplate()
	other.EmbeddedTmpl, other.Splay = "y", 5e9
	task(a).Templates, task(b).Templates = []Template{one}, []Template{other}
	var got []string
	for _, d := range DiffJobs(a, b) {
		got = append(got, d.Path+": "+d.Old+" → "+d.New)
	}
	want := `group.web.task.server.template."local/a.conf".data: x → y
group.web.task.server.template."local/a.conf".splay: 0s → 5s`
	if strings.Join(got, "\n") != want {
		t.Errorf("got\n%s\nwant\n%s", strings.Join(got, "\n"), want)
	}
}
