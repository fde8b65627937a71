package imagevolume

import (
	"errors"
	"slices"
	"strings"
	"testing"

	st "github.com/drover-io/drover/internal/testing/statetest"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/state/cause"
	"github.com/drover-io/drover/state/feature"
)

// submission is a new version of the job db, whose image declares /db.
type submission struct {
	*st.Cluster
	next     *state.Job
	declared Declared
}

func (s *submission) group() *state.TaskGroup { return &s.next.TaskGroups[0] }
func (s *submission) task() *state.Task       { return &s.group().Tasks[0] }

// newSubmission returns an update of a job that runs on node a without volumes.
func newSubmission(t *testing.T) *submission {
	c := st.New(t, st.NoSingleton)
	c.Job.Defaults, c.Alloc.CreateIndex = feature.ImageDefaults, 5
	g := &c.Job.TaskGroups[0]
	g.Volumes, g.Tasks[0].VolumeMounts, g.Tasks[0].Config = nil, nil, map[string]any{"image": "db:1"}

	s := &submission{Cluster: c, next: Without(c.Job), declared: Declared{Image: []string{"/db"}}}
	s.task().Config = map[string]any{"image": "db:2"}
	return s
}

func (s *submission) keep(j *state.Job) ([]string, error) {
	return Keep(s.Snapshot(), j, map[TaskKey]Declared{{"main", "main"}: s.declared})
}

// volumeName returns the name of the first volume for /db.
func (s *submission) volumeName() string { return baseName(s.next, s.group(), s.task(), "/db") + "[0]" }

// withVolume makes the stored job one that has the volume for /db.
func withVolume(s *submission) {
	(&rule{snap: s.Snapshot(), bare: s.Job}).mount(&s.Job.TaskGroups[0], &s.Job.TaskGroups[0].Tasks[0], "/db")
	s.Delete(s.Volume)
	s.Volume = s.AddVolume(s.volumeName())
}

func TestKeep(t *testing.T) {
	type edits = []func(*submission)
	declares := func(paths ...string) func(*submission) { return func(s *submission) { s.declared.Image = paths } }
	runs := func(paths ...string) func(*submission) { return func(s *submission) { s.declared.Running = paths } }
	unchanged := func(s *submission) { s.task().Config["image"] = "db:1" }
	replicas := func(s *submission) { s.group().Count = 3 }
	canary := func(s *submission) { s.group().Update.Canary = 1 }
	promotes := func(s *submission) { s.group().Update.AutoPromote = true }
	surge := func(s *submission) { s.group().Update.MaxSurge = new(1) }
	deleted := func(s *submission) { s.Delete(s.Volume) }
	purged := func(s *submission) { s.Job.Purge = true }
	tmpfs := func(s *submission) {
		s.task().Config["mount"] = []any{map[string]any{"type": "tmpfs", "target": "/db"}}
	}
	own := func(at string) func(*submission) {
		return func(s *submission) {
			s.group().Volumes = map[string]state.VolumeRequest{"own": {Name: "own", Source: "own", Create: true}}
			s.task().VolumeMounts = []state.VolumeMount{{Volume: "own", Destination: at}}
		}
	}
	pod := func(s *submission) { s.task().ExpandEnv, s.task().Config["mount_task_dirs"] = new(false), false }

	for name, c := range map[string]struct {
		edits         edits
		want, warning string
	}{
		"update":              {want: "/db"},
		"unchanged":           {edits: edits{unchanged}},
		"stopped":             {edits: edits{unchanged, func(s *submission) { s.Job.Stop = true }}, want: "/db"},
		"before finalizing":   {edits: edits{func(s *submission) { s.Level = 7 }}},
		"on an old agent":     {edits: edits{func(s *submission) { s.Node("a").Level = 7 }}},
		"batch":               {edits: edits{func(s *submission) { s.next.Type = state.JobTypeBatch }}},
		"pod":                 {edits: edits{pod}},
		"replicas":            {edits: edits{replicas}},
		"manual canary":       {edits: edits{canary}},
		"starts first":        {edits: edits{surge}},
		"automatic canary":    {edits: edits{canary, promotes}, want: "/db", warning: "stops the old"},
		"scratch":             {edits: edits{declares("/tmp", "/var/cache/app", "/run/x", "/proc", "/local/x")}},
		"nested":              {edits: edits{declares("/db/wal", "db/")}, want: "/db"},
		"below a mount":       {edits: edits{declares("/srv/db"), own("/srv")}},
		"above a mount":       {edits: edits{own("/db/wal")}, want: "/db"},
		"unknown image":       {edits: edits{declares(), runs("/db")}, want: "/db"},
		"moved before a copy": {edits: edits{runs("/db/data")}, want: "/db /db/data"},

		"has it, unchanged":   {edits: edits{withVolume, unchanged, declares()}, want: "/db"},
		"image moves it":      {edits: edits{withVolume, declares("/new")}, want: "/db /new"},
		"dropped and deleted": {edits: edits{withVolume, declares(), deleted}},
		"scaled up":           {edits: edits{withVolume, replicas}, want: "/db"},
		"starts first later":  {edits: edits{withVolume, surge}, want: "/db", warning: "stops the old"},
		"manual canary later": {edits: edits{withVolume, canary}, want: "refused"},
		"own volume is empty": {edits: edits{withVolume, own("/db")}, want: "refused"},
		"replaced with tmpfs": {edits: edits{withVolume, tmpfs}, warning: "no longer mounts"},
		"name is used again":  {edits: edits{withVolume, purged}, want: "/db", warning: "earlier"},
	} {
		t.Run(name, func(t *testing.T) {
			s := newSubmission(t)
			for _, edit := range c.edits {
				edit(s)
			}

			warnings, err := s.keep(s.next)
			got := strings.Join(mountedPaths(s.task()), " ")
			if _, refused := errors.AsType[*Refusal](err); refused {
				got = "refused"
			}
			text := strings.Join(warnings, "\n")
			if got != c.want || !strings.Contains(text, c.warning) || (text == "") != (c.warning == "") {
				t.Errorf("got %q and %q, want %q and %q", got, text, c.want, c.warning)
			}

			surge, _ := s.group().Surge()
			if s.group().HasImageVolumes() && surge+s.group().Update.Canary > 0 {
				t.Errorf("two versions would write at once: %+v", s.group().Update)
			}
		})
	}
}

