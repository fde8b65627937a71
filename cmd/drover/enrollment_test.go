package main

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/nodes/machineid"
)

// enrolledMachine is a machine whose service has created a cluster and then stopped.
type enrolledMachine struct {
	*storyCluster
	machine cli.Machine
	data    string
	up      []string
}

func newEnrolledMachine(t *testing.T) *enrolledMachine {
	h := &storyCluster{t: t, tmp: t.TempDir()}
	m := &enrolledMachine{storyCluster: h, machine: h.app(nil, nil, nil).Machine, data: filepath.Join(h.tmp, "data")}
	p := freePorts(t)
	text := fmt.Sprintf(`{"name": "n1", "data_dir": %q, "bind_addr": "127.0.0.1", `+
		`"ports": {"http": %d, "rpc": %d, "serf": %d}}`, m.data, p.HTTP, p.RPC, p.Serf)
	if err := m.machine.WriteFile(cli.FlagsFile, strings.NewReader(text), 0o644); err != nil {
		t.Fatal(err)
	}
	m.up = []string{"up", "--config", m.machine.Path(cli.ConfigDir)}

	x := h.agentProcess(m.up...)
	x.waitOutput("drover join")
	if code := x.terminate(syscall.SIGTERM); code != 0 {
		t.Fatalf("exit code %d\n%s", code, x.out.String())
	}
	return m
}

func (m *enrolledMachine) move(from, to string) {
	m.t.Helper()
	if err := os.Rename(from, to); err != nil {
		m.t.Fatal(err)
	}
}

func TestAgentWaitsForItsData(t *testing.T) {
	t.Parallel()
	m := newEnrolledMachine(t)
	m.move(m.data, m.data+".disk")

	x := m.startCommand(m.up...)
	x.waitOutput("waiting for the node's data")
	if _, err := os.Stat(m.data); !errors.Is(err, os.ErrNotExist) {
		t.Error("the waiting agent has created its directory:", err)
	}

	if err := os.MkdirAll(m.machine.Path("/run/systemd/system"), 0o755); err != nil {
		t.Fatal(err)
	}
	for _, args := range [][]string{{"up", "--service"}, {"health"}} {
		if got := m.runWithoutEnv(args...); got.code == 0 || !strings.Contains(got.all(), "is empty or missing") {
			t.Errorf("%s: exit code %d\n%s", args, got.code, got.all())
		}
	}

	m.move(m.data+".disk", m.data)
	x.waitOutput("drover node status")
	if code := x.interrupt(); code != 0 || strings.Contains(x.out.String(), "drover join 127") {
		t.Errorf("exit code %d\n%s", code, x.out.String())
	}
}

func TestUninstallMakesNewMachine(t *testing.T) {
	t.Parallel()
	m := newEnrolledMachine(t)
	for _, keep := range []bool{true, false} {
		got := m.runWithoutEnv("uninstall", "--yes", "--data-dir", m.data, fmt.Sprint("--delete-data=", !keep))
		if got.code != 0 || m.machine.Exists(machineid.EnrollmentDir) != keep {
			t.Errorf("with --delete-data=%v: exit code %d\n%s", !keep, got.code, got.all())
		}
	}
}
