package main

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/drover-io/drover/agent/config"
	"github.com/drover-io/drover/state"
)

// TestVolumeExample runs examples/volumes.nomad.hcl twice, and checks that the second allocation sees the data of the
// first.
func TestVolumeExample(t *testing.T) {
	t.Parallel()
	if os.Geteuid() != 0 {
		t.Skip("mounts may need root")
	}
	dir := t.TempDir()
	h := newStoryCluster(t, func(c *config.Config) {
		c.Drivers.Enabled = []string{"exec"}
		c.Client.HostVolumes = map[string]state.HostVolume{"diary": {Path: dir}}
	}).ready()
	for range 2 {
		h.must("job", "run", "../../examples/volumes.nomad.hcl")
		h.must("job", "stop", "--purge", "diary")
	}
	const line = "started by diary.diary[0]\n"
	if data, err := os.ReadFile(filepath.Join(dir, "diary")); string(data) != line+line {
		t.Errorf("the volume has %q, %v", data, err)
	}
}
