package overrides

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/apply/inputs"
	"github.com/drover-io/drover/state"
)

// project returns a job whose tasks both get QUEUE, a URL with a password, and the inputs of its Compose project.
func project(t *testing.T) (*Job, *inputs.Kept) {
	const url = "mq://u:${secret.env.QUEUE}@mq"
	group := func(name string, env map[string]string) state.TaskGroup {
		block := state.Template{DestPath: "secrets/.env.env", EmbeddedTmpl: `"nomad/jobs/p/env-file/v-aaaaaaaaaa"`}
		task := state.Task{Name: name, Env: env, Templates: []state.Template{block}}
		return state.TaskGroup{Name: name, Tasks: []state.Task{task}}
	}
	spec := &state.Job{ID: "p", TaskGroups: []state.TaskGroup{
		group("web", map[string]string{"QUEUE": url, "TOKEN": "", "SK": "changeme", "BLANK": "", "HOST": "mq"}),
		group("worker", map[string]string{"BROKER": url}),
	}}
	password := map[string]string{"QUEUE": "sesame"}
	j, err := Open(spec, state.Release{}, func(string) (map[string]string, error) { return password, nil })
	if err != nil {
		t.Fatal(err)
	}

	variable := func(name, text string, items map[string]string) api.Input {
		return api.Input{Input: state.Input{Kind: state.InputVariable, Name: name}, Text: text, Items: items}
	}
	kept := &inputs.Kept{}
	err = kept.Merge([]api.Input{
		variable("QUEUE", "mq://u:"+inputs.Placeholder("QUEUE")+"@mq", password),
		variable("TAG", "1", nil), variable("TOKEN", "", nil), variable("DB", "", nil),
		variable("SK", "changeme", nil), variable("BLANK", "", nil), variable("HOST", "mq", nil),
		variable("CERT", inputs.Placeholder("CERT"), map[string]string{"CERT": "pem"}),
		{Input: state.Input{Kind: state.InputVariable, Name: "SALT", Absent: true, InSetting: true}},
		{Input: state.Input{Kind: state.InputVariable, Name: "WEBHOOK", Absent: true}},
		{Input: state.Input{Kind: state.InputVariable, Name: "KEYCLOAK_TAG", Absent: true, InSetting: true}},
		{Input: state.Input{Kind: state.InputEnvFile, Name: "extra.env"}, Items: map[string]string{"A": "1"}},
	}, inputs.Checkout{}, false)
	if err != nil {
		t.Fatal(err)
	}
	return j, kept
}

func TestRefusedChanges(t *testing.T) {
	set := func(name string) map[string]string { return map[string]string{name: "new"} }
	for want, req := range map[string]api.EnvFileChange{
		"Set or Unset is required":     {},
		"cannot be the name":           {Set: set("secret.env.QUEUE"), Task: "web"},
		"both set and unset":           {Set: set("TOKEN"), Unset: []string{"TOKEN"}},
		"QUEUE in another setting too": {Set: set("QUEUE")},
		"uses CERT only as a file":     {Set: set("CERT")},
		"uses DB only as a file":       {Set: map[string]string{"DB": "password=new"}}, // an Override is readable
	} {
		j, kept := project(t)
		if _, err := j.Change(req, kept); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%+v: got %v, want %q", req, err, want)
		}
	}
}

func TestChangesOfKeptInputs(t *testing.T) {
	j, kept := project(t)
	set := map[string]string{
		"TAG": "2", "KEYCLOAK_TAG": "26", "TOKEN": "sesame", "SALT": "sesame", "WEBHOOK": "sesame",
		"SK": "sesame", "BLANK": "sesame", "HOST": "queue",
	}
	if _, err := j.Change(api.EnvFileChange{Set: set, Unset: []string{"extra.env"}}, kept); err != nil {
		t.Fatal(err)
	}

	if got := keptVariable(kept, "TAG").Override; !equal(got, new("2")) {
		t.Errorf("got the override %v for TAG, want 2", got)
	}
	if got := keptVariable(kept, "HOST").Override; !equal(got, new("queue")) {
		t.Errorf("got the override %v for HOST, which a URL has too", got)
	}
	if got := inputs.Value(*keptVariable(kept, "SALT")); got != "sesame" {
		t.Errorf("got %q for SALT, want its new value", got)
	}
	if got := keptVariable(kept, "KEYCLOAK_TAG").Text; got != "26" {
		t.Errorf("got %q for KEYCLOAK_TAG, want a value that a setting can show", got)
	}
	if !kept.Find(state.InputEnvFile, "extra.env").Absent {
		t.Error("the env file is still kept")
	}
	for _, in := range kept.Masked() {
		if equal(in.Override, new("sesame")) || strings.Contains(fmt.Sprint(in), "sesame") {
			t.Errorf("clients can read the value of %s", in.Name)
		}
	}
}

// projectWith returns a job with one task, whose passwords are given, and the secret PG that they are built from.
func projectWith(t *testing.T, items map[string]string) (*Job, *inputs.Kept) {
	block := state.Template{DestPath: "secrets/.env.env", EmbeddedTmpl: `"nomad/jobs/p/env-file/v-aaaaaaaaaa"`}
	task := state.Task{Name: "web", Env: map[string]string{}, Templates: []state.Template{block}}
	for name := range items {
		task.Env[name] = passwordReference(name)
	}

	spec := &state.Job{ID: "p", TaskGroups: []state.TaskGroup{{Name: "web", Tasks: []state.Task{task}}}}
	j, err := Open(spec, state.Release{}, func(string) (map[string]string, error) { return items, nil })
	in := api.Input{Text: inputs.Placeholder("PG"), Items: map[string]string{"PG": "sesame"}, Private: true}
	in.Kind, in.Name = state.InputVariable, "PG"

	kept := &inputs.Kept{}
	if err := errors.Join(err, kept.Merge([]api.Input{in}, inputs.Checkout{}, false)); err != nil {
		t.Fatal(err)
	}
	return j, kept
}

func TestPasswordThatIsInsertedUnderOtherNames(t *testing.T) {
	j, kept := projectWith(t, map[string]string{"DB_PASSWORD": "sesame", "URL": "pg://u:sesame@db/a"})
	for _, password := range []string{"first", "second"} {
		_, err := j.Change(api.EnvFileChange{Set: map[string]string{"PG": password}}, kept)
		got := j.tasks[0].blocks[passwords].items
		if err != nil || got["DB_PASSWORD"] != password || got["URL"] != "pg://u:"+password+"@db/a" {
			t.Errorf("got %v and %v, want %s", err, got, password)
		}
	}

	// The file still has the old password when its URL is edited.
	next, _ := projectWith(t, map[string]string{"DB_PASSWORD": "sesame", "URL": "pg://u:sesame@db/b"})
	next.changes = j.changes
	next.repeat(kept)
	if got := next.tasks[0].blocks[passwords].items["URL"]; got != "pg://u:second@db/b" {
		t.Errorf("got %s after the edit", got)
	}
}
