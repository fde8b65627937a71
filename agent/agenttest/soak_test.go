package agenttest

import (
	"context"
	"flag"
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/drover-io/drover/agent"
	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/e2e/csiplugin"
	"github.com/drover-io/drover/e2e/model/soak"
	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/internal/testing/tier"
	"github.com/drover-io/drover/state"
)

var (
	soakFirst  = flag.Uint64("soak.seed", 1, "first seed of TestSoak")
	soakSeeds  = flag.Uint64("soak.seeds", 3, "number of seeds of TestSoak")
	soakRounds = flag.Int("soak.rounds", 5, "rounds for each seed of TestSoak")
	soakFaults = flag.String("soak.faults", "", "the only faults of TestSoak, such as disk-full:leader,rpc-in")
)

// TestSoak runs the model of package soak in virtual time, on a secure cluster of four nodes. Only the network and the
// driver are simulated: checks probe the workload over HTTP, and it reads the files that templates render.
func TestSoak(t *testing.T) {
	t.Parallel()
	for i := range *soakSeeds {
		seed := *soakFirst + i
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			if i > 0 {
				tier.Slow(t, "the first tier runs one seed")
			}
			inSecureBubble(t, func(t *testing.T, c *secureCluster) {
				c.joinAll()
				s := newSoakCluster(c)
				defer s.close()
				o := soak.Options{Seed: seed, Rounds: *soakRounds, ConvergeTimeout: 4 * time.Minute, LongFaults: true}
				if err := o.SelectFaults(*soakFaults, false); err != nil {
					t.Fatal(err)
				}
				peer := newSoakPeer(c)
				defer peer.Nodes[0].Stop() // closing the peer would also close the network
				o.Peer = peer.Nodes[0].Root()
				o.Logs = &soak.LogReceiver{}
				o.Logs.URL = c.serveLogReceiver(o.Logs)
				o.Rounds = tier.Repeats(o.Rounds, 4)
				o.PartialFaults = o.PartialFaults[:tier.Repeats(len(o.PartialFaults), 1)]
				if testing.Verbose() {
					o.Progress = func(line string) { t.Log(line) }
				}
				if err := soak.Run(t.Context(), s, o); err != nil {
					t.Errorf("%v\nrepeat: go test ./agent/agenttest -run TestSoak -soak.seeds 1 -soak.seed %d "+
						"-soak.rounds %d -soak.faults=%s", err, seed, o.Rounds, *soakFaults)
				}
			}, prepareSoak)
		})
	}
}

// newSoakPeer returns a secure cluster of one server on the network of c.
func newSoakPeer(c *secureCluster) *Cluster {
	peer := New(c.t, c.t.TempDir(), Options{Clients: 1, Idle: true, Net: c.Net, Subnet: "10.7.0",
		Membership: func(int) *agent.Membership { return &agent.Membership{} }})
	peer.Nodes[0].Region = soak.PeerRegion
	peer.Nodes[0].Start()
	peer.allowAll()
	peer.WaitReady(time.Minute)
	return peer
}

// soakCluster implements soak.Cluster.
type soakCluster struct {
	c        *secureCluster
	programs []*programRunner // indexed by node

	token   string   // management token; the anonymous policy cannot manage tokens
	clients sync.Map // *api.Client by address
}

func newSoakCluster(c *secureCluster) *soakCluster {
	admin := &api.ACLTokenRequest{Name: "soak", Type: state.TokenManagement}
	token, err := c.Leader().Root().CreateACLToken(c.t.Context(), admin)
	if err != nil {
		c.t.Fatal(err)
	}
	s := &soakCluster{c: c, token: token.SecretID}
	for _, n := range c.Nodes {
		s.programs = append(s.programs, runPrograms(n))
	}
	return s
}

func (s *soakCluster) close() {
	for i, n := range s.c.Nodes {
		n.Die()
		s.programs[i].servers.Wait()
	}
	for _, client := range s.clients.Range {
		client.(*api.Client).Close()
	}
}

func (s *soakCluster) Nodes() (names []string) {
	for _, n := range s.c.Nodes {
		names = append(names, n.Name)
	}
	return names
}

