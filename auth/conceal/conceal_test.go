package conceal

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/jobspecs"
	"github.com/drover-io/drover/jobspecs/compose"
	"github.com/drover-io/drover/state"
)

// project has the password hunter2 under names that suggest nothing.
const project = `
name: shop
services:
  web:
    image: app:1
    entrypoint: [run, hunter2]
    command: serve --login=ann/hunter2
    environment: {MODE: hunter2, UPSTREAM: "https://example.com/hunter2"}
    healthcheck: {test: [CMD, probe, hunter2]}
    pre_stop: [{command: [stop, hunter2]}]
    configs: [settings]
    labels:
      backup.login: hunter2
      prometheus.io/port: "9102"
      caddy.basicauth.ann: hunter2
      traefik.enable: "true"
      traefik.http.routers.web.rule: Host("shop.example") && Header("X-A", "a)hunter2")
      traefik.http.middlewares.staff.basicauth.users: ann:hunter2
configs:
  settings: {content: "login hunter2"}
`

func convert(t *testing.T, password string) *state.Job {
	t.Helper()
	file := compose.Source{Name: "compose.yml", Text: []byte(strings.ReplaceAll(project, "hunter2", password))}
	res, err := compose.ConvertStandalone(t.Context(), file, "shop", nil)
	if err != nil {
		t.Fatal(err)
	}

	j, diags := jobspecs.Parse(jobspecs.Source{Name: "shop.hcl", Data: res.Job}, jobspecs.Inputs{})
	if j == nil {
		t.Fatal(diags)
	}
	return j
}

func encoded(v any) string {
	text, _ := json.Marshal(v)
	return string(text)
}

func TestProjectKeepsOnlyItsStructure(t *testing.T) {
	j := convert(t, "hunter2")
	whole := encoded(j)
	r := Reader{Snapshot: state.NewStore().Snapshot(), Allowed: func(string) bool { return false }}

	got := encoded(r.Value(&api.AllocView{Job: j}))
	if strings.Contains(got, "hunter2") {
		t.Errorf("the password is in %s", got)
	}
	for _, want := range []string{"app:1", "MODE", "shop.example", "traefik.enable=true", `/port":"9102"`} {
		if !strings.Contains(got, want) {
			t.Errorf("%s is not in %s", want, got)
		}
	}
	if encoded(j) != whole {
		t.Error("the stored job has changed")
	}

	r.Allowed = func(string) bool { return true }
	if encoded(r.Value(j)) != whole {
		t.Error("values are hidden from a reader who may see them")
	}
}

func TestDiffListsHiddenChanges(t *testing.T) {
	got := encoded(Diff(convert(t, "hunter2"), convert(t, "hunter3")))
	if strings.Contains(got, "hunter") || !strings.Contains(got, "env.MODE") {
		t.Errorf("got %s", got)
	}
}

func TestReferencesStayVisible(t *testing.T) {
	const reference, read = "${secret.env_file.KEY}", `{{ droverSecretEnv "nomad/jobs/a/v-1" false "env_file" }}`
	got := task(state.Task{
		Env:       map[string]string{"A": reference, "B": "hunter2" + reference},
		Templates: []state.Template{{EmbeddedTmpl: read}, {EmbeddedTmpl: read + "hunter2"}},
	})
	if got.Env["A"] != reference || got.Templates[0].EmbeddedTmpl != read || strings.Contains(encoded(got), "hunter2") {
		t.Errorf("got %+v", got)
	}
}
