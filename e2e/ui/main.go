package main

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/drover-io/drover/agent"
	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/apply/git/gitapply"
	"github.com/drover-io/drover/apply/git/gitfetch"
	"github.com/drover-io/drover/config"
	"github.com/drover-io/drover/e2e/testbed"
	"github.com/drover-io/drover/internal/testing/waitfor"
	"github.com/drover-io/drover/jobspecs/apart"
	"github.com/drover-io/drover/runtime"
	"github.com/drover-io/drover/runtime/fake"
	"github.com/drover-io/drover/state"
)

func main() {
	if len(os.Args) > 1 {
		runHelper(os.Args[1])
	}

	files := flag.String("files", "", "directory to serve the UI from (default: the embedded UI)")
	names := flag.String("agents", "n1,n2,n3", "comma-separated agent names; every agent is a server")
	open := flag.Bool("open", false, "create an open cluster instead of a secure one")
	region := flag.String("region", "", "name of the cluster's region")
	simulate := flag.Bool("containers", false, "also simulate containers and their registry")
	flag.Parse()

	c := &cluster{files: *files, region: *region, open: *open}
	if *simulate {
		web := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
		c.network, c.registry = loopback{web.Listener.Addr().String()}, &registry{pushes: map[string]int{}}
	}
	if err := c.run(strings.Split(*names, ",")); err != nil {
		fmt.Fprintln(os.Stderr, "ui:", err)
		os.Exit(1)
	}
}

// runHelper runs one of an agent's helper processes and exits, if the command names one.
func runHelper(command string) {
	switch command {
	case apart.Command:
		os.Exit(apart.Main(agent.CheckJob))
	case gitfetch.Command:
		os.Exit(gitfetch.Main())
	case gitapply.Command: // only the CLI can apply files
		self, err := os.Executable()
		if err == nil {
			err = syscall.Exec(filepath.Join(filepath.Dir(self), "drover"), os.Args, nil)
		}
		fmt.Fprintln(os.Stderr, "ui: run the drover binary next to this program:", err)
		os.Exit(1)
	}
}

func (c *cluster) run(names []string) (err error) {
	if c.dir, err = os.MkdirTemp("", "drover-ui-"); err != nil {
		return err
	}
	err = c.create(names)
	if err == nil {
		err = c.runCommands()
	}
	return errors.Join(err, c.close(), os.RemoveAll(c.dir))
}

// cluster is a set of agents that run in this process.
type cluster struct {
	files  string
	region string
	dir    string
	open   bool
	token  string // management token; empty in an open cluster
	agents []*member

	// These are nil unless containers are simulated.
	network  agent.Network
	registry *registry
}

// member is an agent and its fake machine, which survives restarts of the agent.
type member struct {
	name       string
	cfg        config.Config
	machine    *fake.Machine
	membership *agent.Membership // nil in an open cluster
	stop       func() error      // nil while the agent is stopped
}

func (c *cluster) create(names []string) error {
	ports, err := freePorts(3 * len(names))
	if err != nil {
		return err
	}
	var membership *agent.Membership
	if !c.open {
		membership = &agent.Membership{} // bootstrap, like `drover up`
	}
	for i, name := range names {
		cfg := c.config(name, ports[3*i:])
		if c.open {
			cfg.Server.Enabled = true
			cfg.Server.BootstrapExpect = len(names)
			cfg.Server.RetryJoin = []string{fmt.Sprintf("127.0.0.1:%d", ports[2])}
		}
		a, err := c.add(cfg, membership)
		if err != nil {
			return err
		}
		fmt.Printf("%s http://127.0.0.1:%d\n", a.name, a.cfg.Ports.HTTP)
		if i == 0 && !c.open {
			if membership, err = c.createCredentials(a); err != nil {
				return err
			}
		}
	}
	if err := c.waitReady(); err != nil {
		return err
	}
	fmt.Println(strings.TrimSpace("ready " + c.token))
	return nil
}

// config returns the configuration of an agent that uses the first three ports.
func (c *cluster) config(name string, ports []int) config.Config {
	cfg := config.Default()
	cfg.Name = name
	cfg.Region = cmp.Or(c.region, cfg.Region)
	cfg.DataDir = filepath.Join(c.dir, name)
	cfg.LogLevel = "error"
	cfg.BindAddr = "127.0.0.1"
	cfg.Ports = config.Ports{HTTP: ports[0], RPC: ports[1], Serf: ports[2]}
	cfg.Client.Enabled = true
	cfg.Server.RetryInterval = time.Second
	cfg.Server.RaftTimeout = time.Second // the agents share the CPUs with browsers and tests
	return cfg
}

// add starts an agent on a new machine.
func (c *cluster) add(cfg config.Config, membership *agent.Membership) (*member, error) {
	a := &member{name: cfg.Name, cfg: cfg, machine: fake.NewMachine(), membership: membership}
	c.agents = append(c.agents, a)
	return a, c.start(a)
}

