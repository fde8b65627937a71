package node

import (
	"testing"
	"testing/synctest"

	"github.com/drover-io/drover/internal/testing/simtime"
	"github.com/drover-io/drover/runtime"
	"github.com/drover-io/drover/runtime/diskspace"
	"github.com/drover-io/drover/runtime/fake"
	"github.com/drover-io/drover/state"
)

func TestDiskCapacityIgnoresReservations(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		cfg := runtime.DefaultConfig()
		cfg.NodeID, cfg.Dir, cfg.NoSync = "n", t.TempDir(), true
		cfg.Drivers = map[string]runtime.Driver{"fake": fake.New(fake.NewMachine())}
		cfg.Disk = diskspace.DefaultConfig(cfg.Dir)
		cfg.Disk.Stat = func(string) (diskspace.Space, error) {
			return diskspace.Space{Free: diskspace.Size{Bytes: 100 << 20}}, nil
		}
		r, err := runtime.Open(cfg)
		if err != nil {
			t.Fatal(err)
		}
		done := make(chan error)
		go func() { done <- r.Run(t.Context()) }()
		t.Cleanup(func() { <-done })

		r.Obey(runtime.Orders{Run: []runtime.Assigned{{
			Job: &state.Job{TaskGroups: []state.TaskGroup{{Tasks: []state.Task{{Name: "t", Driver: "fake"}}}}},
			Alloc: &state.Alloc{ID: "a1b2c3d4", AllocNode: &state.AllocNode{NodeID: "n"},
				AllocGroup: &state.AllocGroup{Resources: state.AllocResources{DiskMB: 300}}},
		}}})
		synctest.Wait()

		c, node := &Client{Link: &Link{}, runner: r}, &state.Node{}
		c.describeDisk(node)
		if node.Resources.DiskMB != 100 {
			t.Errorf("got %d MiB, want 100", node.Resources.DiskMB)
		}
	})
}