func (s *soakCluster) API(node int) *api.Client {
	addr := s.c.Nodes[node].API.Addr()
	client, known := s.clients.Load(addr)
	if !known {
		created, err := api.New(api.Config{Addr: addr, Token: s.token,
			Dial: func(ctx context.Context, _, addr string) (net.Conn, error) { return s.c.admin.Dial(ctx, addr) }})
		if err != nil {
			panic(err) // unreachable: the address comes from an existing client
		}
		client, _ = s.clients.LoadOrStore(addr, created)
	}
	return client.(*api.Client)
}

func (s *soakCluster) Ingress(node int) http.RoundTripper { return s.c.Nodes[node].Ingress() }

func (s *soakCluster) Catalog(node int) http.RoundTripper {
	return catalogTransport(s.c.Nodes[node].Host, s.c.Nodes[node])
}

func (s *soakCluster) CSIPlugin() (string, *csiplugin.Storage) { return `driver = "fake"`, s.c.Storage }

func (s *soakCluster) Driver(bool) string { return `driver = "fake"` }

// RestartJob makes the request of `drover job restart --batch-size 100%`, so only the budget orders the restarts.
func (s *soakCluster) RestartJob(ctx context.Context, node int, namespace, id string) error {
	const limit = time.Minute
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	c := s.API(node)
	req := &api.JobRestartRequest{BatchPercent: 100, Timeout: limit}
	resp, err := c.RestartJob(ctx, id, req, api.WriteOptions{Namespace: namespace})
	if err != nil {
		return err
	}
	for pause.For(ctx, time.Second) == nil {
		switch r, _, err := c.Restart(ctx, resp.Restart.ID, api.QueryOptions{}); {
		case err != nil || r.Status == state.RestartRunning:
		case r.Count(state.StepDone) == len(r.Steps):
			return nil
		default:
			return fmt.Errorf("the restart is %s: %s", r.Status, r.Description)
		}
	}
	return ctx.Err()
}

func (s *soakCluster) Health(ctx context.Context, node int) ([]state.Problem, error) {
	ctx, cancel := context.WithTimeout(ctx, 30*time.Second)
	defer cancel()
	o, err := s.API(node).Overview(ctx)
	if err != nil {
		return nil, err
	}
	return o.Problems, nil
}

func (s *soakCluster) Processes() (all []soak.Process) {
	for _, p := range s.programs {
		all = append(all, p.list()...)
	}
	return all
}

// Backends reads the table from which a real node configures its DNS server, load balancer and ingress.
func (s *soakCluster) Backends(_ context.Context, node int, of soak.Service, _ int) (map[string][]string, error) {
	var ids []string
	if table := s.c.Nodes[node].agent.NetTable(); table != nil {
		if service := table.Service(state.ServiceKey{Namespace: of.Namespace, Name: of.Name}); service != nil {
			for _, e := range service.Endpoints {
				ids = append(ids, e.AllocID)
			}
			if len(ids) > 0 && of.Host != "" && len(service.Routes) == 0 {
				return nil, fmt.Errorf("no route for %s", of.Host)
			}
			if len(ids) > 0 && of.Host != "" && !hasStoredMiddlewares(service) {
				return nil, fmt.Errorf("the routes for %s lack their stored middlewares", of.Host)
			}
			for _, name := range []string{soak.OpenEntryPoint, soak.ClosedEntryPoint} {
				e := table.Ingress.Find(name)
				restricted := func(r state.Route) bool { return r.Entry == name+"/"+state.EntryAnyHTTP }
				if len(ids) > 0 && of.Host != "" && (e == nil || len(e.Allow) == 0 ||
					!slices.ContainsFunc(service.Routes, restricted)) {
					return nil, fmt.Errorf("no restricted route for %s on entry point %s", of.Host, name)
				}
			}
		}
	}
	return map[string][]string{"service table": ids}, nil
}

func hasStoredMiddlewares(s *state.NetService) bool {
	found := 0
	for _, r := range s.Routes {
		if (r.Name == soak.OpenMiddleware || r.Name == soak.ClosedMiddleware) && r.Closed() == "" &&
			len(r.Middlewares) > 0 && len(r.Middlewares[0].Allow) > 0 {
			found++
		}
	}
	return found == 2
}

// Resources returns tasks and directories. A leaked goroutine fails the test when its bubble ends.
func (s *soakCluster) Resources(node int) (all []soak.Resource, err error) {
	n := s.c.Nodes[node]
	for _, id := range n.Machine.Tasks() {
		all = append(all, soak.Resource{Name: fmt.Sprintf("task %v", id), AllocID: id.AllocID})
	}
	all = append(all, csiMounts(n)...)
	dirs, err := os.ReadDir(filepath.Join(n.Dir, "client", "allocs"))
	for _, d := range dirs {
		all = append(all, soak.Resource{Name: "directory " + d.Name(), AllocID: d.Name(), UntilGC: true})
	}
	return all, err
}

