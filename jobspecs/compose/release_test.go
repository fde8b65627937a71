package compose

import (
	"strings"
	"testing"
	"time"

	"github.com/drover-io/drover/state"
)

const application = `name: shop
x-app: &app {build: ., restart: always, environment: {DATABASE_HOST: db}}
services:
  web:
    <<: *app
    x-drover: {before: 'migrate $${HOME}', before_timeout: 1h}
  worker: {<<: *app, command: work}
  report:
    <<: *app
    volumes: [/cache]
    healthcheck: {test: [CMD, "true"]}
    x-drover: {schedule: "0 3 * * *", time_zone: Europe/Berlin}
  assets: {build: {context: ., target: assets}, depends_on: {init: {condition: service_completed_successfully}}}
  init: {image: init}
  db: {image: db, restart: always, volumes: [data:/data]}
volumes: {data: {}}
`

func convertApplication(t *testing.T, text string) (*Result, *state.Job) {
	t.Helper()
	in := inputToApply(t, map[string]string{"compose.yml": text})
	r, err := Convert(t.Context(), in)
	if err != nil {
		t.Fatal(err)
	}
	return r, parseChecked(t, in.Dir, r)
}

func TestRelease(t *testing.T) {
	r, j := convertApplication(t, application)
	if len(r.Builds) != 2 || j.Group("report").Tasks[0].Config["image"] != "shop-web:1" {
		t.Errorf("the builds are %+v", r.Builds)
	}
	if b := j.Group("web").Tasks[0].BeforeDeploy; b.Timeout != time.Hour || !strings.HasPrefix(b.Command, "migrate ") {
		t.Errorf("the command is %+v", b)
	}
	if !strings.Contains(notesText(r), "db first starts after this command") {
		t.Errorf("no note names the database:\n%s", notesText(r))
	}

	report := j.Group("report")
	if *report.Schedule != (state.GroupSchedule{Cron: "0 3 * * *", TimeZone: "Europe/Berlin"}) || report.Count != 0 {
		t.Errorf("the schedule is %+v, with count %d", report.Schedule, report.Count)
	}
	if task := report.Tasks[0]; !task.MayExit() || task.RestartPolicy.Attempts != 0 || len(task.Probes) > 0 {
		t.Errorf("a run has the policy %+v and the probes %v", task.RestartPolicy, task.Probes)
	}

	for name, want := range map[string]bool{"web": true, "worker": true, "assets": true, "init": false, "db": false} {
		if u := j.Group(name).Update; u.FallBackTogether != want || u.NoFallback == (name == "db") || !u.FailFast {
			t.Errorf("%s has %+v", name, u)
		}
	}
}

func TestProjectWithoutExtensionIsNoRelease(t *testing.T) {
	r, j := convertApplication(t, strings.ReplaceAll(application, "x-drover", "x-other"))
	if u := j.Group("worker").Update; len(r.Builds) != 4 || u.FallBackTogether || u.FailFast {
		t.Errorf("got %d builds, and %+v", len(r.Builds), u)
	}
}

func TestInvalidRelease(t *testing.T) {
	const scheduled = "x-drover: {schedule: '@daily'}"
	for services, want := range map[string]string{
		"a: &a {image: x, x-drover: {before: m}}, b: {<<: *a}":                       "is also set for a",
		"a: {image: x, x-drover: {before: 'm ${DB_PASSWORD}'}}":                      "looks like a secret",
		"a: {image: x, deploy: {mode: global}, x-drover: {before: m}}":               "all services are global",
		"a: {image: x, scale: 2, " + scheduled + "}":                                 "each run has one container",
		"a: {image: x, " + scheduled + "}, b: {image: x, depends_on: [a]}":           "a runs only on its schedule",
		"a: {image: x}, b: {image: x, network_mode: 'service:a', " + scheduled + "}": "shares its group",
	} {
		in := inputToApply(t, map[string]string{"compose.yml": "services: {" + services + "}"})
		in.Environ = []string{"DB_PASSWORD=sesame"}
		if _, err := Convert(t.Context(), in); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", services, err, want)
		}
	}
}
