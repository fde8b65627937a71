package main

import (
	"context"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
)

// agentProcess is a running `drover agent` command with a fake service manager. The test sends its signals. The
// command opens real sockets, so the tests that use it run in real time.
type agentProcess struct {
	*backgroundCmd
	signals       chan<- os.Signal
	notifications lockedBuffer // messages sent to the service manager, one per line
}

func (h *storyCluster) agentProcess(args ...string) *agentProcess {
	h.t.Helper()
	p := &agentProcess{backgroundCmd: &backgroundCmd{h: h}}
	socket := filepath.Join(h.t.TempDir(), "notify")
	l, err := net.ListenUnixgram("unixgram", &net.UnixAddr{Name: socket, Net: "unixgram"})
	if err != nil {
		h.t.Fatal(err)
	}
	h.t.Cleanup(func() { _ = l.Close() })
	var manager sync.WaitGroup
	manager.Go(func() {
		b := make([]byte, 4096)
		for {
			n, err := l.Read(b)
			if err != nil {
				return
			}
			fmt.Fprintln(&p.notifications, strings.ReplaceAll(string(b[:n]), "\n", " "))
		}
	})
	a := h.app(strings.NewReader(""), &p.out, &p.out)
	getenv := a.Getenv
	a.Getenv = func(name string) string {
		if name == "NOTIFY_SOCKET" {
			return socket
		}
		return getenv(name)
	}
	registered := make(chan chan<- os.Signal, 1)
	a.Notify = func(c chan<- os.Signal, signals ...os.Signal) {
		if slices.Contains(signals, os.Signal(syscall.SIGTERM)) { // a starting agent asks only for SIGHUP
			registered <- c
		}
	}
	ctx, cancel := context.WithCancel(h.t.Context())
	p.cancel = cancel
	p.wg.Go(func() { p.code = execute(ctx, a, args) })
	h.t.Cleanup(func() { p.interrupt() })
	select {
	case p.signals = <-registered:
	case <-time.After(timeLimit(h.t, time.Minute)):
		h.t.Fatal("the agent did not install a signal handler:\n" + p.out.String())
	}
	return p
}

// terminate sends a signal, cancels the command's context as main would, and returns the exit code.
func (p *agentProcess) terminate(s os.Signal) int {
	p.signals <- s
	return p.interrupt()
}

