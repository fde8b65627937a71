package e2e

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/drover-io/drover/e2e/testbed"
	"github.com/drover-io/drover/internal/testing/need"
)

// prepareMachine hides the host's own installation from `drover uninstall`, and adds another program's firewall.
const prepareMachine = `
for dir in /dev/shm /usr/local/bin /etc/systemd /etc/drover.d; do [ ! -d $dir ] || mount -t tmpfs none $dir; done
echo 0 >/proc/sys/net/ipv4/ip_forward
echo 0 >/proc/sys/net/ipv4/conf/all/accept_redirects
nft 'add table ip other; add chain ip other forward { type filter hook forward priority 0; policy drop; }'`

// describeMachine prints what Drover may change on a machine. A host's containerd keeps its own files in /run.
// The host's mounts there, which other tests add and remove, are listed although the machine's /run hides them.
const describeMachine = `
cut -d' ' -f2 /proc/mounts | grep "^$0/\|^/run/drover\|^/run/containerd" |
  while read -r path; do [ ! -e "$path" ] || echo "$path"; done
cut -d: -f1 /proc/net/dev
cut -f1,2,8 /proc/net/route
grep -o '[0-9.]\{7,\}$' /proc/net/fib_trie
grep . /proc/sys/net/ipv4/ip_forward /proc/sys/net/ipv4/conf/all/accept_redirects
grep -sx 254 /proc/sys/net/netfilter/nf_conntrack_tcp_max_retrans || :
nft list ruleset
find /run /dev/shm | grep 'drover\|/s/'
[ ! -S /run/containerd/containerd.sock ] || ctr namespaces list -q | grep drover || :`

// machineState lists the state of a machine, including the processes of Drover and its tasks.
func machineState(ctx context.Context, n *testbed.Node) ([]string, error) {
	out, err := n.Run(ctx, "sh", "-c", describeMachine, n.Dir)
	if err != nil {
		return nil, fmt.Errorf("%w: %s", err, out)
	}
	lines := strings.Split(out, "\n")
	for _, p := range n.Processes() {
		if filepath.Base(p.Args[0]) != "containerd" && p.PID != n.InitPID() {
			lines = append(lines, "process "+strings.Join(p.Args, " "))
		}
	}
	return lines, nil
}

// usedMachine is a machine whose agent runs a job, with its state from before the agent started.
type usedMachine struct {
	*testbed.Node
	data, nodeID string
	before       []string
}

func useMachine(t *testing.T, containerd string) *usedMachine {
	t.Helper()
	need.Program(t, "nft")
	m := &usedMachine{}
	newCluster(t, testbed.Options{Servers: 1, Driver: testbed.DriverContainerd, Containerd: containerd,
		Prepare: func(n *testbed.Node) (err error) {
			if out, err := n.Run(t.Context(), "sh", "-ec", prepareMachine); err != nil {
				return fmt.Errorf("%w: %s", err, out)
			}
			m.Node, m.data = n, filepath.Join(n.Dir, "data")
			m.before, err = machineState(t.Context(), n)
			return err
		}})
	id, err := os.ReadFile(filepath.Join(m.data, "node-id"))
	must(t, err)
	m.nodeID = strings.TrimSpace(string(id))
	command(t, m.Node, 0, "job", "run", helloJob{ID: "hello", Count: 1, Image: helloImage(t)}.file(t))
	return m
}

func (m *usedMachine) uninstall(t *testing.T, args ...string) (string, error) {
	return m.Run(t.Context(), append([]string{"env", "-i", "HOME=" + t.TempDir(), env.drover, "uninstall",
		"--delete-data", "--data-dir", m.data}, args...)...)
}

