package node

import (
	"context"
	"os"

	"github.com/drover-io/drover/runtime"
	"github.com/drover-io/drover/runtime/containerd"
)

// FormerIDs returns the node IDs found in the labels of this data directory's tasks, with the number of occurrences of
// each.
func (c Config) FormerIDs(ctx context.Context) (map[string]int, error) {
	ids := map[string]int{}
	drivers := c.Simulated
	if drivers == nil {
		execDriver, err := c.openExec()
		if err != nil {
			return nil, err
		}
		drivers = map[string]runtime.Driver{execDriver.Name(): execDriver}
		if os.Geteuid() == 0 {
			found, err := containerd.NodeIDs(ctx, containerd.Config{Address: c.Drivers.ContainerdAddress,
				DataDir: c.DataDir, Logger: c.Logger})
			if err != nil {
				return nil, err
			}
			for _, id := range found {
				ids[id]++
			}
		}
	}
	for _, d := range drivers {
		found, err := d.List(ctx)
		if err != nil {
			return nil, err
		}
		for _, f := range found {
			ids[f.Labels[runtime.LabelNode]]++
		}
	}
	return ids, nil
}
