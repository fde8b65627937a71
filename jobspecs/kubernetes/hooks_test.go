package kubernetes

import (
	"fmt"
	"strings"
	"testing"

	"github.com/drover-io/drover/state"
)

const hookedChart = `apiVersion: apps/v1
kind: Deployment
metadata: {name: web}
spec: {replicas: 2, template: {spec: {containers: [{name: web, image: "web:1"}]}}}
---
apiVersion: v1
kind: ConfigMap
metadata: {name: sql, annotations: {helm.sh/hook: pre-install}}
data: {up: create}
`

func hookJob(name, events, weight string) string {
	return fmt.Sprintf(`---
apiVersion: batch/v1
kind: Job
metadata: {name: %s, annotations: {helm.sh/hook: %q, helm.sh/hook-weight: %q}}
spec:
  ttlSecondsAfterFinished: 60
  template: {spec: {restartPolicy: Never, containers: [{name: main, image: "tool:1"}]}}
`, name, events, weight)
}

func hookedJobs(t *testing.T, text string, skip ...string) map[string]*state.Job {
	t.Helper()
	jobs := map[string]*state.Job{}
	for _, j := range mustConvert(t, text, skip...).Jobs {
		jobs[j.Name], _ = parseJob(j) // the conversion has parsed it
	}
	return jobs
}

func TestHooksAreOrderedByWeightAndName(t *testing.T) {
	text := hookedChart + hookJob("a", "pre-install", "10") + hookJob("c", "pre-install, pre-upgrade", "2") +
		hookJob("b", "pre-upgrade", "2") + hookJob("d", "pre-upgrade", "-5")

	jobs := hookedJobs(t, text)
	for name, want := range map[string]string{"d": "", "b": "d", "c": "db", "a": "dbc", "web": "dbca"} {
		got := ""
		for _, d := range jobs[name].DependsOn {
			got += d.Job
		}
		if got != want || jobs[name].KeepFor != 0 {
			t.Errorf("%s waits for %q and expires after %s, want %q and never", name, got, jobs[name].KeepFor, want)
		}
	}

	if jobs = hookedJobs(t, text, helmHook); jobs["web"].DependsOn != nil || jobs["a"].HookEvents() != nil {
		t.Error("--skip did not make the hooks ordinary jobs")
	}
}

func TestHookRunsAgainForANewRelease(t *testing.T) {
	text := hookedChart + hookJob("migrate", "pre-upgrade", "")
	before := hookedJobs(t, text)["migrate"]

	for changed, want := range map[string]bool{"web:1": true, "tool:1": true, "create": true, "replicas: 2": false} {
		after := hookedJobs(t, strings.Replace(text, changed, changed+"0", 1))["migrate"]
		if got := !state.SameWork(before, after, "migrate"); got != want {
			t.Errorf("runs after a change of %q: %t, want %t", changed, got, want)
		}
	}
}

func TestHooksThatCannotBeEnforcedAreRefused(t *testing.T) {
	for want, text := range map[string]string{
		"only Jobs with":    hookJob("a", "pre-delete", ""),
		"another namespace": hookJob("a, namespace: other", "pre-install", ""),
		"suspended":         hookJob("a", "pre-install", "") + "  suspend: true\n",
	} {
		_, err := Convert(Input{Files: []Source{{"app.yaml", []byte(hookedChart + text)}}})
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}
