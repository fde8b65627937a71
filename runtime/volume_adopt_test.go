package runtime_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/drover-io/drover/runtime"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/state/feature"
)

// databaseDriver is a driver whose image has VOLUME /db, to which each run adds a file named after its allocation.
type databaseDriver struct{ runtime.Driver }

func (d databaseDriver) Start(ctx context.Context, spec runtime.TaskSpec) (runtime.Started, error) {
	dir := runtime.ImageVolumeDir(spec.ImageVolumes, "/db")
	if len(spec.Volumes) > 0 {
		dir = spec.Volumes[0].Source
	}

	started, err := d.Driver.Start(ctx, spec)
	return started, errors.Join(err, os.MkdirAll(dir, 0o755), os.WriteFile(dir+"/"+spec.ID.AllocID[:1], nil, 0o644))
}

func TestVolumeAdoptsTheDirectoryOfAnImage(t *testing.T) {
	withHarness(t, func(t *testing.T, h *harness) {
		volumes := map[string]string{"first": t.TempDir(), "second": t.TempDir()}
		h.configure = func(c *runtime.Config) {
			c.Drivers = map[string]runtime.Driver{"containerd": databaseDriver{h.driver}}
			c.Volume = func(key string) string { return volumes[key] }
		}
		h.reopen()

		// replace starts allocation n while its predecessor is still stopping.
		id := func(n int) string { return fmt.Sprint(n) + allocID[1:] }
		replace := func(n int, volume string) {
			as := service(state.Task{Name: "t", Driver: "docker", Config: conf{"kill_after": "3s"}})
			as.Job.Defaults, as.Alloc.ID, as.Alloc.CreateIndex = feature.ImageDefaults, id(n), uint64(10+n)
			if volume != "" {
				g, label := &as.Job.TaskGroups[1], state.ImageVolumePrefix+"db"
				g.Volumes = map[string]state.VolumeRequest{label: {Name: label, Type: "host", Source: volume}}
				g.Tasks[0].VolumeMounts = []state.VolumeMount{{Volume: label, Destination: "/db"}}
			}
			if n > 1 {
				h.stop(id(n - 1))
			}
			h.run(as)
			h.sleep(time.Minute)
		}
		wantFiles := func(what, dir string, want ...string) {
			got, _ := filepath.Glob(dir + "/*")
			for i := range got {
				got[i] = filepath.Base(got[i])
			}
			if !slices.Equal(got, want) {
				t.Errorf("%s has the files of allocations %v, want %v", what, got, want)
			}
		}

		replace(1, "")
		replace(2, "first")
		wantFiles("the first volume", volumes["first"], "1", "2")

		replace(3, "")
		wantFiles("the fallback", filepath.Join(h.dir, "*", id(3), ".volumes/t/*"), "1", "3")

		replace(4, "first")
		wantFiles("the outdated volume", volumes["first"], "1", "2")

		replace(5, "second")
		wantFiles("the second volume", volumes["second"], "1", "3", "5")
	})
}
