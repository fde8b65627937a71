//go:build linux

package preflight

import (
	"os"
	"path/filepath"

	"github.com/docker/go-units"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/volumes/pool"
)

// Pool describes the storage pool that a machine has or could have.
type Pool struct {
	Capacity int64  // bytes
	Problem  string // why there can be none
}

func readPool(s Spec) Pool {
	if s.Pool.Dir == "" {
		return Pool{}
	}
	// The data directory does not exist until the agent has started.
	for parent := filepath.Dir(s.Pool.Dir); !s.PoolPath && parent != s.Pool.Dir; parent = filepath.Dir(parent) {
		if _, err := os.Stat(parent); err == nil {
			break
		}
		s.Pool.Dir = parent
	}
	capacity, err := pool.New(s.Pool).Check()
	if err != nil {
		return Pool{Problem: err.Error()}
	}
	return Pool{Capacity: capacity}
}

func checkPool(s Spec, p Pool) api.Finding {
	if p.Problem == "" {
		return finding(NamePool, api.FindingOK, "holds up to %s of volumes", units.BytesSize(float64(p.Capacity)))
	}
	f := finding(NamePool, api.FindingSkipped, "volumes on this node are plain directories, because %s", p.Problem)
	if s.PoolRequired {
		f.Status, f.Fix = api.FindingWarning, "Fix the cause, or remove storage_pool from the agent's configuration."
	}
	return f
}