// TestAgentReloads checks that the agent notifies the service manager when it is ready and at each reload. A reload
// applies the settings that can change at run time and logs those that need a restart. An invalid file changes nothing.
func TestAgentReloads(t *testing.T) {
	t.Parallel()
	h := &storyCluster{t: t, tmp: t.TempDir()}
	file := func(extra string) string { return h.file("agent.hcl", "log_level = \"info\"\nname = \"n1\"\n"+extra) }
	p := freePorts(t)
	x := h.agentProcess("agent", "--dev", "--config", file(""), "--http-port", fmt.Sprint(p.HTTP), "--rpc-port",
		fmt.Sprint(p.RPC), "--serf-port", fmt.Sprint(p.Serf),
		"--data-dir", filepath.Join(h.tmp, "data"))
	h.waitFor(&x.notifications, "READY=1 STATUS=serving\n")
	c, err := api.New(api.Config{Addr: fmt.Sprintf("http://127.0.0.1:%d", p.HTTP)})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	h.api = c
	if _, err := c.AgentSelf(t.Context()); err != nil {
		t.Errorf("the agent reported readiness but does not respond: %v", err)
	}
	h.ready()

	x.signals <- syscall.SIGHUP
	x.waitOutput("configuration reloaded; nothing changed")
	h.waitFor(&x.notifications, "RELOADING=1 MONOTONIC_USEC=")
	if strings.Contains(x.out.String(), "[DEBUG]") {
		t.Errorf("debug lines at level info:\n%s", x.out.String())
	}

	file("log_level = \"debug\"\nports { http = 4999 }\n") // invalid: sets log_level twice
	x.signals <- syscall.SIGHUP
	x.waitOutput("configuration reload failed; keeping the current configuration")
	file("acl { enabled = true }\nclient { meta = { rack = \"r9\" } }\n")
	x.signals <- syscall.SIGHUP
	x.waitOutput("ACLs require a secure cluster")

	h.file("agent.hcl", "log_level = \"debug\"\nname = \"n2\"\nclient {\n meta = { rack = \"r1\" }\n node_class = "+
		"\"big\"\n}\n")
	x.signals <- syscall.SIGHUP
	x.waitOutput("configuration changed: keys=\"log_level, client.meta\"")
	x.waitOutput("some configuration changes require an agent restart; tasks keep running during a restart: " +
		"keys=\"name, " +
		"client.node_class\"")
	x.waitOutput("log level changed: from=info to=debug")
	h.wait("the node's new metadata", func(ctx context.Context) error {
		found, err := h.api.FindNode(ctx, "n1", api.QueryOptions{})
		if err != nil {
			return err
		}
		if n, _, err := h.api.Node(ctx, found.ID, api.QueryOptions{}); err != nil || n.Meta["rack"] != "r1" {
			return fmt.Errorf("%+v, %v", n, err)
		}
		return nil
	})
	x.signals <- syscall.SIGHUP
	h.wait("five reloads", func(context.Context) error {
		if n := strings.Count(x.notifications.String(), "READY=1"); n != 6 {
			return fmt.Errorf("the service manager received %d READY messages:\n%s", n, x.notifications.String())
		}
		return nil
	})
	if strings.Count(x.out.String(), "configuration changed") != 1 || strings.Count(x.out.String(),
		"require an agent restart") != 2 {
		t.Errorf("want an applied change logged once, and a pending restart logged at each reload:\n%s",
			x.out.String())
	}
	view, err := c.Metrics(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	for _, m := range view.Counters {
		if want := map[string]float64{"applied": 3,
			"refused": 2}[m.Labels["result"]]; m.Name == "drover_config_reloads_total" && m.Value != want {
			t.Errorf("%v: %v, want %v", m.Labels, m.Value, want)
		}
	}
	if code := x.terminate(syscall.SIGTERM); code != 0 {
		t.Errorf("exit %d:\n%s", code, x.out.String())
	}
	h.waitFor(&x.notifications, "STOPPING=1")
	if strings.Contains(x.out.String(), "left the cluster") {
		t.Error("the agent left the cluster without leave_on_terminate")
	}
}

// TestLeaveOnTerminate checks that an agent with leave_on_terminate leaves the cluster before it exits. If it cannot
// leave safely, it logs the reason and just exits.
func TestLeaveOnTerminate(t *testing.T) {
	t.Parallel()
	h := newStoryCluster(t).ready()
	invited, err := h.api.Invite(t.Context(), &api.InvitationRequest{Role: state.RoleWorker})
	if err != nil {
		t.Fatal(err)
	}
	p := freePorts(t)
	x := h.agentProcess("join", invited.Server, "--token", invited.Token, "--bind", "127.0.0.1", "--node", "n2",
		"--data-dir", filepath.Join(h.tmp, "n2"),
		"--http-port", fmt.Sprint(p.HTTP), "--rpc-port", fmt.Sprint(p.RPC), "--serf-port", fmt.Sprint(p.Serf),
		"--config", h.file("leave.hcl", "leave_on_terminate = true"))
	status := func(want string) {
		t.Helper()
		h.wait("node n2 "+want, func(ctx context.Context) error {
			n, err := h.api.FindNode(ctx, "n2", api.QueryOptions{})
			if err == nil && n.Status != want {
				err = fmt.Errorf("the node is %s", n.Status)
			}
			return err
		})
	}
	status("ready")
	if code := x.terminate(syscall.SIGTERM); code != 0 || !strings.Contains(x.out.String(), "left the cluster") {
		t.Errorf("exit %d:\n%s", code, x.out.String())
	}
	status("down")
	if members, err := h.api.AgentMembers(t.Context()); err != nil || len(members.Members) != 2 ||
		members.Members[1].Status != "left" {
		t.Errorf("%+v, %v", members, err)
	}

	args := agentArgs(t, "--data-dir", filepath.Join(h.tmp, "alone"), "--config", filepath.Join(h.tmp, "leave.hcl"))
	alone := h.agentProcess(args...)
	c, err := api.New(api.Config{Addr: "http://127.0.0.1:" + args[5]})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	h.wait("a leader", func(ctx context.Context) error {
		me, err := c.AgentSelf(ctx)
		if err == nil && !me.Leader {
			err = fmt.Errorf("the agent is not the leader yet")
		}
		return err
	})
	if code := alone.terminate(syscall.SIGTERM); code != 0 || !strings.Contains(alone.out.String(),
		"failed to leave the cluster") {
		t.Errorf("exit %d:\n%s", code, alone.out.String())
	}
}

// TestDrainAndLeave checks that a node is drained before its agent leaves, and that the agent stays if the drain misses
// its deadline.
func TestDrainAndLeave(t *testing.T) {
	t.Parallel()
	h := newStoryCluster(t).ready()
	invited, err := h.api.Invite(t.Context(), &api.InvitationRequest{Role: state.RoleWorker})
	if err != nil {
		t.Fatal(err)
	}
	p := freePorts(t)
	x := h.agentProcess("join", invited.Server, "--token", invited.Token, "--bind", "127.0.0.1", "--node", "n2",
		"--data-dir", filepath.Join(h.tmp, "n2"),
		"--http-port", fmt.Sprint(p.HTTP), "--rpc-port", fmt.Sprint(p.RPC), "--serf-port", fmt.Sprint(p.Serf))
	h.wait("node n2", func(ctx context.Context) error {
		n, err := h.api.FindNode(ctx, "n2", api.QueryOptions{})
		if err == nil && n.Status != "ready" {
			err = fmt.Errorf("the node is %s", n.Status)
		}
		return err
	})
	h.must("node", "eligibility", "--disable", "n1")
	h.must("job", "run", "--detach", h.file("web.hcl", jobSpec("web", "service", 3, `stdout = "x"`)))
	killTimeout := min(timeLimit(t, 5*time.Second), 30*time.Second)
	stubborn := strings.Replace(jobSpec("stubborn", "service", 1, `ignore_term = true`), "config {",
		fmt.Sprintf("kill_timeout = %q\nconfig {", killTimeout), 1)
	h.must("job", "run", "--detach", h.file("stubborn.hcl", stubborn))
	h.waitAllocs("web", 3, "running")
	h.waitAllocs("stubborn", 1, "running")
	if y := h.run("agent", "leave", "--node", "n2"); y.code != 1 ||
		!strings.Contains(y.err, "node n2 has running allocations: 4") {
		t.Errorf("leave with running allocations: exit %d\n%s", y.code, y.all())
	}
	h.must("node", "eligibility", "--enable", "n1")
	// The stubborn task takes killTimeout to stop, so the drain misses its deadline, and the next drain still finds
	// the task.
	y := h.run("agent", "leave", "--node", "n2", "--drain", "--deadline", "1s")
	if y.code != 1 || !strings.Contains(y.err, "timed out after 1s\n  Remaining: stubborn.g[0]") {
		t.Errorf("exit %d\n%s", y.code, y.all())
	}
	if n, err := h.api.FindNode(t.Context(), "n2", api.QueryOptions{}); err != nil || n.Drain ||
		n.SchedulingEligibility != "ineligible" {
		t.Errorf("the node after the canceled drain: %+v, %v", n, err)
	}
	y = h.run("agent", "leave", "--node", "n2", "--drain")
	if y.code != 0 || !strings.Contains(y.err, "Draining node n2") ||
		!strings.Contains(y.err, "remaining: stubborn.g[0]") ||
		!strings.Contains(y.out, "Its node had no allocations and is marked down.") {
		t.Errorf("exit %d\n%s", y.code, y.all())
	}
	if code := x.wait(); code != 0 {
		t.Errorf("the agent: exit %d\n%s", code, x.out.String())
	}
	h.waitAllocs("web", 3, "running")
	allocs, _, err := h.api.JobAllocations(t.Context(), "web", api.QueryOptions{})
	if err != nil {
		t.Fatal(err)
	}
	for _, a := range allocs {
		if a.DesiredStatus == "run" && a.NodeName != "n1" {
			t.Errorf("%s is on %s", a.Name, a.NodeName)
		}
	}
	if y = h.run("agent", "leave", "--drain"); y.code != 1 || !strings.Contains(y.err, "n1 is the last voter") {
		t.Errorf("exit %d\n%s", y.code, y.all())
	}
	h.waitAllocs("web", 3, "running")
}
