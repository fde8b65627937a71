package main

import (
	"context"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/drover-io/drover/agent"
	"github.com/drover-io/drover/auth/trust"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/cmd/drover/internal/daemon"
	"github.com/drover-io/drover/config"
	"github.com/drover-io/drover/health/preflight"
)

// healthyMachine returns the facts of a healthy host, so that tests do not depend on the real one. Only the ports are
// really checked.
func healthyMachine(_ context.Context, s preflight.Spec) preflight.Facts {
	s.PodPorts = nil
	return preflight.Facts{
		Runc: preflight.Runc{Path: "/usr/sbin/runc"}, Clock: preflight.Clock{Synchronized: true},
		Cgroups: preflight.Cgroups{Version: 2, Controllers: []string{"cpu", "cpuset", "memory", "pids"}},
		Ports:   preflight.BusyPorts(s),
	}
}

// occupyGossipPort listens on a gossip port, and returns flags and a configuration file for an agent that needs it.
func occupyGossipPort(t *testing.T) (flags []string, file string, port int) {
	p := freePorts(t)
	l, err := net.ListenPacket("udp", fmt.Sprintf("127.0.0.1:%d", p.Serf))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = l.Close() })
	file = fmt.Sprintf("bind_addr = \"127.0.0.1\"\nports {\n http = %d\n rpc = %d\n serf = %d\n}\n",
		p.HTTP, p.RPC, p.Serf)
	return []string{"--bind", "127.0.0.1", "--http-port", fmt.Sprint(p.HTTP), "--rpc-port", fmt.Sprint(p.RPC),
		"--serf-port", fmt.Sprint(p.Serf)}, file, p.Serf
}

// TestBusyPortStopsAFirstStart checks that a busy port fails the first start before any data is created or the
// invitation is used.
func TestBusyPortStopsAFirstStart(t *testing.T) {
	t.Parallel()
	invitation, err := trust.NewInvitation([]byte("key"))
	if err != nil {
		t.Fatal(err)
	}
	flags, _, port := occupyGossipPort(t)
	for _, command := range [][]string{{"up"}, {"join", "127.0.0.1:1", "--token", invitation.Token()}} {
		a, out := appWithoutEnv(t)
		data := filepath.Join(t.TempDir(), "data")
		code := execute(t.Context(), a, append(append(command, flags...), "--data-dir", data))
		want := fmt.Sprintf("Error: port %d/udp (gossip) is already in use by drover.test (PID %d)\n  Stop that "+
			"program, or choose another port with --serf-port.\n", port, os.Getpid())
		if _, err := os.Stat(data); code != 1 || out.String() != want || err == nil {
			t.Errorf("%s: exit %d, data directory: %v\n%s", command[0], code, err, out)
		}
	}
}

// TestUpgradeIgnoresItsOwnPorts checks that a busy port is never an error on an existing member, and is a warning only
// while its agent is stopped.
func TestUpgradeIgnoresItsOwnPorts(t *testing.T) {
	t.Parallel()
	a, out := appWithoutEnv(t)
	_, file, _ := occupyGossipPort(t)
	if err := a.Machine.WriteFile(cli.ConfigDir+"/ports.hcl", strings.NewReader(file), 0o600); err != nil {
		t.Fatal(err)
	}
	cfg := config.Default()
	cfg.Name, cfg.DataDir, cfg.Client.Enabled = "n1", a.Machine.Path(cli.DefaultDataDir), true
	if err := agent.Enrol(t.Context(), cfg, agent.Options{Membership: &agent.Membership{}}); err != nil {
		t.Fatal(err)
	}
	stop := a.AnnounceStart()
	if err := daemon.CheckService(t.Context(), a, &agent.Membership{}); err != nil || out.String() != "" {
		t.Errorf("while the agent is running: %v\n%s", err, out)
	}
	stop()
	err := daemon.CheckService(t.Context(), a, &agent.Membership{})
	if err != nil || !strings.Contains(out.String(), "Warning: port") {
		t.Errorf("while the agent is stopped: %v\n%s", err, out)
	}
}

func TestDoctorWithoutAnAgent(t *testing.T) {
	t.Parallel()
	a, out := appWithoutEnv(t)
	a.Inspector = daemon.Inspector{Facts: func(ctx context.Context, s preflight.Spec) preflight.Facts {
		s.Listeners = nil
		return healthyMachine(ctx, s)
	}}
	doctor := func(wantCode int, want string) {
		t.Helper()
		before := len(out.String())
		code := execute(t.Context(), a, []string{"doctor"})
		if got := out.String()[before:]; code != wantCode || !strings.Contains(got, want) ||
			!strings.Contains(got, "ok       runc") || !strings.Contains(got, "skipped  reachability") {
			t.Errorf("exit %d, want %d and %q:\n%s", code, wantCode, want, got)
		}
	}
	doctor(0, "this machine has not joined a cluster")
	if err := a.Machine.WriteFile(cli.EnabledUnit, strings.NewReader(""), 0o600); err != nil {
		t.Fatal(err)
	}
	doctor(1, "Start it with `systemctl start drover`")
}
