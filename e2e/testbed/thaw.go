package testbed

import (
	"fmt"
	"os"
	"strings"
	"sync"
	"time"

	"golang.org/x/sys/unix"
)

const ioctlThaw = 0xc0045878 // FITHAW

// openPoolVolumes opens the pool volumes that only this machine has mounted. The caller holds m.mu.
func (m *Machine) openPoolVolumes() (roots []*os.File) {
	proc := fmt.Sprint("/proc/", m.init.Process.Pid)
	mounts, _ := os.ReadFile(proc + "/mounts")       // a machine that has exited has none
	inherited, _ := os.ReadFile("/proc/self/mounts") // always readable

	for line := range strings.Lines(string(mounts)) {
		dir := strings.Fields(line)[1]
		if !strings.Contains(dir, "/pool/mounts/") || strings.Contains(string(inherited), dir) {
			continue
		}
		if f, err := os.Open(proc + "/root" + dir); err == nil {
			roots = append(roots, f)
		}
	}
	return roots
}

// thawDuring keeps thawing file systems until wait has returned, and closes them. Unlike a real power failure, killing
// a machine during a snapshot leaves its volumes frozen, and their writers cannot exit.
func thawDuring(roots []*os.File, wait func()) {
	done := make(chan struct{})
	var thawing sync.WaitGroup
	for _, root := range roots {
		thawing.Go(func() {
			defer root.Close() // read-only
			for last := false; !last; {
				select {
				case <-done:
					last = true
				case <-time.After(100 * time.Millisecond):
				}
				_ = unix.IoctlSetInt(int(root.Fd()), ioctlThaw, 0) // usually it is not frozen
			}
		})
	}

	wait()
	close(done)
	thawing.Wait()
}
