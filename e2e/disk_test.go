package e2e

import (
	"context"
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/drover-io/drover/e2e/testbed"
	"github.com/drover-io/drover/state"
)

// TestWritableLayerCounts checks that writable layers count towards the disk limit, by writing to the root file systems
// of two containers while their agent is down. The image is larger than the limit, and must not count.
func TestWritableLayerCounts(t *testing.T) {
	t.Parallel()
	n := newCluster(t, testbed.Options{Servers: 1, Driver: testbed.DriverContainerd}).Nodes[0]
	image := helloImage(t)
	limit := noRetries + "\nephemeral_disk { size = 3 }\n"
	command(t, n, 0, "job", "run", helloJob{ID: "limited", Count: 1, Image: image, Group: limit,
		Task: "logs {\nmax_files = 1\nmax_file_size = 1\n}"}.file(t))
	command(t, n, 0, "job", "run", helloJob{ID: "unlimited", Count: 1, Image: image}.file(t))
	wantOutput(t, command(t, n, 0, "alloc", "stats", "limited"), "KiB of 3")
	limited := waitAllocStatus(t, n, "limited", state.ClientRunning)
	unlimited := waitAllocStatus(t, n, "unlimited", state.ClientRunning)
	must(t, n.KillAgent(t.Context()))
	for _, id := range []string{limited.ID, unlimited.ID} {
		file := fmt.Sprintf("/proc/%d/root/filler", taskProcess(t, n, id).PID)
		must(t, os.WriteFile(file, make([]byte, 5<<20), 0o600))
	}
	must(t, n.StartAgent())
	eventually(t, 45*time.Second, "the allocation fails", func(ctx context.Context) error {
		out, err := n.Drover(ctx, "alloc", "status", limited.ID)
		if !strings.Contains(out, "6 MiB (5 MiB in the writable layers of its containers) exceeds the limit of 3 MiB") {
			return fmt.Errorf("%v\n%s", err, out)
		}
		return nil
	})
	waitAllocStatus(t, n, "limited", state.ClientFailed)
	wantOutput(t, command(t, n, 0, "alloc", "status", unlimited.ID), "no limit (writable layers: 5")
}