func TestKeepChangesNothingInAnUnchangedJob(t *testing.T) {
	s := newSubmission(t)
	withVolume(s)
	for _, again := range []*state.Job{Without(s.Job), new(*s.Job)} {
		if _, err := s.keep(again); err != nil || !again.SpecEqual(s.Job) {
			t.Errorf("got %v, %v", state.DiffJobs(s.Job, again), err)
		}
	}
}

func TestDirectoryOfAFallbackGetsANewVolume(t *testing.T) {
	s := newSubmission(t)
	s.Delete(s.Volume)
	s.AddVolume(s.volumeName()).CreateIndex = s.Alloc.CreateIndex - 1

	_, err := s.keep(s.next)
	want := strings.Replace(s.volumeName(), "[", "-2[", 1)
	if !slices.ContainsFunc(s.next.VolumeUses(), func(u state.VolumeUse) bool { return u.Name == want }) {
		t.Errorf("got %+v, %v, want %s", s.next.VolumeUses(), err, want)
	}
}

func TestCheckKept(t *testing.T) {
	s := newSubmission(t)
	withVolume(s)
	if err := CheckKept(s.Snapshot(), s.Job); err != nil {
		t.Errorf("a version with the volume: %v", err)
	}
	if CheckKept(s.Snapshot(), s.next) == nil {
		t.Error("a version without the volume is accepted")
	}
}

func TestFirstVolumeStartsWhereTheDirectoryIs(t *testing.T) {
	s := newSubmission(t)
	if _, err := s.keep(s.next); err != nil {
		t.Fatal(err)
	}

	request := s.group().VolumeRequests()[0]
	allows := func(nodeID string) bool {
		key := state.JobKey{Namespace: s.Job.Namespace, ID: s.Job.ID}
		return AdoptionTrouble(s.Snapshot(), key, "main", 0, &request, nodeID) == nil
	}
	if !allows("a") || allows("b") {
		t.Errorf("node a: %v, node b: %v", allows("a"), allows("b"))
	}

	s.Delete(s.Volume)
	s.AddVolume(s.volumeName())
	if !allows("b") {
		t.Error("an existing volume cannot move")
	}
}

func TestRollbackReturnsToTheDirectory(t *testing.T) {
	s := newSubmission(t)
	reverted := Without(s.Job)
	reverted.Version, reverted.Cause = s.Job.Version+1, cause.AutoReverted
	mayFallBack := func() bool { return MayFallBack(s.Snapshot(), reverted, &reverted.TaskGroups[0]) }

	if mayFallBack() {
		t.Error("a job that never had an image volume prefers its node")
	}

	withVolume(s)
	if !mayFallBack() {
		t.Error("the rollback can start on any node")
	}
}
