package e2e

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/e2e/testbed"
	"github.com/drover-io/drover/internal/testing/tier"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/volumes/pool"
)

// TestPoolVolume follows a container's pool volume through replication, a killed agent, a move and a power failure.
func TestPoolVolume(t *testing.T) {
	tier.Slow(t, "uses loop devices")
	t.Parallel()
	if _, err := pool.New(pool.Config{Dir: filepath.Join(t.TempDir(), "pool"), Size: 512 << 20}).Check(); err != nil {
		t.Skip("needs a storage pool: ", err)
	}
	bed := newCluster(t, testbed.Options{Servers: 1, Clients: 2, ServersOnly: true, Driver: testbed.DriverContainerd,
		Config: "client {\nstorage_pool {\nsize = 512\n}\n}"})
	via, from, to := bed.Nodes[0], bed.Nodes[1], bed.Nodes[2]
	command(t, via, 0, "volume", "create", "db", "--node", from.Name, "--capacity", "32MiB", "--replicas", "1",
		"--replication-interval", "1s")
	command(t, via, 0, "job", "run", helloJob{ID: "db", Count: 1, Image: helloImage(t),
		Group: "volume \"data\" {\nsource = \"db\"\n}",
		Task:  "user = \"1000\"\nvolume_mount {\nvolume = \"data\"\ndestination = \"/data\"\n}"}.file(t))

	dir := poolVolumeInTask(t, via, from)
	info, err := os.Stat(dir)
	if entries, _ := os.ReadDir(dir); err != nil || len(entries) > 0 || info.Sys().(*syscall.Stat_t).Uid != 1000 {
		t.Fatalf("the new volume is not empty or not owned by the task's user: %v, %+v, %v", entries, info, err)
	}
	must(t, os.WriteFile(dir+"/file", []byte("first"), 0o600))
	command(t, via, 0, "volume", "snapshot", "create", "db", "early")

	must(t, from.KillAgent(t.Context()))
	must(t, os.WriteFile(dir+"/file", []byte("written without an agent"), 0o600))
	must(t, from.StartAgent())
	command(t, via, 0, "volume", "move", "db", "--to", to.Name)
	wantData := func(when string) {
		t.Helper()
		if got, err := os.ReadFile(poolVolumeInTask(t, via, to) + "/file"); string(got) != "written without an agent" {
			t.Fatalf("after %s, the task reads %q (%v)", when, got, err)
		}
	}
	wantData("a move")
	wantOutput(t, command(t, via, 0, "volume", "snapshot", "list", "db"), "early")

	devices := loopDevicesOf(to)
	must(t, to.PowerOff())
	if len(devices) != 2 {
		t.Fatalf("want loop devices for the pool and the volume, got %v", devices)
	}
	eventually(t, 20*time.Second, "the loop devices are detached", func(context.Context) error {
		for device, sequence := range devices {
			now, _ := os.ReadFile(device + "/diskseq")
			if _, err := os.Stat(device + "/loop"); err == nil && string(now) == sequence {
				return fmt.Errorf("%s is still attached", device)
			}
		}
		return nil
	})
	must(t, to.PowerOn())
	wantData("a power failure")
}

// poolVolumeInTask waits until the job db runs on a node, and returns the path of its volume as the task sees it.
func poolVolumeInTask(t *testing.T, via, n *testbed.Node) (dir string) {
	t.Helper()
	eventually(t, time.Minute, "the task runs on "+n.Name, func(ctx context.Context) error {
		v, _, err := via.API.Volume(ctx, "db", api.QueryOptions{})
		if err != nil {
			return err
		}
		for _, p := range n.Processes() {
			if v.NodeName == n.Name && v.Type == state.VolumeTypePool && p.AllocID() != "" {
				dir = fmt.Sprintf("/proc/%d/root/data", p.PID)
				if _, err := os.Stat(dir); err == nil {
					return nil
				}
			}
		}
		return fmt.Errorf("no task has the volume, which is %s on %s", v.Status, v.NodeName)
	})
	return dir
}

// loopDevicesOf returns the sysfs directories of the loop devices of a machine's pool, with their disk sequence
// numbers, which change when a device is reused.
func loopDevicesOf(n *testbed.Node) map[string]string {
	devices := map[string]string{}
	mounts, _ := os.ReadFile(fmt.Sprintf("/proc/%d/mounts", n.InitPID()))
	for line := range strings.Lines(string(mounts)) {
		if fields := strings.Fields(line); strings.HasPrefix(fields[0], "/dev/loop") && strings.Contains(fields[1],
			"/pool/") {
			device := "/sys/block/" + filepath.Base(fields[0])
			sequence, _ := os.ReadFile(device + "/diskseq")
			devices[device] = string(sequence)
		}
	}
	return devices
}