func (s *soakCluster) Exited(node int) error {
	n := s.c.Nodes[node]
	if err, ended := n.Ended(); ended {
		return fmt.Errorf("the agent of %s has exited: %w", n.Name, err)
	}
	select {
	case code := <-n.exited:
		return fmt.Errorf("the agent of %s has exited with code %d", n.Name, code)
	default:
		return nil
	}
}

func (s *soakCluster) KillAgent(_ context.Context, node int) error {
	s.c.Nodes[node].Crash()
	return nil
}

func (s *soakCluster) StartAgent(node int) error {
	n := s.c.Nodes[node]
	s.c.Net.Restart(n.Host)
	if err := s.programs[node].listenAgain(); err != nil {
		return err
	}
	return n.TryStart()
}

func (s *soakCluster) Freeze(node int, frozen bool) error {
	host := s.c.Nodes[node].Host
	if frozen {
		s.c.Net.Freeze(host)
	} else {
		s.c.Net.Thaw(host)
	}
	return nil
}

func (s *soakCluster) StopTasks(ctx context.Context, node int) error {
	return s.c.Nodes[node].agent.StopTasks(ctx)
}

func (s *soakCluster) PowerOff(node int) error {
	s.c.Nodes[node].Die()
	return s.Freeze(node, false)
}

func (s *soakCluster) PowerOn(node int) error { return s.StartAgent(node) }

func (s *soakCluster) Reinstall(ctx context.Context, node int) error {
	i, err := s.c.Leader().Root().Invite(ctx, &api.InvitationRequest{})
	if err != nil {
		return err
	}
	s.c.Nodes[node].Wipe()
	s.c.nextMembership = &agent.Membership{Token: i.Token, Servers: []string{i.Server}}
	return s.StartAgent(node)
}

func (s *soakCluster) Cut(a, b int, cut bool) error {
	x, y := s.c.Nodes[a].Host, s.c.Nodes[b].Host
	if cut {
		s.c.Net.Cut(x, y)
	} else {
		s.c.Net.Mend(x, y)
	}
	return nil
}

func (s *soakCluster) BlockPorts(node int, d soak.Direction, ports []int) (func() error, error) {
	for _, other := range s.c.Others(s.c.Nodes[node]) {
		from, to := other.Host, s.c.Nodes[node].Host
		if d == soak.Outbound {
			from, to = to, from
		}
		for _, port := range ports {
			s.c.Net.BlockPort(from, to, port)
		}
	}
	return func() error {
		s.c.Net.Heal()
		return nil
	}, nil
}

// BreakDisk fails only the agent's checks of its disk. Other writes succeed.
func (s *soakCluster) BreakDisk(node int, how soak.DiskFault) (func() error, error) {
	n := s.c.Nodes[node]
	n.ReadOnly.Store(true)
	n.Full.Store(how == soak.DiskFull)
	return func() error {
		n.ReadOnly.Store(false)
		n.Full.Store(false)
		return nil
	}, nil
}

func (s *soakCluster) Readdress(node int) error {
	ip := netip.MustParseAddr(s.IP(node)).As4()
	ip[2]++
	s.c.Nodes[node].Move(netip.AddrFrom4(ip).String())
	return nil
}

// csiMounts assigns the CSI mounts of a node to the tasks that use them. A task accounts for its target and for one
// staging mount. Any other mount has no owner.
func csiMounts(n *Node) (all []soak.Resource) {
	owners, staging := map[string]string{}, ""
	for _, id := range n.Machine.Running() {
		if spec, _ := n.Machine.Spec(id); spec.Env["NOMAD_JOB_ID"] == "journal" {
			owners[spec.Volumes[0].Source], staging = id.AllocID, id.AllocID
		}
	}
	mounts, _ := n.CSI.Mounts("")
	for _, m := range mounts {
		owner, isTarget := owners[m.Path]
		if !isTarget {
			owner, staging = staging, ""
		}
		all = append(all, soak.Resource{Name: "mount " + m.Path, AllocID: owner})
	}
	return all
}
