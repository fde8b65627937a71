package consensus

import (
	"fmt"
	"syscall"
	"testing"
	"time"

	"github.com/drover-io/drover/internal/testing/simtime"
)

func TestLeaderIsSuspendedUntilItsDiskWorks(t *testing.T) {
	faults := map[string]func(*faultyDisk) (repair func()){
		"hanging": func(d *faultyDisk) func() {
			release := make(chan struct{})
			d.hang.Store(&release)
			return func() { close(release) }
		},
		"read-only": func(d *faultyDisk) func() {
			d.fault.Store(new(error(syscall.EROFS)))
			return func() { d.fault.Store(nil) }
		},
	}

	for name, fault := range faults {
		for _, size := range []int{1, 3} {
			t.Run(fmt.Sprint(name, size), func(t *testing.T) {
				simtime.Test(t, func(t *testing.T) {
					bad := newFaultyDisks()
					cl := bootstrapped(t, size, func(c *Config) {
						bad.tune(c)
						c.OnStall = nil
					})
					old := cl.leader()
					cl.propose(old, "before")

					repair := fault(bad.disks[old.id])
					_, err := old.Propose(t.Context(), []byte("fails"))
					time.Sleep(10 * time.Second)
					if err == nil || old.IsLeader() || old.StoreError() == nil {
						t.Errorf("write: %v, leads: %t, store: %v", err, old.IsLeader(), old.StoreError())
					}
					if size > 1 {
						cl.propose(cl.leader(), "during")
					}

					repair()
					time.Sleep(30 * time.Second)
					cl.propose(cl.leader(), "after")
					cl.converged()
					if err := old.StoreError(); err != nil {
						t.Errorf("after the repair: %v", err)
					}
				})
			})
		}
	}
}
