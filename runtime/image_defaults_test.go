package runtime_test

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/drover-io/drover/internal/testing/memdir"
	"github.com/drover-io/drover/internal/testing/need"
	"github.com/drover-io/drover/runtime"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/state/feature"
)

// imageDriver is a driver whose image has the file /data/page and a VOLUME, to which each run adds a file.
type imageDriver struct {
	runtime.Driver
	root string
}

func (d imageDriver) ReadImage(_ context.Context, _ runtime.TaskSpec, read func(string) error) error {
	return errors.Join(os.MkdirAll(d.root+"/data", 0o755), os.WriteFile(d.root+"/data/page", nil, 0o644), read(d.root))
}

func (d imageDriver) Start(ctx context.Context, spec runtime.TaskSpec) (runtime.Started, error) {
	started, err := d.Driver.Start(ctx, spec)
	if spec.ImageDefaults {
		started.Warning = "unmounted"
		err = errors.Join(err, os.MkdirAll(filepath.Join(spec.ImageVolumes, time.Now().String()), 0o700))
	}
	return started, err
}

// useImages returns a new job's container that mounts a volume. The volumes "created" and "host" are both at dir.
func (h *harness) useImages(dir, source string, mounts ...state.VolumeMount) runtime.Assigned {
	h.configure = func(c *runtime.Config) {
		c.Drivers = map[string]runtime.Driver{"containerd": imageDriver{h.driver, h.t.TempDir()}}
		c.Volume = func(key string) string { return map[string]string{"created": dir}[key] }
		node := c.Node()
		node.HostVolumes = map[string]state.HostVolume{"host": {Path: dir}}
		c.Node = func() *state.Node { return node }
	}
	h.reopen()

	for i := range mounts {
		mounts[i].Volume, mounts[i].Destination = "v", "/data"
	}
	as := service(state.Task{Name: "t", Driver: "docker", Config: conf{}, VolumeMounts: mounts})
	as.Job.Defaults = feature.ImageDefaults
	as.Job.TaskGroups[1].Volumes = map[string]state.VolumeRequest{"v": {Name: "v", Type: "host", Source: source}}
	return as
}

func TestWhichVolumesAreFilled(t *testing.T) {
	type mounts = []state.VolumeMount
	yes, no := true, false
	for name, c := range map[string]struct {
		source       string
		mounts       mounts
		oldJob, want bool
	}{
		"default":              {"created", mounts{{}}, false, true},
		"sub-path before root": {"created", mounts{{SubPath: "a/b"}, {}}, false, true},
		"turned off":           {"created", mounts{{CopyFromImage: &no}}, false, false},
		"read-only":            {"created", mounts{{ReadOnly: true, CopyFromImage: &yes}}, false, false},
		"old job":              {"created", mounts{{}}, true, false},
		"old job, turned on":   {"created", mounts{{CopyFromImage: &yes}}, true, true},
		"host":                 {"host", mounts{{}}, false, false},
		"host, turned on":      {"host", mounts{{CopyFromImage: &yes}}, false, true},
	} {
		t.Run(name, func(t *testing.T) {
			dir := memdir.TempDir(t)
			withHarness(t, func(t *testing.T, h *harness) {
				as := h.useImages(dir, c.source, c.mounts...)
				if c.oldJob {
					as.Job.Defaults = 0
				}
				h.run(as)
				h.wantRunning(1)

				for _, m := range c.mounts {
					if _, err := os.Stat(filepath.Join(dir, m.SubPath, "page")); (err == nil) != c.want {
						t.Errorf("sub-path %q: want filled = %t, got the error %v", m.SubPath, c.want, err)
					}
				}
			})
		})
	}
}

func TestImageVolumesLastAsLongAsTheAllocation(t *testing.T) {
	withHarness(t, func(t *testing.T, h *harness) {
		runs := func() int {
			found, _ := filepath.Glob(filepath.Join(h.dir, "*", allocID, ".volumes/t/*"))
			return len(found)
		}
		as := h.useImages(t.TempDir(), "created")
		as.Job.TaskGroups[1].Tasks[0].Config = conf{"run_for": "1m"}
		as.Alloc.Index = 1 // the first replica's are kept for a volume to adopt
		h.run(as)
		h.sleep(90 * time.Second)

		h.wantEvents(allocID, "t", runtime.EventReceived, runtime.EventSetup, state.TaskEventWarning,
			runtime.EventStarted, runtime.EventTerminated, runtime.EventRestarting, runtime.EventStarted)
		if got := runs(); got != 2 {
			t.Errorf("the volume has the files of %d runs, want 2", got)
		}

		h.stop(allocID)
		h.sleep(time.Minute)
		if got := runs(); got != 0 {
			t.Errorf("%d files outlast the allocation", got)
		}
	})
}

