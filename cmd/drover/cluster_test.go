package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/drover-io/drover/agent"
	"github.com/drover-io/drover/agent/config"
	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/alloc"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/cmd/drover/internal/host"
	"github.com/drover-io/drover/internal/testing/waitfor"
	"github.com/drover-io/drover/jobspecs/apart"
	"github.com/drover-io/drover/runtime"
	"github.com/drover-io/drover/runtime/exec"
	"github.com/drover-io/drover/runtime/fake"
	"github.com/drover-io/drover/state"
)

func TestMain(m *testing.M) {
	if len(os.Args) > 1 && os.Args[1] == "exec-init" { // the exec driver starts this binary again
		os.Exit(exec.InitMain(os.Args[2:]))
	}
	if len(os.Args) > 1 && os.Args[1] == apart.Command { // and the agent to parse a job file
		os.Exit(apart.Main(agent.CheckJob))
	}
	if len(os.Args) > 1 && os.Args[1] == runtime.TemplateCommand { // and to render templates
		os.Exit(runtime.TemplateMain())
	}
	time.Local = time.UTC // what times look like does not depend on the machine
	os.Exit(m.Run())
}

// storyCluster is one agent on loopback ports, whose machine only pretends to run tasks, and somebody who types
// commands.
type storyCluster struct {
	t     *testing.T
	addr  string
	dir   string // of the agent's data
	tmp   string // for what commands write
	api   *api.Client
	token string // of management; "" in an open cluster
	stop  func() // ends the agent

	free    sync.Once
	nowhere string // see nobody
}

// newStoryCluster starts the agent of a secure cluster, as `drover up` does; edit changes its configuration. Commands
// and the API client have a management token.
func newStoryCluster(t *testing.T, edit ...func(*config.Config)) *storyCluster {
	t.Helper()
	return startStoryCluster(t, &agent.Membership{}, edit)
}

// newOpenStoryCluster starts the agent of an open cluster, as `drover agent --dev` does.
func newOpenStoryCluster(t *testing.T, edit ...func(*config.Config)) *storyCluster {
	t.Helper()
	return startStoryCluster(t, nil, edit)
}

func startStoryCluster(t *testing.T, how *agent.Membership, edit []func(*config.Config)) *storyCluster {
	t.Helper()
	h := &storyCluster{t: t, dir: filepath.Join(t.TempDir(), "data"), tmp: t.TempDir()}
	for try := 0; ; try++ { // another program may take a port between the choice and the agent's start
		cfg := config.Dev()
		cfg.Name = "n1"
		cfg.DataDir = h.dir
		cfg.Ports = freePorts(t)
		for _, f := range edit {
			f(&cfg)
		}
		err := h.start(cfg, how)
		if err == nil {
			break
		}
		if try == 5 || !strings.Contains(err.Error(), "address already in use") {
			t.Fatal(err)
		}
	}
	if how != nil {
		h.createToken()
	}
	var err error
	if h.api, err = api.New(api.Config{Addr: h.addr, Token: h.token}); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(h.api.Close)
	return h
}

// createToken creates the management token as root of the agent's machine.
func (h *storyCluster) createToken() {
	h.t.Helper()
	root, err := api.New(api.Config{Addr: "unix://" + filepath.Join(h.dir, "api.sock")})
	if err != nil {
		h.t.Fatal(err)
	}
	defer root.Close()
	h.wait("a management token", func(ctx context.Context) error {
		t, err := root.CreateACLToken(ctx, &api.ACLTokenRequest{Name: "admin", Type: state.TokenManagement})
		if err == nil {
			h.token = t.SecretID
		}
		return err
	})
}

// start starts the herd's agent.
func (h *storyCluster) start(cfg config.Config, how *agent.Membership) error {
	driver := fake.New(fake.NewMachine())
	drivers := map[string]runtime.Driver{"fake": driver}
	if len(cfg.Drivers.Enabled) > 0 { // a test that wants real ones
		drivers = nil
	}
	ctx, cancel := context.WithCancel(context.Background())
	a, err := agent.Open(ctx, cfg, agent.Options{
		Version: "test", Drivers: drivers, Membership: how, ConfineTemplates: true,
		Exit: func(code int) { h.t.Errorf("the agent wants to exit with code %d", code) },
	})
	if err != nil {
		cancel()
		return err
	}
	h.addr, _, _ = a.Addrs()
	var wg sync.WaitGroup
	wg.Go(func() {
		if err := a.Run(ctx); err != nil {
			h.t.Error("agent:", err)
		}
	})
	h.stop = sync.OnceFunc(func() {
		cancel()
		wg.Wait()
		if err := a.Close(); err != nil {
			h.t.Error("close agent:", err)
		}
		driver.Close()
	})
	h.t.Cleanup(h.stop)
	return nil
}

// lastPort is the port that was given out last. Ports come from below those that outgoing connections get, and none
// comes twice.
var lastPort atomic.Int32

// freePorts are three ports that nobody uses at the moment.
func freePorts(t *testing.T) config.Ports {
	t.Helper()
	var ports [3]int
	for i := range ports {
		for ports[i] == 0 {
			n := lastPort.Add(1)
			if n > 8000 {
				t.Fatal("no free port between 12000 and 20000")
			}
			port := 12000 + (int(n)+os.Getpid()*97)%8000
			tcp, err := net.Listen("tcp", fmt.Sprintf("127.0.0.1:%d", port))
			if err != nil {
				continue
			}
			if udp, err := net.ListenPacket("udp", fmt.Sprintf("127.0.0.1:%d", port)); err == nil {
				ports[i] = port
				_ = udp.Close()
			}
			_ = tcp.Close()
		}
	}
	return config.Ports{HTTP: ports[0], RPC: ports[1], Serf: ports[2]}
}

