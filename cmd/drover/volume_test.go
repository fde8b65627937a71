package main

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/config"
	"github.com/drover-io/drover/internal/testing/need"
	"github.com/drover-io/drover/state"
)

// TestVolumeExample runs examples/volumes.nomad.hcl twice, and checks that the second allocation sees the data of the
// first. It runs in real time, because its task is a real process.
func TestVolumeExample(t *testing.T) {
	t.Parallel()
	need.Root(t)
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

// TestVolumeNameWithSlash runs the example with a host volume and a created volume whose names contain a slash. It runs
// in real time, because its task is a real process.
func TestVolumeNameWithSlash(t *testing.T) {
	t.Parallel()
	need.Root(t)
	dir := t.TempDir()
	h := newStoryCluster(t, func(c *config.Config) {
		c.Drivers.Enabled = []string{"exec"}
		c.Client.HostVolumes = map[string]state.HostVolume{"shop/uploads": {Path: dir}}
	}).ready()
	example, err := os.ReadFile("../../examples/volumes.nomad.hcl")
	if err != nil {
		t.Fatal(err)
	}
	h.must("volume", "create", "shop/db", "--type", "created")
	for _, name := range []string{"shop/uploads", "shop/db"} {
		file := filepath.Join(t.TempDir(), "diary.nomad.hcl")
		text := regexp.MustCompile(`source *= "diary"`).ReplaceAll(example, []byte(`source = "`+name+`"`))
		if err := os.WriteFile(file, text, 0o600); err != nil {
			t.Fatal(err)
		}
		h.must("job", "run", file)
		v, _, err := h.api.Volume(t.Context(), name, api.QueryOptions{})
		if err != nil || v.Name != name || len(v.Allocations) != 1 {
			t.Fatalf("volume %s is %+v, %v; want one allocation", name, v, err)
		}
		if data, err := os.ReadFile(filepath.Join(v.Path, "diary")); string(data) != "started by diary.diary[0]\n" {
			t.Errorf("volume %s has %q, %v", name, data, err)
		}
		h.must("volume", "status", name)
		h.must("job", "stop", "--purge", "diary")
	}
	h.must("volume", "delete", "--yes", "shop/db")
}

// TestPlanIncludesVolumeClaims checks that plans find a host volume that the job's namespace would claim, and that
// they do not claim it.
func TestPlanIncludesVolumeClaims(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		h := newStoryCluster(t, func(c *config.Config) {
			c.Client.HostVolumes = map[string]state.HostVolume{"pg": {Path: t.TempDir()}}
		}).ready()
		file := filepath.Join(t.TempDir(), "db.nomad.hcl")
		if err := os.WriteFile(file, []byte(`job "db" {
  namespace = "bank"
  group "db" {
    volume "pg" {
      type   = "host"
      source = "pg"
    }
    task "db" { driver = "fake" }
  }
}`), 0o600); err != nil {
			t.Fatal(err)
		}
		out := h.runIn(t.Context(), "", "apply", "--dry-run", "-f", file).all()
		if !strings.Contains(out, "All allocations can be placed") || !strings.Contains(out, "has everything") {
			t.Errorf("apply --dry-run:\n%s", out)
		}
		out = h.runIn(t.Context(), "", "job", "plan", file).all()
		if !strings.Contains(out, "1 to place") || strings.Contains(out, "cannot be placed") {
			t.Errorf("job plan:\n%s", out)
		}
		if out = h.runIn(t.Context(), "", "volume", "list").all(); strings.Contains(out, "bank") {
			t.Errorf("a plan claimed the volume:\n%s", out)
		}
	})
}
