package runtime_test

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/drover-io/drover/runtime"
	"github.com/drover-io/drover/state"
)

// backend is a VolumeBackend whose calls fail with settable errors.
type backend struct {
	mu                   sync.Mutex
	uses                 map[string]runtime.VolumeUse
	mounts               int
	mountErr, unmountErr error
	useErr               error
}

func (b *backend) with(change func()) {
	b.mu.Lock()
	defer b.mu.Unlock()
	change()
}

func (b *backend) Mount(_ context.Context, use runtime.VolumeUse) (string, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.mountErr == nil {
		b.uses[use.AllocID], b.mounts = use, b.mounts+1
	}
	return "/proc", b.mountErr // a real mount point
}

func (b *backend) Unmount(_ context.Context, use runtime.VolumeUse) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.unmountErr == nil {
		delete(b.uses, use.AllocID)
	}
	return b.unmountErr
}

func (b *backend) Uses() (uses []runtime.VolumeUse) {
	b.with(func() { uses = slices.Collect(maps.Values(b.uses)) })
	return uses
}

func (b *backend) CheckUse(runtime.VolumeUse) (err error) {
	b.with(func() { err = b.useErr })
	return err
}

// unmounted is a backend that reports success without mounting anything.
type unmounted struct {
	*backend
	dir string
}

func (u unmounted) Mount(context.Context, runtime.VolumeUse) (string, error) { return u.dir, nil }

func (h *harness) useBackend(b runtime.VolumeBackend) {
	h.configure = func(c *runtime.Config) { c.VolumeBackends = map[string]runtime.VolumeBackend{"nfs": b} }
	h.reopen()
}

// withShare returns an allocation in which the task "user" mounts a share and the task "other" does not.
func withShare() runtime.Assigned {
	user := task("user", conf{})
	user.VolumeMounts = []state.VolumeMount{{Volume: "v", Destination: "/v"}}
	as := service(user, task("other", conf{}))
	as.Job.TaskGroups[1].Volumes = map[string]state.VolumeRequest{"v": {Name: "v", Type: "host", Source: "media"}}
	as.Volumes = &state.VolumeScope{Types: map[string]string{"media": "nfs"}}
	return as
}

func TestTaskWaitsForItsVolumeAndReleasesItLast(t *testing.T) {
	withHarness(t, func(t *testing.T, h *harness) {
		b := &backend{uses: map[string]runtime.VolumeUse{}, mountErr: errors.New("no response")}
		h.useBackend(b)
		h.run(withShare())
		h.sleep(time.Hour)
		h.wantRunning(1)
		events := h.view(allocID).Tasks["user"].Events
		if e := events[len(events)-1]; e.Type != runtime.EventWaitingForVolume ||
			e.Message != `cannot mount volume "media": no response; retrying` {
			t.Errorf("the last event is %+v", e)
		}
		b.with(func() { b.mountErr, b.unmountErr = nil, errors.New("busy") })
		h.sleep(time.Minute)
		h.wantRunning(2)

		h.reopen()
		h.run(withShare())
		h.runner.RestartForVolume(b.Uses()[0], "remounted")
		h.sleep(time.Minute)
		if tasks := h.view(allocID).Tasks; tasks["user"].Restarts != 1 || tasks["other"].Restarts != 0 ||
			b.mounts != 2 {
			t.Errorf("%d mounts, and the tasks are %+v", b.mounts, tasks)
		}
		events = h.view(allocID).Tasks["user"].Events
		if slices.ContainsFunc(events, state.TaskEvent.VoluntaryRestart) {
			t.Errorf("the restart counts as requested by a user or a template: %+v", events)
		}

		h.stop(allocID)
		h.sleep(time.Hour)
		h.wantRunning(0)
		if got := h.wantStatus(allocID, state.ClientRunning).Description; !strings.Contains(got, "cannot unmount") {
			t.Errorf("the description is %q", got)
		}
		b.with(func() { b.unmountErr = nil })
		h.sleep(time.Minute)
		h.wantStatus(allocID, state.ClientComplete)
		if len(b.Uses()) > 0 {
			t.Errorf("left %v", b.Uses())
		}
	})
}

func TestTaskFailsIfNothingIsMounted(t *testing.T) {
	withHarness(t, func(t *testing.T, h *harness) {
		h.useBackend(unmounted{&backend{}, t.TempDir()})
		h.run(withShare())
		h.sleep(time.Minute)
		report := h.wantStatus(allocID, state.ClientFailed)
		if !strings.Contains(report.Description, "nothing is mounted") || report.Tasks["user"].StartedAt != 0 {
			t.Errorf("the report is %+v", report)
		}
	})
}

func TestLeakedMountIsReleasedOnTheLeadersOrder(t *testing.T) {
	withHarness(t, func(t *testing.T, h *harness) {
		b := &backend{uses: map[string]runtime.VolumeUse{"lost": {AllocID: "lost", Key: "media", Type: "nfs"}}}
		h.useBackend(b)
		h.sleep(time.Hour)
		if found := h.runner.Found(); !slices.Equal(found, []string{"lost"}) || len(b.Uses()) != 1 {
			t.Fatalf("found %v, with the uses %v", found, b.Uses())
		}
		h.remove("lost")
		if len(b.Uses())+len(h.runner.Found()) > 0 {
			t.Errorf("left %v and %v", b.Uses(), h.runner.Found())
		}
	})
}

func TestStuckVolumeDoesNotHoldTheOthers(t *testing.T) {
	withHarness(t, func(t *testing.T, h *harness) {
		stuck := &backend{uses: map[string]runtime.VolumeUse{}, unmountErr: errors.New("busy")}
		working := &backend{uses: map[string]runtime.VolumeUse{allocID: {AllocID: allocID, Key: "other", Type: "smb"}}}
		h.configure = func(c *runtime.Config) {
			c.VolumeBackends = map[string]runtime.VolumeBackend{"nfs": stuck, "smb": working}
		}
		stuck.uses[allocID] = runtime.VolumeUse{AllocID: allocID, Key: "media", Type: "nfs"}
		h.reopen()

		h.stop(allocID)
		h.sleep(time.Minute)
		if len(stuck.Uses()) != 1 || len(working.Uses()) != 0 {
			t.Errorf("still mounted: %v and %v", stuck.Uses(), working.Uses())
		}
	})
}

func TestTaskThatLostItsVolumeDoesNotSucceed(t *testing.T) {
	withHarness(t, func(t *testing.T, h *harness) {
		b := &backend{uses: map[string]runtime.VolumeUse{}}
		h.useBackend(b)
		as := withShare()
		as.Job.Type = state.JobTypeBatch
		as.Job.TaskGroups[1].Tasks[0].Config = conf{"run_for": "10s"}
		h.run(as)
		h.sleep(time.Second)

		b.with(func() { b.useErr = errors.New("freed") })
		h.sleep(time.Minute)
		if got := h.wantStatus(allocID, state.ClientFailed).Description; !strings.Contains(got, `"media": freed`) {
			t.Errorf("the description is %q", got)
		}
	})
}
