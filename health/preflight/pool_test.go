//go:build linux

package preflight

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/drover-io/drover/config"
)

// TestPoolBeforeFirstStart checks that the data directory need not exist yet, unlike a configured path.
func TestPoolBeforeFirstStart(t *testing.T) {
	var cfg config.Config
	cfg.DataDir = filepath.Join(t.TempDir(), "lib", "drover")
	cfg.Client.Enabled = true
	cfg.Client.StoragePool.SizeMB = 1024
	if p := readPool(SpecOf(cfg)); strings.Contains(p.Problem, "directory for the storage pool") {
		t.Fatalf("with only a size: %s", p.Problem)
	} else if p.Problem != "" {
		t.Skip("needs a storage pool: ", p.Problem)
	}
	cfg.Client.StoragePool.Path = filepath.Join(t.TempDir(), "disk")
	if p := readPool(SpecOf(cfg)); !strings.Contains(p.Problem, "directory for the storage pool") {
		t.Errorf("with a missing path: %+v", p)
	}
}
