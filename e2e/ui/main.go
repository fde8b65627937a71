package main

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/drover-io/drover/agent"
	"github.com/drover-io/drover/agent/config"
	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/e2e/testbed"
	"github.com/drover-io/drover/internal/testing/waitfor"
	"github.com/drover-io/drover/jobspecs/apart"
	"github.com/drover-io/drover/runtime"
	"github.com/drover-io/drover/runtime/fake"
	"github.com/drover-io/drover/state"
)

func main() {
	if len(os.Args) > 1 && os.Args[1] == apart.Command { // an agent runs this binary to parse a job file
		os.Exit(apart.Main(agent.CheckJob))
	}
	files := flag.String("files", "", "directory to serve the UI from (default: the embedded UI)")
	names := flag.String("agents", "n1,n2,n3", "comma-separated agent names; every agent is a server")
	open := flag.Bool("open", false, "create an open cluster instead of a secure one")
	region := flag.String("region", "", "name of the cluster's region")
	flag.Parse()
	if err := run(*files, *region, *open, strings.Split(*names, ",")); err != nil {
		fmt.Fprintln(os.Stderr, "ui:", err)
		os.Exit(1)
	}
}

func run(files, region string, open bool, names []string) error {
	dir, err := os.MkdirTemp("", "drover-ui-")
	if err != nil {
		return err
	}
	c := &cluster{files: files, region: region, dir: dir, open: open}
	err = c.create(names)
	if err == nil {
		err = c.runCommands()
	}
	return errors.Join(err, c.close(), os.RemoveAll(dir))
}

// cluster is a set of agents that run in this process.
type cluster struct {
	files  string
	region string
	dir    string
	open   bool
	token  string // management token; empty in an open cluster
	agents []*member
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
	return a, a.start(c.files)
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

func (m *member) start(files string) error {
	driver := fake.New(m.machine)
	opts := agent.Options{Version: "test", Membership: m.membership, Drivers: map[string]runtime.Driver{"fake": driver}}
	if files != "" {
		opts.UI = os.DirFS(files)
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
		for _, a := range c.agents {
			if a.name != name {
				continue
			}
			var err error
			switch {
			case verb == "stop" && a.stop != nil:
				err = a.stop()
			case verb == "start" && a.stop == nil:
				err = a.start(c.files)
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