func TestComposeServiceInheritsImageVolumes(t *testing.T) {
	for name, c := range map[string]struct {
		change func(runtime.Assigned)
		want   int
	}{
		"update":          {func(runtime.Assigned) {}, 2},
		"another replica": {func(as runtime.Assigned) { as.Alloc.Index = 1 }, 1},
		"deleted job":     {func(as runtime.Assigned) { as.Job.CreateIndex = 10 }, 1},
		"starts first":    {func(as runtime.Assigned) { as.Job.TaskGroups[1].Update.MaxSurge = new(1) }, 1},
		"default order":   {func(as runtime.Assigned) { as.Job.TaskGroups[1].Update.MaxSurge = nil }, 2},
		"returns":         {func(runtime.Assigned) {}, 1},
	} {
		withHarness(t, func(t *testing.T, h *harness) {
			compose := func() runtime.Assigned {
				config := conf{"docker_defaults": true, "kill_after": "3s"}
				as := service(state.Task{Name: "t", Driver: "docker", Config: config})
				as.Job.TaskGroups[1].Update.MaxSurge = new(0)
				return as
			}
			h.useImages(t.TempDir(), "created")
			h.run(compose())
			h.sleep(time.Minute)

			next := compose()
			next.Alloc.ID, next.Alloc.CreateIndex = "f"+allocID[1:], 11
			next.Moved = name == "returns"
			c.change(next)
			h.stop(allocID)
			h.run(next) // while the old task is still stopping
			h.sleep(time.Minute)

			runs, _ := filepath.Glob(filepath.Join(h.dir, "*", next.Alloc.ID, ".volumes/t/*"))
			if len(runs) != c.want {
				t.Errorf("%s: the volume has the files of %d runs, want %d", name, len(runs), c.want)
			}
		})
	}
}

func TestSecretsOfAContainerThatStartsAsRoot(t *testing.T) {
	need.Root(t)
	for _, c := range []struct {
		defaults      bool
		uid           int
		task, secrets fs.FileMode
	}{{true, 0, 0o700, 0o755}, {true, 1000, 0o711, 0o700}, {false, 0, 0o711, 0o700}} {
		dir := t.TempDir()
		spec := runtime.TaskSpec{ImageDefaults: c.defaults, Dirs: runtime.TaskDirs{Secrets: dir + "/t/secrets"}}
		err := errors.Join(runtime.MakeTaskDirs(dir, []state.Task{{Name: "t"}}), runtime.Give(spec, c.uid, c.uid))
		if err != nil {
			t.Fatal(err)
		}

		for path, want := range map[string]fs.FileMode{"/t": c.task, "/t/secrets": c.secrets} {
			if info, err := os.Stat(dir + path); err != nil || info.Mode().Perm() != want {
				t.Errorf("%+v: %s is %v, %v", c, path, info, err)
			}
		}
	}
}

func TestComposeServiceReportsImageVolumes(t *testing.T) {
	withHarness(t, func(t *testing.T, h *harness) {
		h.useImages(t.TempDir(), "created")
		h.run(service(state.Task{Name: "t", Driver: "docker", Config: conf{"docker_defaults": true}}))
		h.sleep(time.Minute)
		if got := h.view(allocID).Tasks["t"].ImageVolumes; got != state.ImageVolumesKept {
			t.Errorf("with a VOLUME: got %q", got)
		}

		dirs, _ := filepath.Glob(filepath.Join(h.dir, "*", allocID, ".volumes"))
		if err := os.RemoveAll(dirs[0]); err != nil {
			t.Fatal(err)
		}
		h.reopen()
		h.sleep(time.Minute)
		if got := h.view(allocID).Tasks["t"].ImageVolumes; got != state.ImageVolumesNone {
			t.Errorf("without one, after the agent has restarted: got %q", got)
		}
	})
}
