package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httputil"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/spf13/cobra"

	"github.com/drover-io/drover/agent"
	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/apply/git/gitleader"
	"github.com/drover-io/drover/cmd/drover/internal/alloc"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/cmd/drover/internal/daemon"
	"github.com/drover-io/drover/config"
	"github.com/drover-io/drover/e2e/csiplugin"
	"github.com/drover-io/drover/internal/testing/memdir"
	"github.com/drover-io/drover/internal/testing/waitfor"
	"github.com/drover-io/drover/jobspecs/apart"
	"github.com/drover-io/drover/runtime"
	"github.com/drover-io/drover/runtime/fake"
	"github.com/drover-io/drover/state"
)

func TestMain(m *testing.M) {
	if len(os.Args) > 1 && os.Args[1] == apart.Command { // the agent re-executes this binary to parse a job file
		os.Exit(apart.Main(agent.CheckJob))
	}
	if len(os.Args) > 1 && os.Args[1] == runtime.TemplateCommand { // and to render templates
		os.Exit(runtime.TemplateMain())
	}
	time.Local = time.UTC // makes the output independent of the host's time zone

	// An apply of testdata would otherwise record the commit of this repository.
	if dir, err := os.Getwd(); err != nil || os.Setenv("GIT_CEILING_DIRECTORIES", dir) != nil {
		panic("cannot hide the repository from Git")
	}
	os.Exit(memdir.Run(m))
}

// storyCluster runs commands against a single agent that listens on loopback ports and uses the fake driver. The ports
// are simulated if the test runs inVirtualTime.
type storyCluster struct {
	t     *testing.T
	addr  string
	dir   string // the agent's data directory
	tmp   string // directory for files that commands read and write
	api   *api.Client
	token string // management token; "" in an open cluster
	stop  func() // stops the agent

	machine *fake.Machine

	unusedOnce sync.Once
	unused     string // set by unusedURL
}

// newStoryCluster starts the agent of a secure cluster, as `drover up` does. The edit functions modify its
// configuration. Commands and the API client use a management token.
func newStoryCluster(t *testing.T, edit ...func(*config.Config)) *storyCluster {
	t.Helper()
	return startStoryCluster(t, &agent.Membership{}, edit)
}

// newOpenStoryCluster starts the agent of an open cluster, as `drover agent --dev` does.
func newOpenStoryCluster(t *testing.T, edit ...func(*config.Config)) *storyCluster {
	t.Helper()
	return startStoryCluster(t, nil, edit)
}

func startStoryCluster(t *testing.T, membership *agent.Membership, edit []func(*config.Config)) *storyCluster {
	t.Helper()
	h := &storyCluster{t: t, dir: filepath.Join(t.TempDir(), "data"), tmp: t.TempDir()}
	for try := 0; ; try++ { // another process may take a port before the agent binds it
		cfg := config.Dev()
		cfg.Name = "n1"
		cfg.DataDir = h.dir
		cfg.Ports = freePorts(t)
		cfg.ConsulCatalog.Enabled = false // parallel tests would compete for its fixed ports
		for _, f := range edit {
			f(&cfg)
		}
		err := h.start(cfg, membership)
		if err == nil {
			break
		}
		if try == 5 || !strings.Contains(err.Error(), "address already in use") {
			t.Fatal(err)
		}
	}
	if membership != nil {
		h.createToken()
	}
	var err error
	if h.api, err = api.New(api.Config{Addr: h.addr, Token: h.token, Dial: dialer(t)}); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(h.api.Close)
	return h
}

// asDeveloper makes commands use a token with the policy developer, and with host access for the fake driver. The API
// client keeps the management token.
func (h *storyCluster) asDeveloper() *storyCluster {
	h.t.Helper()
	req := &api.ACLTokenRequest{Name: "devin", Policies: []string{"developer", "host-access"}}
	t, err := h.api.CreateACLToken(h.t.Context(), req)
	if err != nil {
		h.t.Fatal(err)
	}
	h.token = t.SecretID
	return h
}

