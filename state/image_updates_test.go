package state

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"
)

func automaticGroup(name, image string) TaskGroup {
	return TaskGroup{
		Name: name, Tasks: []Task{{Name: "t", Config: map[string]any{"image": image}}},
		Update: UpdateStrategy{MaxParallel: 1, HealthCheck: HealthChecks, NewerImages: NewerImagesAuto},
	}
}

func TestValidateNewerImages(t *testing.T) {
	writes := func(g *TaskGroup) {
		g.Volumes = map[string]VolumeRequest{"v": {Source: "data"}}
		g.Tasks[0].VolumeMounts = []VolumeMount{{Volume: "v"}}
	}
	restores := func(g *TaskGroup, volume string) {
		writes(g)
		g.Update.RevertData, g.Update.Snapshot = true, &[]string{volume}
	}

	for name, c := range map[string]struct {
		edit func(j *Job, g, other *TaskGroup)
		want string
	}{
		"stateless": {func(*Job, *TaskGroup, *TaskGroup) {}, ""},
		"system":    {func(j *Job, _, _ *TaskGroup) { j.Type = JobTypeSystem }, ""},
		"batch":     {func(j *Job, _, _ *TaskGroup) { j.Type = JobTypeBatch }, "force_pull"},
		"unknown":   {func(_ *Job, g, _ *TaskGroup) { g.Update.NewerImages = "yes" }, `got "yes"`},
		"negative":  {func(_ *Job, g, _ *TaskGroup) { g.Update.ImageAge = -1 }, "negative"},
		"only the age": {func(_ *Job, g, _ *TaskGroup) {
			g.Update.NewerImages, g.Update.ImageAge = "", time.Hour
		}, "only to automatic updates"},
		"no deployments": {func(_ *Job, g, _ *TaskGroup) { g.Update.MaxParallel = 0 }, "max_parallel"},
		"manual health":  {func(_ *Job, g, _ *TaskGroup) { g.Update.HealthCheck = HealthManual }, "manual"},
		"writer":         {func(_ *Job, g, _ *TaskGroup) { writes(g) }, ""},
		"reader": {func(_ *Job, g, _ *TaskGroup) {
			writes(g)
			g.Volumes["v"] = VolumeRequest{Source: "data", ReadOnly: true}
		}, ""},
		"restored":       {func(_ *Job, g, _ *TaskGroup) { restores(g, "data") }, ""},
		"another volume": {func(_ *Job, g, _ *TaskGroup) { restores(g, "logs") }, ""},
		"migration": {func(_ *Job, g, _ *TaskGroup) {
			restores(g, "data")
			g.Tasks[0].BeforeDeploy = &BeforeDeploy{}
		}, "at the same time"},
		"canary": {func(_ *Job, g, _ *TaskGroup) {
			restores(g, "data")
			g.Update.Canary = 1
		}, "at the same time"},
		"two writers": {func(_ *Job, g, other *TaskGroup) {
			restores(g, "data")
			writes(other)
		}, `group "other" also writes`},
		"bind mount": {func(_ *Job, g, _ *TaskGroup) { g.Tasks[0].Config["volumes"] = []any{"/srv:/data"} }, "bind"},
		"shared tag": {func(_ *Job, _, other *TaskGroup) {
			other.Tasks[0].Config["image"] = "docker.io/library/app:latest"
		}, `also be "auto" in group "other"`},
	} {
		j := &Job{Type: JobTypeService}
		j.TaskGroups = []TaskGroup{automaticGroup("g", "app"), automaticGroup("other", "db")}
		j.TaskGroups[1].Update.NewerImages = ""
		c.edit(j, &j.TaskGroups[0], &j.TaskGroups[1])

		var errs []error
		validation{errs: &errs}.newerImages(j, &j.TaskGroups[0])
		if got := fmt.Sprint(errs); (c.want == "") != (len(errs) == 0) || !strings.Contains(got, c.want) {
			t.Errorf("%s: errors %s, want %q", name, got, c.want)
		}
	}
}

func TestTriedImagesAreBoundedForEachTag(t *testing.T) {
	image := func(name string, build int) string { return fmt.Sprintf("example.com/%s:1@sha256:%064d", name, build) }
	snap := NewStore().Snapshot()
	var old *Job
	register := func(policy string, images ...string) []string {
		j := &Job{}
		for _, name := range images {
			g := automaticGroup(name, name)
			g.Update.NewerImages = policy
			j.TaskGroups = append(j.TaskGroups, g)
		}
		j.TriedImages, old = snap.triedImages(old, j), j
		return j.TriedImages
	}

	if tried := register("", image("app", 0)); tried != nil {
		t.Errorf("a job without automatic updates has tried %q", tried)
	}
	register(NewerImagesAuto, image("app", 0), image("db", 2))
	for build := range 30 {
		register(NewerImagesAuto, image("app", build), image("db", 1))
	}

	tried := register("", image("app", 29), image("db", 1))
	if len(tried) != maxTriedDigests+2 || !slices.Contains(tried, image("db", 2)) {
		t.Errorf("tried %q", tried)
	}
	if tried := register(NewerImagesAuto, image("app", 29)); len(tried) != maxTriedDigests {
		t.Errorf("after a tag was removed: tried %q", tried)
	}
	old.Purge = true
	if tried := register(NewerImagesAuto, image("app", 1)); len(tried) != 1 {
		t.Errorf("after a purge: tried %q", tried)
	}
}

func TestRestoreKeepsTriedImages(t *testing.T) {
	image := func(build int) string { return fmt.Sprintf("example.com/app:1@sha256:%064d", build) }
	h := newTestStore(t)
	h.must(RaiseLevel{Term: h.snap().LeadTerm(), Level: MaxLevel})
	deploy := func(build int) {
		j := testJob("web", 1)
		g := &j.TaskGroups[0]
		g.Tasks[0].Config = map[string]any{"image": image(build)}
		g.Update = UpdateStrategy{MaxParallel: 1, HealthCheck: HealthChecks, NewerImages: NewerImagesAuto,
			HealthyDeadline: time.Minute, ProgressDeadline: time.Hour}
		h.must(RegisterJob{Job: j})
	}

	deploy(1)
	file := readBackup(t, backedUp(t, h.snap()))
	deploy(2)
	restored, err := h.snap().Adopt(file, 9)
	if err != nil {
		t.Fatal(err)
	}

	if tried := restored.Job("default", "web").TriedImages; !slices.Equal(tried, []string{image(1), image(2)}) {
		t.Errorf("tried %q, want both builds", tried)
	}
}
