package runtime_test

import (
	"sync/atomic"
	"testing"
	"time"

	"github.com/drover-io/drover/runtime"
	"github.com/drover-io/drover/state"
)

func TestTaskWaitsForTheNewDirectoryOfItsVolume(t *testing.T) {
	withHarness(t, func(t *testing.T, h *harness) {
		var path atomic.Value
		path.Store("/volumes/stale")
		h.configure = func(c *runtime.Config) { c.Volume = func(string) string { return path.Load().(string) } }
		h.reopen()

		as := withShare()
		as.Volumes = &state.VolumeScope{NewDirs: map[string]string{"media": "new"}}
		h.run(as)
		h.sleep(time.Minute)
		h.wantRunning(1)

		path.Store("/volumes/new")
		h.sleep(time.Minute)
		h.wantRunning(2)
	})
}