// join adds an agent as `drover join` does.
func (c *cluster) join(name, server, token string) error {
	ports, err := freePorts(3)
	if err != nil {
		return err
	}
	_, err = c.add(c.config(name, ports), &agent.Membership{Token: token, Servers: []string{server}})
	return err
}

// createCredentials creates the management token as root on the first server, and returns the membership with which the
// other servers join.
func (c *cluster) createCredentials(first *member) (membership *agent.Membership, err error) {
	root, err := api.New(api.Config{Addr: "unix://" + filepath.Join(first.cfg.DataDir, "api.sock")})
	if err != nil {
		return nil, err
	}
	defer root.Close()
	_, err = waitfor.Poll(context.Background(), 30*time.Second, 20*time.Millisecond, func(ctx context.Context) error {
		i, err := root.Invite(ctx, &api.InvitationRequest{Role: state.RoleServer})
		if err != nil {
			return err
		}
		t, err := root.CreateACLToken(ctx, &api.ACLTokenRequest{Name: "admin", Type: state.TokenManagement})
		if err != nil {
			return err
		}
		c.token = t.SecretID
		membership = &agent.Membership{Token: i.Token, Servers: []string{i.Server}}
		return nil
	})
	return membership, err
}

// waitReady waits until every node is ready and every server is a voter.
func (c *cluster) waitReady() error {
	cl, err := api.New(api.Config{Addr: fmt.Sprintf("http://127.0.0.1:%d", c.agents[0].cfg.Ports.HTTP), Token: c.token})
	if err != nil {
		return err
	}
	defer cl.Close()
	_, err = waitfor.Poll(context.Background(), 30*time.Second, 20*time.Millisecond, func(ctx context.Context) error {
		nodes, _, err := cl.Nodes(ctx, api.QueryOptions{})
		if err != nil {
			return err
		}
		ready := 0
		for _, n := range nodes {
			if n.Status == "ready" && n.Resources.MHzPerCore > 0 { // reported once the feature level has been raised
				ready++
			}
		}
		if ready < len(c.agents) {
			return fmt.Errorf("%d of %d nodes are ready", ready, len(c.agents))
		}
		return testbed.CheckVoters(ctx, cl, len(c.agents))
	})
	return err
}

func (c *cluster) start(m *member) error {
	driver := fake.New(m.machine)
	opts := agent.Options{Version: "test", Membership: m.membership, Drivers: map[string]runtime.Driver{"fake": driver}}
	if c.files != "" {
		opts.UI = os.DirFS(c.files)
	}
	if c.registry != nil {
		scripted := withRegistry{driver, c.registry}
		opts.Network = c.network
		opts.Drivers = map[string]runtime.Driver{"fake": scripted, "containerd": containers{scripted}}
	}

	ctx, cancel := context.WithCancel(context.Background())
	ag, err := agent.Open(ctx, m.cfg, opts)
	if err != nil {
		cancel()
		return fmt.Errorf("start agent %s: %w", m.name, err)
	}
	if m.membership != nil {
		m.membership = &agent.Membership{} // a member restarts with `drover up`
	}
	var g errgroup.Group
	g.Go(func() error { return ag.Run(ctx) })
	m.stop = func() error {
		cancel()
		err := errors.Join(g.Wait(), ag.Close())
		driver.Close()
		m.stop = nil
		return err
	}
	return nil
}

// runCommands executes the commands on standard input until EOF.
func (c *cluster) runCommands() error {
	in := bufio.NewScanner(os.Stdin)
	for in.Scan() {
		verb, name, _ := strings.Cut(in.Text(), " ")
		if args := strings.Fields(name); verb == "join" && len(args) == 3 {
			if err := c.join(args[0], args[1], args[2]); err != nil {
				return err
			}
		}
		if verb == "push" && c.registry != nil {
			c.registry.push(name)
		}
		for _, a := range c.agents {
			if a.name != name {
				continue
			}
			var err error
			switch {
			case verb == "stop" && a.stop != nil:
				err = a.stop()
			case verb == "start" && a.stop == nil:
				err = c.start(a)
			}
			if err != nil {
				return err
			}
		}
		fmt.Println("done")
	}
	return in.Err()
}

func (c *cluster) close() error {
	var g errgroup.Group
	for _, a := range c.agents {
		if a.stop != nil {
			g.Go(a.stop)
		}
	}
	return g.Wait()
}

// freePorts returns n unused ports below the ephemeral port range.
func freePorts(n int) ([]int, error) {
	var out []int
	for port := 13000 + os.Getpid()*31%5000; port < 20000 && len(out) < n; port++ {
		tcp, err := net.Listen("tcp", fmt.Sprintf("127.0.0.1:%d", port))
		if err != nil {
			continue
		}
		if udp, err := net.ListenPacket("udp", fmt.Sprintf("127.0.0.1:%d", port)); err == nil {
			out = append(out, port)
			_ = udp.Close()
		}
		_ = tcp.Close()
	}
	if len(out) < n {
		return nil, errors.New("no free ports between 13000 and 20000")
	}
	return out, nil
}