// ready waits until the node takes work.
func (h *storyCluster) ready() *storyCluster {
	h.t.Helper()
	h.wait("a ready node", func(ctx context.Context) error {
		nodes, _, err := h.api.Nodes(ctx, api.QueryOptions{})
		if err == nil && (len(nodes) != 1 || nodes[0].Status != "ready") {
			err = fmt.Errorf("nodes: %+v", nodes)
		}
		return err
	})
	h.wait("a cluster at its highest level", func(ctx context.Context) error {
		got, _, err := h.api.SchedulerConfig(ctx, api.QueryOptions{})
		if err == nil && got.SchedulerConfig.ModifyIndex == 0 {
			err = errors.New("no scheduler configuration yet")
		}
		return err
	})
	// it registers again once the level is raised
	h.wait("all that the node has to say", func(ctx context.Context) error {
		nodes, _, err := h.api.Nodes(ctx, api.QueryOptions{})
		if err == nil && (len(nodes) != 1 || nodes[0].Resources.MHzPerCore == 0) {
			err = fmt.Errorf("nodes: %+v", nodes)
		}
		return err
	})
	h.wait("a well agent", func(ctx context.Context) error { // the servers know that it is registered before it does
		got, err := h.api.AgentHealth(ctx)
		if err == nil && (got.Server != nil && !got.Server.OK || got.Client != nil && !got.Client.OK) {
			err = fmt.Errorf("server: %+v, client: %+v", got.Server, got.Client)
		}
		return err
	})
	return h
}

// wait waits for longer than the 30 s after which a copy that ended is replaced: after a restore a machine may remember
// the end of one.
func (h *storyCluster) wait(what string, check func(context.Context) error) {
	h.t.Helper()
	if _, err := waitfor.True(h.t.Context(), time.Minute, 5*time.Millisecond, check); err != nil {
		h.t.Fatalf("%s: %v", what, err)
	}
}

// waitCopies waits until so many copies of a job have a client status.
func (h *storyCluster) waitCopies(job string, n int, status string) {
	h.t.Helper()
	h.wait(fmt.Sprintf("%d copies of %s %s", n, job, status), func(ctx context.Context) error {
		allocs, _, err := h.api.JobAllocations(ctx, job, api.QueryOptions{})
		if err != nil {
			return err
		}
		got := 0
		for _, x := range allocs {
			if x.ClientStatus == status && x.DesiredStatus == "run" || status == "ended" && alloc.IsTerminal(x) {
				got++
			}
		}
		if got != n {
			return fmt.Errorf("%d are", got)
		}
		return nil
	})
}

// typed is what came of a command line.
type typed struct {
	code     int
	out, err string
}

// all is both streams, as a terminal shows them.
func (x typed) all() string { return x.out + x.err }

// run types a command line.
func (h *storyCluster) run(args ...string) typed { return h.runIn(h.t.Context(), "", args...) }

func (h *storyCluster) runIn(ctx context.Context, in string, args ...string) typed {
	var out, errOut lockedBuffer
	code := execute(ctx, h.app(strings.NewReader(in), &out, &errOut), args)
	return typed{code, out.String(), errOut.String()}
}

// nobody is a URL of the herd at which nobody listens.
func (h *storyCluster) nobody() string {
	h.free.Do(func() { h.nowhere = fmt.Sprintf("http://127.0.0.1:%d", freePorts(h.t).HTTP) })
	return h.nowhere
}

// app asks the herd's agent, in an environment that has nothing else.
func (h *storyCluster) app(in io.Reader, out, errOut io.Writer) *cli.App {
	a := cli.NewApp(in, out, errOut)
	a.Getenv = func(name string) string {
		return map[string]string{
			"DROVER_ADDR": "http://" + h.addr, "DROVER_TOKEN": h.token, "XDG_CONFIG_HOME": h.tmp,
		}[name]
	}
	a.Drivers = map[string]runtime.Driver{"fake": fake.New(fake.NewMachine())}
	a.Machine = host.Machine{Root: filepath.Join(h.tmp, "machine"), Traces: noTraces}
	a.GatherFacts = healthyMachine
	a.SocketLink = filepath.Join(h.tmp, "drover.sock")
	a.AnnouncePrefix, a.FallbackURL = fmt.Sprintf("drover/test/%d/%p/", os.Getpid(), h), h.nobody()
	return a
}

// must runs a command that has to succeed.
func (h *storyCluster) must(args ...string) string {
	h.t.Helper()
	x := h.run(args...)
	if x.code != 0 {
		h.t.Fatalf("drover %s: exit %d\n%s", strings.Join(args, " "), x.code, x.all())
	}
	return x.out
}

// file writes a file for a command to read.
func (h *storyCluster) file(name, text string) string {
	h.t.Helper()
	path := filepath.Join(h.tmp, name)
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		h.t.Fatal(err)
	}
	return path
}

// lockedBuffer may be read while a command writes.
type lockedBuffer struct {
	mu sync.Mutex
	b  bytes.Buffer
}

func (b *lockedBuffer) Write(p []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.b.Write(p)
}

func (b *lockedBuffer) String() string {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.b.String()
}

// waitFor waits until a command has printed a text.
func (h *storyCluster) waitFor(b *lockedBuffer, text string) {
	h.t.Helper()
	h.wait("output "+text, func(context.Context) error {
		if s := b.String(); !strings.Contains(s, text) {
			return errors.New("only: " + s)
		}
		return nil
	})
}
