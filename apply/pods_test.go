package apply

import (
	"strings"
	"testing"

	"github.com/drover-io/drover/internal/testing/statetest"
	"github.com/drover-io/drover/state"
)

// converted returns a cluster with a started Job. It has no pod block if hash is "".
func converted(t *testing.T, hash, image, setting string) *statetest.Cluster {
	c := statetest.New(t, statetest.Stateless)
	c.Job.Type = state.JobTypeBatch

	g := &c.Job.TaskGroups[0]
	g.Tasks[0].Config = map[string]any{"image": image, "mount_task_dirs": false}
	g.Tasks[0].Env, g.Tasks[0].ExpandEnv = map[string]string{"A": setting}, new(false)
	if hash != "" {
		g.Pod = &state.Pod{TemplateHash: hash, Checksum: c.Job.PodChecksum(g)}
	}
	return c
}

func TestCheckRepeat(t *testing.T) {
	for name, tc := range map[string]struct {
		stored, hash, image, setting string
		refused                      bool
	}{
		"first hash":                 {"", "x", "app:1", "a", false},
		"first hash, other setting":  {"", "x", "app:1", "b", true},
		"first hash, other tag":      {"", "x", "app:2", "b", false},
		"older client":               {"x", "", "app:1", "a", false},
		"older client, other value":  {"x", "", "app:1", "b", true},
		"no hashes":                  {"", "", "app:1", "b", false},
		"other template":             {"x", "y", "app:1", "b", false},
		"same template, other build": {"x", "x", "app:1@sha256:" + strings.Repeat("a", 64), "a", true},
	} {
		snap := converted(t, tc.stored, "app:1", "a").Snapshot()
		j := converted(t, tc.hash, tc.image, tc.setting).Job
		KeepPods(snap, j)
		if err := CheckRepeat(snap, j, nil, false); (err != nil) != tc.refused {
			t.Errorf("%s: got %v", name, err)
		}
	}
}

func TestManifestWithoutHashesRepeatsNoJob(t *testing.T) {
	snap := converted(t, "", "app:1", "a").Snapshot()
	for input, refused := range map[[2]string]bool{{"app:1", "a"}: false, {"app:1", "b"}: true, {"app:2", "b"}: false} {
		if err := CheckRepeat(snap, converted(t, "", input[0], input[1]).Job, nil, true); (err != nil) != refused {
			t.Errorf("%v: got %v", input, err)
		}
	}
}

func TestKeep(t *testing.T) {
	for setting, keeps := range map[string]bool{"a": true, "b": false} {
		j := converted(t, "", "app:1", setting).Job
		j.TaskGroups[0].Update = state.UpdateStrategy{HealthCheck: "checks", MaxParallel: 1}

		warnings := KeepPods(converted(t, "x", "app:1", "a").Snapshot(), j)
		if g := j.TaskGroups[0]; (g.Pod != nil) != keeps || g.Update.NoFallback == keeps || len(warnings) != 1 {
			t.Errorf("setting %s: got %+v, %+v and %q", setting, g.Pod, g.Update, warnings)
		}
	}
}

func TestRevertSkipsAPrunedJob(t *testing.T) {
	c := converted(t, "", "app:1", "a")
	c.Job.Stop = true

	all := []state.StackJob{{ID: c.Job.ID}}
	jobs, notes, err := SplitRevert(c.Snapshot(), c.Job.Namespace, all, true)
	if err != nil || len(jobs) != 0 || len(notes) != 1 {
		t.Errorf("got %v, %q and %v", jobs, notes, err)
	}
	if _, _, err := SplitRevert(c.Snapshot(), c.Job.Namespace, all, false); err == nil {
		t.Error("a job was skipped without SkipJobs")
	}
}

func TestDigestInAManifestChangesTheTemplate(t *testing.T) {
	image := "app:1@sha256:" + strings.Repeat("b", 64)
	snap := converted(t, "", "app:1@sha256:"+strings.Repeat("a", 64), "a").Snapshot()

	for written, refused := range map[string]bool{image: false, "app:1": true} {
		err := CheckRepeat(snap, converted(t, "x", image, "a").Job, &state.Submission{Source: written}, false)
		if (err != nil) != refused {
			t.Errorf("%s: got %v", written, err)
		}
	}
}

func TestComposeServiceKeepsNothingOfAPod(t *testing.T) {
	j := converted(t, "", "app:1", "a").Job
	j.TaskGroups[0].Tasks[0].Config["docker_defaults"] = true

	if warnings := KeepPods(converted(t, "x", "app:1", "a").Snapshot(), j); warnings != nil {
		t.Errorf("got %q", warnings)
	}
}

func TestRevertRestoresAHandwrittenBatchJob(t *testing.T) {
	for from, want := range map[state.ReleaseOrigin]int{state.FromJobFile: 1, state.FromManifests: 0} {
		c := converted(t, "", "app:1", "a")
		c.Job.Stop = true
		c.Add(&state.VersionSubmission{
			Namespace: c.Job.Namespace, JobID: c.Job.ID, Submission: state.Submission{Source: "job {}"},
			Release: &state.Release{Origin: from},
		})

		jobs, notes, err := SplitRevert(c.Snapshot(), c.Job.Namespace, []state.StackJob{{ID: c.Job.ID}}, true)
		if err != nil || len(jobs) != want || len(notes) != 1-want {
			t.Errorf("%s: got %v, %q and %v", from, jobs, notes, err)
		}
	}
}