// createToken creates the management token through the agent's local socket.
func (h *storyCluster) createToken() {
	h.t.Helper()
	cfg := api.Config{Addr: "unix://" + filepath.Join(h.dir, "api.sock")}
	if host := simulatedHost(h.t); host != nil {
		dial := func(ctx context.Context, _, _ string) (net.Conn, error) { return host.DialLocal(ctx) }
		cfg = api.Config{Addr: h.addr, Dial: dial}
	}

	root, err := api.New(cfg)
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

// start starts the cluster's agent.
func (h *storyCluster) start(cfg config.Config, membership *agent.Membership) error {
	machine, storage := fake.NewMachine(), csiplugin.NewMemory().NewMachine(cfg.Name)
	machine.LaunchPlugins(func(spec runtime.TaskSpec) (fake.Program, error) {
		mounts := map[string]string{}
		for _, v := range spec.Volumes {
			mounts[v.Destination] = v.Source
		}
		env := func(name string) string { return spec.Env[name] }
		return storage.Start(csiplugin.ConfigFrom(env), mounts["/csi"], mounts), nil
	})
	h.machine = machine
	driver := fake.New(machine)
	drivers := map[string]runtime.Driver{"fake": driver}
	if slices.Contains(cfg.Drivers.Enabled, "containerd") { // it is always simulated
		drivers["containerd"] = driver
	} else if len(cfg.Drivers.Enabled) > 0 { // the test uses real drivers
		drivers = nil
	}

	opts := agent.Options{
		Version: "test", Drivers: drivers, Membership: membership, ConfineTemplates: true, CSIHost: storage,
		Installer: fakeInstaller{},
		Exit:      func(code int) { h.t.Errorf("the agent tried to exit with code %d", code) },
	}
	if host := simulatedHost(h.t); host != nil {
		opts.Network = host
		opts.ConfineTemplates = false // an idle child process would stop virtual time
	}

	ctx, cancel := context.WithCancel(gitleader.WithTools(context.Background(), fakeGit()))
	a, err := agent.Open(ctx, cfg, opts)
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

// lastPort counts the ports that freePorts has tried. They are below the ephemeral range, and none is returned twice.
var lastPort atomic.Int32

// freePorts returns three ports that are currently unused.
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

// ready waits until the node can run allocations, and returns h.
func (h *storyCluster) ready() *storyCluster {
	h.t.Helper()
	h.wait("a ready node", func(ctx context.Context) error {
		nodes, _, err := h.api.Nodes(ctx, api.QueryOptions{})
		if err == nil && (len(nodes) != 1 || nodes[0].Status != "ready") {
			err = fmt.Errorf("nodes: %+v", nodes)
		}
		return err
	})
	h.wait("the highest feature level", func(ctx context.Context) error {
		got, _, err := h.api.SchedulerConfig(ctx, api.QueryOptions{})
		if err == nil && got.SchedulerConfig.ModifyIndex == 0 {
			err = errors.New("no scheduler configuration yet")
		}
		return err
	})
	// The node registers again once the feature level is raised.
	h.wait("the node's full registration", func(ctx context.Context) error {
		nodes, _, err := h.api.Nodes(ctx, api.QueryOptions{})
		if err == nil && (len(nodes) != 1 || nodes[0].Resources.MHzPerCore == 0) {
			err = fmt.Errorf("nodes: %+v", nodes)
		}
		return err
	})
	h.wait("a healthy agent", func(ctx context.Context) error { // the agent sees its registration after the servers
		got, err := h.api.AgentHealth(ctx)
		if err == nil && (got.Server != nil && !got.Server.OK || got.Client != nil && !got.Client.OK) {
			err = fmt.Errorf("server: %+v, client: %+v", got.Server, got.Client)
		}
		return err
	})
	return h
}

// wait polls check until it returns nil. The timeout exceeds the 30 s delay before a stopped allocation is replaced,
// because after a restore a node may still report an allocation as stopped.
func (h *storyCluster) wait(desc string, check func(context.Context) error) {
	h.t.Helper()
	if _, err := waitfor.Poll(h.t.Context(), timeLimit(h.t, time.Minute), 75*time.Millisecond, check); err != nil {
		h.t.Fatalf("%s: %v", desc, err)
	}
}

// waitAllocs waits until exactly n allocations of a job have a client status. The status "ended" matches every terminal
// allocation.
func (h *storyCluster) waitAllocs(job string, n int, status string) {
	h.t.Helper()
	h.wait(fmt.Sprintf("%d allocations of %s with status %s", n, job, status), func(ctx context.Context) error {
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
			return fmt.Errorf("got %d", got)
		}
		return nil
	})
}

// cmdResult is the exit code and output of a command.
type cmdResult struct {
	code     int
	out, err string
}

// all returns standard output followed by standard error.
func (x cmdResult) all() string { return x.out + x.err }

// run runs a command with empty input.
func (h *storyCluster) run(args ...string) cmdResult { return h.runIn(h.t.Context(), "", args...) }

func (h *storyCluster) runIn(ctx context.Context, in string, args ...string) cmdResult {
	var out, errOut lockedBuffer
	a := h.app(strings.NewReader(in), &out, &errOut)
	code := execute(ctx, a, args)
	if a.Cmd != nil {
		releaseCommands(a.Cmd.Root())
	}
	return cmdResult{code, out.String(), errOut.String()}
}

// releaseCommands lets the garbage collector free a command tree. Cobra keeps the completion functions of flags in a
// global map, from which every tree that the tests have built would stay reachable.
func releaseCommands(cmd *cobra.Command) {
	for _, sub := range cmd.Commands() {
		releaseCommands(sub)
	}
	*cmd = cobra.Command{}
}

// unusedURL returns a loopback URL on which nothing listens. It returns the same URL on every call.
func (h *storyCluster) unusedURL() string {
	h.unusedOnce.Do(func() { h.unused = fmt.Sprintf("http://127.0.0.1:%d", freePorts(h.t).HTTP) })
	return h.unused
}

// app returns an app that is connected to the cluster's agent and isolated from the host's environment.
func (h *storyCluster) app(in io.Reader, out, errOut io.Writer) *cli.App {
	a := cli.NewApp(in, out, errOut)
	a.Getenv = func(name string) string {
		return map[string]string{
			"DROVER_ADDR": "http://" + h.addr, "DROVER_TOKEN": h.token, "XDG_CONFIG_HOME": h.tmp,
		}[name]
	}
	a.Dial = dialer(h.t)
	a.Notify = func(chan<- os.Signal, ...os.Signal) {} // the signals of the process are not meant for its commands
	a.Drivers = map[string]runtime.Driver{"fake": fake.New(fake.NewMachine())}
	a.Machine = cli.Machine{Root: filepath.Join(h.tmp, "machine")}
	a.Inspector = daemon.Inspector{Facts: healthyMachine, Traces: noTraces}
	a.SocketLink = filepath.Join(h.tmp, "drover.sock")
	a.AnnouncePrefix, a.FallbackURL = fmt.Sprintf("drover/test/%d/%p/", os.Getpid(), h), h.unusedURL()
	return a
}

// proxy returns a reverse proxy to the agent.
func (h *storyCluster) proxy() *httputil.ReverseProxy {
	proxy := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: h.addr})
	proxy.Transport = &http.Transport{DialContext: dialer(h.t), DisableKeepAlives: true}
	return proxy
}

// must runs a command, fails the test unless it succeeds, and returns its standard output.
func (h *storyCluster) must(args ...string) string {
	h.t.Helper()
	x := h.run(args...)
	if x.code != 0 {
		h.t.Fatalf("drover %s: exit %d\n%s", strings.Join(args, " "), x.code, x.all())
	}
	return x.out
}

// file writes a temporary file and returns its path.
func (h *storyCluster) file(name, text string) string {
	h.t.Helper()
	path := filepath.Join(h.tmp, name)
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		h.t.Fatal(err)
	}
	return path
}

// lockedBuffer is a buffer that can be read while a command writes to it.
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

// waitFor waits until b contains text.
func (h *storyCluster) waitFor(b *lockedBuffer, text string) {
	h.t.Helper()
	h.wait("output "+text, func(context.Context) error {
		if s := b.String(); !strings.Contains(s, text) {
			return errors.New("only: " + s)
		}
		return nil
	})
}