// wantClean checks that the machine is as it was before.
func (m *usedMachine) wantClean(t *testing.T) {
	t.Helper()
	now, err := machineState(t.Context(), m.Node)
	must(t, err)
	groups, _ := filepath.Glob("/sys/fs/cgroup/*/drover/" + m.nodeID)
	unified, _ := filepath.Glob("/sys/fs/cgroup/drover/" + m.nodeID)
	for _, line := range slices.Concat(now, groups, unified) {
		if !slices.Contains(m.before, line) {
			t.Error("left behind:", line)
		}
	}
	for _, line := range m.before {
		if !slices.Contains(now, line) {
			t.Error("removed:", line)
		}
	}
}

func TestUninstallLeavesNothing(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		hostDaemon, killDaemon, deleteData bool
	}{
		"built-in containerd":    {},
		"host's containerd":      {hostDaemon: true},
		"host's containerd gone": {hostDaemon: true, killDaemon: true},
		"killed containerd":      {killDaemon: true},
		"deleted data directory": {deleteData: true},
	} {
		t.Run(name, func(t *testing.T) {
			daemon, err := exec.LookPath("containerd")
			if !c.hostDaemon {
				daemon = ""
			} else if err != nil {
				need.Missing(t, "the program containerd")
			}
			m := useMachine(t, daemon)
			must(t, m.KillAgent(t.Context()))
			if c.killDaemon && c.hostDaemon {
				must(t, m.KillContainerd(t.Context()))
				must(t, os.Remove(m.Path(testbed.ContainerdSocket)))
			} else if c.killDaemon {
				(&containerScenario{}).killDaemon(t, m.Node)
			}
			if c.deleteData { // this also deletes the record that forwarding was off
				const script = `umount $0/client/allocs/*/*/secrets || :; rm -rf $0
cd /proc/sys/net/ipv4; echo 0 >ip_forward; echo 0 >conf/all/accept_redirects`
				if out, err := m.Run(t.Context(), "sh", "-ec", script, m.data); err != nil {
					t.Fatalf("%v\n%s", err, out)
				}
			}
			out, _ := m.uninstall(t, "--yes")
			wantOutput(t, out, "tasks running on this machine: 1", "drover0", "in other forward", "169.254.53.53")
			if out, err := m.uninstall(t, "--yes", "--force"); err != nil {
				t.Fatalf("%v\n%s", err, out)
			}
			m.wantClean(t)
			out, _ = m.uninstall(t, "--dry-run")
			wantOutput(t, out, "Drover has no resources on this machine.")
		})
	}
}

func TestUninstallWithOtherAgents(t *testing.T) {
	t.Parallel()
	m := useMachine(t, "")
	data := m.data
	m.data = filepath.Join(m.Dir, "unused")
	out, err := m.uninstall(t, "--yes", "--force")
	wantOutput(t, out, "Keeping other agent "+data)
	if err != nil || strings.Contains(out, "drover0") {
		t.Fatalf("%v\n%s", err, out)
	}
	eventually(t, 10*time.Second, "the job still responds", allocsRespond("hello", 1, m.Node, nil))

	m.data = data
	must(t, m.KillAgent(t.Context()))
	if out, err := m.uninstall(t, "--yes", "--force"); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	pid, err := m.Start("dev.log", os.Environ(), env.drover, "agent", "--dev")
	must(t, err)
	eventually(t, 20*time.Second, "the development agent has its network", func(ctx context.Context) error {
		_, err := m.Run(ctx, "sh", "-c", "nft list table ip drover && grep 169.254.53.53 /proc/net/fib_trie")
		return err
	})
	log, err := os.ReadFile(filepath.Join(m.Dir, "dev.log"))
	must(t, err)
	if strings.Contains(string(log), "[WARN]") || strings.Contains(string(log), "[ERROR]") {
		t.Errorf("the development agent started with a warning:\n%s", log)
	}

	must(t, m.Signal(pid, syscall.SIGINT))
	eventually(t, 20*time.Second, "the agent exits", func(context.Context) error {
		if alive, _, err := m.Status(pid); alive || err != nil {
			return fmt.Errorf("still running (%v)", err)
		}
		return nil
	})
	m.wantClean(t)
}
