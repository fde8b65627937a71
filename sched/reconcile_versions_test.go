package sched

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/drover-io/drover/state"
)

// dataStory is a job "db" whose group "main" has served with the image v1.
type dataStory struct {
	scalingStory
	settings string
}

func newDataStory(t *testing.T, settings string) dataStory {
	s := dataStory{newScalingStory(t, "node a; node b"), settings}
	for _, name := range []string{"pg", "pg[0]", "pg[1]"} {
		s.run(fmt.Sprintf("volume create %s a; volume there %[1]s", name))
	}
	s.w.register(s.version("image=v1"))
	s.run("play 6s")
	return s
}

func (s dataStory) version(settings string) *state.Job {
	return s.job(split("db"), [][]string{split("main update=default " + settings + " " + s.settings)})
}

// wantImages checks the images that each slot has had, in order and without repetitions.
func (s dataStory) wantImages(want string) {
	s.t.Helper()
	allocs := slices.Collect(s.w.snap().AllocsByJob("default", "db"))
	slices.SortFunc(allocs, func(a, b *state.Alloc) int { return int(a.CreateIndex) - int(b.CreateIndex) })

	var slots [2][]string
	for _, a := range allocs {
		slots[a.Index] = slices.Compact(append(slots[a.Index], s.w.imageOf(a)))
	}
	got := strings.TrimSuffix(strings.Join(slots[0], " ")+", "+strings.Join(slots[1], " "), ", ")
	if got != want {
		s.t.Errorf("the slots have run %q, want %q: %s", got, want, s.availability())
	}
}

func TestOldVersionReturnsOnlyToDataThatItCanRead(t *testing.T) {
	const stays, returns = "v1 hang", "v1 hang v1"
	for settings, want := range map[string]string{
		"volume=pg":                     stays,
		"volume=pg update=together":     stays,
		"sticky":                        stays,
		"mount=/srv/pg:/data":           stays,
		"volume=pg update=auto_revert":  returns,
		"volume=pg update=surge=1":      "v1 hang",
		`volume="pg ro" update=surge=0`: returns,
		"mount=/run/x.sock:/x.sock":     returns,

		"volume=pg access=single-node-multi-writer": returns,
	} {
		t.Run(settings, func(t *testing.T) {
			s := newDataStory(t, settings)
			s.w.register(s.version("image=hang"))
			s.run("play 80s")
			s.wantImages(want)
		})
	}
}

func TestAutoRevertOfAGeneratedFileIsNoOrder(t *testing.T) {
	s := newDataStory(t, "volume=pg update=auto_revert")
	release := &state.Release{Origin: state.FromDeploy}
	s.w.must(state.RegisterJob{Job: s.version("image=hang"), Release: release, Time: s.w.now})
	s.run("play 80s")
	s.wantImages("v1 hang")
}

func TestOldVersionReturnsOnceTheNewOneIsKnownNotToHaveStarted(t *testing.T) {
	s := newDataStory(t, "volume=pg")
	s.w.register(s.version("image=pending"))
	s.run("play 5s; fail db; decide")
	s.wantImages("v1 pending")

	s.run("play 5s")
	s.wantImages("v1 pending v1")
}

func TestVersionThatStartsWhileItIsBeingStoppedStays(t *testing.T) {
	s := newDataStory(t, "volume=pg")
	s.w.register(s.version("image=pending"))
	s.run("play 5s; fail db; decide; says db.main[0] running; play 5s")
	s.wantImages("v1 pending")
}

func TestPausedDeploymentHealsEachMemberWithItsOwnVersion(t *testing.T) {
	s := newDataStory(t, `count=2 volume="pg per_alloc"`)
	s.w.register(s.version("image=v2"))
	s.run("play 2s; pause db; play 5s")
	s.wantImages("v1 v2, v1")

	s.run("move db.main[0]; play 5s; move db.main[1]; play 5s")
	s.wantImages("v1 v2, v1")
	if got := s.availability(); !strings.Contains(got, "2 healthy (1 of version 0, 1 of version 1)") {
		t.Errorf("got %s, want a healthy member of each version", got)
	}
}

func TestSameCodeWithOtherResourcesReturns(t *testing.T) {
	s := newDataStory(t, "volume=pg resize=restart")
	s.w.register(s.version("image=v1 mem=20"))
	s.run("play 2s; unhealthy db.main[0]; fail db; decide; play 5s")
	if got := s.availability(); !strings.Contains(got, "1 healthy (1 of version 0)") {
		t.Errorf("got %s, want version 0", got)
	}
}

func TestEmptiedSlotWaitsForTheNewVersion(t *testing.T) {
	s := newDataStory(t, "")
	s.run("scale db 0; play 2s")

	// The first attempt waits for its command, and the second fails.
	migrating := s.version("image=v2")
	migrating.TaskGroups[0].Tasks[0].BeforeDeploy = &state.BeforeDeploy{Command: "migrate", Timeout: time.Hour}
	s.w.register(migrating)
	s.run("decide")
	for a := range s.w.snap().AllocsByJob("default", "db") {
		if a.IsToRun() {
			t.Errorf("version %d runs during the migration", a.JobVersion)
		}
	}

	s.w.register(s.version("image=hang update=auto_revert"))
	s.run("play 80s")
	s.wantImages("v1 hang")
}

func TestOldVersionDoesNotRestartAfterAFailedMigrationOfItsVolume(t *testing.T) {
	s := newDataStory(t, "volume=pg")
	migrating := s.version("image=crash")
	migrating.TaskGroups[0].Tasks[0].BeforeDeploy = &state.BeforeDeploy{Command: "migrate", Timeout: time.Hour}
	s.w.register(migrating)
	s.run("play 10s; says db.main[0] failed; play 60s")

	j := s.w.snap().Job("default", "db")
	if j.Blocked == nil || !strings.Contains(j.Blocked.Reason, "only after a revert") {
		t.Errorf("got %+v, want the job to be blocked until a revert: %s", j.Blocked, s.availability())
	}

	s.w.register(s.version("image=v1"))
	s.run("play 60s")
	if got := s.availability(); !strings.Contains(got, "db: 1 healthy") {
		t.Errorf("after a revert: got %s, want it to be healthy", got)
	}
}

func TestRenamedGroupReturnsOnlyOnAnOrder(t *testing.T) {
	for update, want := range map[string]string{"default": "v1 hang", "auto_revert": "v1 hang v1"} {
		s := newDataStory(t, "volume=pg")
		s.w.register(s.job(split("db"), [][]string{split("renamed volume=pg image=hang update=" + update)}))
		s.run("play 80s")
		s.wantImages(want)
	}
}

func TestGarbageCollectionKeepsWhatShowsAStart(t *testing.T) {
	s := newDataStory(t, "count=2")
	s.run("volume nfs media")
	s.w.register(s.version("image=hang volume=media"))
	s.run("play 3s; stop db; play 2s; wait 5h")
	s.w.register(s.version("image=v1 count=0 volume=media"))
	s.run("garbage")

	for a := range s.w.snap().AllocsByJob("default", "db") {
		if s.w.imageOf(a) == "hang" {
			return
		}
	}
	t.Error("the allocation that has started on the volume was collected")
}
