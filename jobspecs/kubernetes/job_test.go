package kubernetes

import (
	"fmt"
	"testing"

	"github.com/drover-io/drover/state"
)

// convertGroup converts a workload whose container mounts the volume "v". spec and pod are further fields.
func convertGroup(t *testing.T, apiVersion, kind, spec, pod string) *state.TaskGroup {
	t.Helper()
	job, err := parseJob(mustConvert(t, fmt.Sprintf(`
apiVersion: %s
kind: %s
metadata: {name: app}
spec:
  %s
  template:
    spec: {containers: [{name: app, image: app, volumeMounts: [{name: v, mountPath: /v}]}], %s}
`, apiVersion, kind, spec, pod)).Jobs[0])
	if err != nil {
		t.Fatal(err)
	}
	return &job.TaskGroups[0]
}

func TestOrderOfUpdates(t *testing.T) {
	for _, tt := range []struct {
		strategy, volume string
		surge            int
	}{
		{"RollingUpdate", "emptyDir: {}", 1},
		{"RollingUpdate", "hostPath: {path: /srv, type: Directory}", 0},
		{"Recreate", "emptyDir: {}", 0},
	} {
		g := convertGroup(t, "apps/v1", "Deployment", "strategy: {type: "+tt.strategy+"}",
			"volumes: [{name: v, "+tt.volume+"}]")
		if surge, _ := g.Surge(); surge != tt.surge || g.Update.Recreate != (tt.strategy == "Recreate") {
			t.Errorf("%+v: surge %d, recreate %t", tt, surge, g.Update.Recreate)
		}
	}
}

func TestJobRetries(t *testing.T) {
	type retries struct {
		restarts, reschedules int
		failOnTimeout         bool
	}

	for spec, want := range map[string]retries{
		"backoffLimit: 0":           {},
		"backoffLimit: 8":           {reschedules: 8},
		"backoffLimit: 9":           {restarts: 9},
		"activeDeadlineSeconds: 60": {restarts: 6, failOnTimeout: true},
	} {
		g := convertGroup(t, "batch/v1", "Job", spec, "restartPolicy: Never, volumes: [{name: v}]")
		if got := (retries{g.RestartPolicy.Attempts, g.ReschedulePolicy.Attempts, g.FailOnTimeout}); got != want {
			t.Errorf("%s: got %+v, want %+v", spec, got, want)
		}
	}
}

func TestNodeLabelWithSlash(t *testing.T) {
	g := convertGroup(t, "apps/v1", "Deployment", "", "nodeSelector: {example.com/disk: ssd}, volumes: [{name: v}]")

	// The scheduler does not understand meta["KEY"].
	if got, want := g.Constraints[0].LTarget, "${meta.example.com/disk}"; got != want {
		t.Errorf("attribute %s, want %s", got, want)
	}
}
