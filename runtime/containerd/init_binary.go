package containerd

import (
	"debug/elf"
	"errors"
	"fmt"
	"os"
	"slices"
	"sync"

	"github.com/opencontainers/runtime-spec/specs-go"

	"github.com/drover-io/drover/runtime"
	"github.com/drover-io/drover/runtime/containerd/companion"
)

// initBinary caches whether the Drover binary can be a container's init.
type initBinary struct {
	once sync.Once
	err  error
}

// initMount returns the mount of the Drover binary as the container's PID 1. The binary must be static, because the
// image may have a different loader and libraries, or none.
func (d *Driver) initMount(requested []specs.Mount) (specs.Mount, error) {
	d.init.once.Do(func() { d.init.err = checkStatic(d.selfExe()) })
	if d.init.err != nil {
		return specs.Mount{}, fmt.Errorf("config.init: %w: %w", runtime.ErrNotRetryable, d.init.err)
	}
	at := companion.InitPath
	if slices.ContainsFunc(requested, func(m specs.Mount) bool { return m.Destination == "/dev" }) {
		at = companion.RootInitPath
	}
	return bind(d.selfExe(), at, "ro", "nosuid", "nodev"), nil
}

func checkStatic(path string) error {
	if path == "" {
		return errors.New("the agent cannot find its own binary to use as the init")
	}
	info, err := os.Stat(path)
	if err != nil {
		return err
	}
	if info.Mode()&0o001 == 0 {
		return fmt.Errorf("%s is not executable by other users; run chmod 755 on it so that any user can run it as "+
			"the init",
			path)
	}
	f, err := elf.Open(path)
	if err != nil {
		return fmt.Errorf("read %s: %w", path, err)
	}
	defer f.Close()
	for _, p := range f.Progs {
		if p.Type == elf.PT_INTERP {
			return fmt.Errorf("%s is dynamically linked, so images cannot run it; use a release of drover, or build "+
				"with CGO_ENABLED=0", path)
		}
	}
	return nil
}
