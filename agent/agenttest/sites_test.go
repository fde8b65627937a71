package agenttest

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/drover-io/drover/agent"
	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/internal/testing/simnet"
	"github.com/drover-io/drover/internal/testing/simtime"
	"github.com/drover-io/drover/internal/testing/tier"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/state/site"
)

const firstPublicAddress = "203.0.113.1"

// inSites runs a test with one public server in the site aws. Every round trip takes 100 ms.
func inSites(t *testing.T, f func(t *testing.T, c *secureCluster)) {
	t.Parallel()
	simtime.Test(t, func(t *testing.T) {
		const latency = 50 * time.Millisecond

		c := &secureCluster{}
		c.Cluster = New(t, t.TempDir(), Options{
			Net: simnet.New(simnet.Options{MinLatency: latency, MaxLatency: latency + time.Millisecond}),
			Membership: func(int) *agent.Membership {
				defer func() { c.nextMembership = nil }()
				return cmp.Or(c.nextMembership, &agent.Membership{})
			},
		})
		defer c.Close()

		c.addInSite("aws", firstPublicAddress).Start()
		c.allowAll()
		c.Eventually(20*time.Second, func() error { return c.invite(api.InvitationRequest{}) })
		f(t, c)
	})
}

func (c *secureCluster) addInSite(name, public string) *Node {
	n := c.Add(false)
	n.location = site.Location{Site: name, PublicAddress: public}
	c.Net.Place(n.Host, name, public)
	return n
}

func (c *secureCluster) tryJoinInSite(n *Node, role string) error {
	_, _, err := c.joinAs(n, agent.Membership{Servers: []string{firstPublicAddress, "10.0.0.1"}, Role: role})
	return err
}

// joinInSite joins a new node, which later restarts without flags.
func (c *secureCluster) joinInSite(name, public string) *Node {
	c.t.Helper()
	n := c.addInSite(name, public)
	if err := c.tryJoinInSite(n, state.RoleAny); err != nil {
		c.t.Fatal(err)
	}

	n.location = site.Location{}
	c.WaitReady(30 * time.Second)
	return n
}

// joinServersInSites adds one server in aws and one in gcp.
func (c *secureCluster) joinServersInSites() {
	c.t.Helper()
	c.joinInSite("aws", "203.0.113.2")
	c.joinInSite("gcp", "198.51.100.3")
	c.Eventually(time.Minute, func() error { return c.checkVoters(3) })
	time.Sleep(5 * time.Second)
}

// reaches returns an error unless a request that only the target can serve succeeds through an agent.
func (c *secureCluster) reaches(via, target *Node) error {
	stats, err := via.API.HostStats(c.t.Context(), api.AgentRef{Node: target.ID()})
	if err != nil || stats.NodeID != target.ID() {
		return fmt.Errorf("%s through %s: %+v, %w", target.Name, via.Name, stats, err)
	}
	return nil
}

func (c *secureCluster) checkNoProblems() error {
	overview, err := c.Nodes[0].API.Overview(c.t.Context())
	if err != nil {
		return err
	}

	if len(overview.Problems) > 0 {
		return fmt.Errorf("problems: %+v", overview.Problems)
	}
	return nil
}

// moveVolumeThrough creates a volume on the first node, and checks its data after moving it to each of the others.
func (c *secureCluster) moveVolumeThrough(first *Node, others ...*Node) {
	ctx, via := c.t.Context(), c.Nodes[0]
	create := api.VolumeCreateRequest{Name: "data", NodeID: first.ID(), Type: api.VolumeTypeCreated}
	if _, err := via.API.CreateVolume(ctx, create, api.WriteOptions{}); err != nil {
		c.t.Fatal(err)
	}
	rows := strings.Repeat("row\n", 50_000)
	if err := os.WriteFile(filepath.Join(c.waitVolume(via, "data").Path, "rows"), []byte(rows), 0o600); err != nil {
		c.t.Fatal(err)
	}

	for _, to := range others {
		if _, err := via.API.MoveVolume(ctx, "data", to.ID(), api.WriteOptions{}); err != nil {
			c.t.Fatal(err)
		}
		time.Sleep(10 * time.Second)

		v := c.waitVolume(via, "data")
		if got, err := os.ReadFile(filepath.Join(v.Path, "rows")); v.NodeID != to.ID() || string(got) != rows {
			c.t.Fatalf("after the move to %s: %d bytes at %s, %v", to.Name, len(got), v.Path, err)
		}
	}
}

func TestSitesReachEveryNode(t *testing.T) {
	inSites(t, func(t *testing.T, c *secureCluster) {
		c.joinServersInSites()
		house, office, unnamed := c.joinInSite("house", ""), c.joinInSite("office", ""), c.joinInSite("", "")

		for _, via := range c.Nodes {
			for _, target := range c.Nodes {
				c.Eventually(5*time.Second, func() error { return c.reaches(via, target) })
			}
		}

		// Workers copy volumes from each other, through a splice.
		c.moveVolumeThrough(house, unnamed, office)

		// The others do not depend on the server that they joined through.
		c.Nodes[0].Die()
		house.Stop()
		house.Start()
		c.WaitReady(30 * time.Second)
		c.Eventually(20*time.Second, func() error { return c.reaches(c.Nodes[2], house) })
		if self := house.agent.Self(); self.Site != "house" || self.Datacenter != "house" || self.Server {
			t.Errorf("after a restart without flags: %+v", self)
		}
	})
}

func TestSitesTellADeadAgentFromADeadMachine(t *testing.T) {
	inSites(t, func(t *testing.T, c *secureCluster) {
		c.joinServersInSites()
		home := c.joinInSite("house", "")
		time.Sleep(5 * time.Second)

		home.Crash()
		time.Sleep(30 * time.Second)
		c.WaitStatus(c.Nodes[0], state.NodeStatusDisconnected, 0, home)

		home.Restart()
		c.WaitReady(10 * time.Second)
		time.Sleep(5 * time.Second)
		c.Net.Kill(home.Host, simnet.Silent)
		c.WaitStatus(c.Nodes[0], state.NodeStatusDown, 10*time.Second, home)
	})
}

func TestSitesGossipWithoutSuspicion(t *testing.T) {
	inSites(t, func(t *testing.T, c *secureCluster) {
		c.joinServersInSites()
		c.joinInSite("aws", "")
		c.joinInSite("office", "")
		c.joinInSite("office", "")
		time.Sleep(10 * time.Second)

		start := len(c.logs.Bytes())
		time.Sleep(time.Duration(tier.Repeats(10, 1)) * time.Minute)
		for line := range strings.Lines(string(c.logs.Bytes()[start:])) {
			if strings.Contains(line, "Suspect") || strings.Contains(line, "[ERROR]") {
				t.Fatal(line)
			}
		}

		for i, want := range []int{6, 6, 6, 4, 5, 5} {
			members := c.Nodes[i].agent.Members()
			if len(members) != want || strings.Contains(fmt.Sprint(members), api.MemberFailed) {
				t.Errorf("%s lists %+v, want %d live members", c.Nodes[i].Name, members, want)
			}
		}
		if got := c.Nodes[0].agent.Members()[5].RoundTrip; got.Round(10*time.Millisecond) != 100*time.Millisecond {
			t.Errorf("round trip %s, want 100ms", got)
		}
		if err := c.checkNoProblems(); err != nil {
			t.Error(err)
		}
	})
}

func TestSitesJoinNamesWhatIsMissing(t *testing.T) {
	inSites(t, func(t *testing.T, c *secureCluster) {
		c.joinInSite("office", "")
		n := c.addInSite("house", "")
		for _, tc := range []struct {
			claim      site.Location
			role, want string
		}{
			{site.Location{Site: "aws"}, "", "node n1 in site aws cannot connect to this machine at 10.0.0.3:4647"},
			{site.Location{Site: "office"}, "", "--site NAME"},
			{site.Location{Site: "house"}, state.RoleServer, "needs --public-address"},
			{site.Location{Site: "house", PublicAddress: "192.0.2.9"}, "", "4647/tcp, 4648/tcp+udp and 4791/udp"},
			{site.Location{Site: "My House"}, "", "lower-case letters"},
		} {
			n.location = tc.claim
			if err := c.tryJoinInSite(n, tc.role); err == nil || !strings.Contains(err.Error(), tc.want) {
				t.Fatalf("join with %s: %v, want %q", tc.claim.Flags(), err, tc.want)
			}
		}

		n.location = site.Location{Site: "house"}
		if err := c.tryJoinInSite(n, state.RoleAny); err != nil {
			t.Fatal(err)
		}
		c.WaitReady(20 * time.Second)
		if self := n.agent.Self(); self.Server || self.PublicAddress != "" {
			t.Errorf("got %+v, want a worker that remembers nothing of the refused attempts", self)
		}
	})
}

// The servers of a cluster without sites get public addresses one at a time. Its worker is never restarted.
func TestSitesExtendAnExistingCluster(t *testing.T) {
	inSecureBubble(t, func(t *testing.T, c *secureCluster) {
		c.joinAll()
		if err := c.Run(c.Nodes[0], Job("web", 4)); err != nil {
			t.Fatal(err)
		}
		c.WaitRunning(c.Nodes[0], "web", 4, time.Minute)
		c.Eventually(20*time.Second, func() error { return c.invite(api.InvitationRequest{}) })

		early := c.addInSite("house", "")
		c.Net.Place(c.Nodes[0].Host, "", firstPublicAddress)
		if err := c.tryJoinInSite(early, ""); err == nil || !strings.Contains(err.Error(), "restart n1, n2, n3 with") {
			t.Fatalf("join before the servers are public: %v", err)
		}

		worker := c.addInSite("", "203.0.113.50")
		err := c.tryJoinInSite(worker, state.RoleWorker)
		if err == nil || !strings.Contains(err.Error(), "before any") {
			t.Fatalf("join of a public worker before the servers are public: %v", err)
		}

		for i, n := range c.Nodes[:3] {
			n.location.PublicAddress = fmt.Sprintf("203.0.113.%d", i+1)
			c.Net.Place(n.Host, "", n.location.PublicAddress)
			n.Stop()
			c.nextMembership = &agent.Membership{}
			n.Start()
			time.Sleep(15 * time.Second)
		}

		remote := c.addInSite("gcp", "198.51.100.3")
		if err := c.tryJoinInSite(remote, state.RoleServer); err != nil {
			t.Fatal(err)
		}
		c.WaitReady(30 * time.Second)
		c.Eventually(20*time.Second, func() error { return c.reaches(remote, c.Nodes[3]) })
		if got := c.Starts(); got != 4 {
			t.Errorf("%d tasks were started, want 4", got)
		}
	})
}

func TestSitesServeMembersDuringAFlood(t *testing.T) {
	inSites(t, func(t *testing.T, c *secureCluster) {
		for i := range 16 * 32 {
			go func() { // ends when the server closes the connection
				conn, err := c.Net.Host(fmt.Sprintf("192.0.2.%d", 1+i%16)).Dial(t.Context(), firstPublicAddress+":4647")
				if err == nil {
					_, _ = io.Copy(io.Discard, conn)
					_ = conn.Close()
				}
			}()
		}
		time.Sleep(200 * time.Millisecond)

		home := c.addInSite("house", "")
		took, retries, err := c.joinAs(home, agent.Membership{Servers: []string{firstPublicAddress}})
		if err != nil || took > 2*time.Second {
			t.Errorf("the join took %s: %v, %v", took, retries, err)
		}
	})
}

func TestSitesWithoutNAT(t *testing.T) {
	inSites(t, func(t *testing.T, c *secureCluster) {
		first, second := c.joinInSite("vps", "10.0.0.2"), c.joinInSite("vps", "10.0.0.3")
		time.Sleep(10 * time.Second)
		if err := c.reaches(first, second); err != nil {
			t.Error(err)
		}
	})
}

func TestSitesKeepANodeThatCannotBePinged(t *testing.T) {
	inSites(t, func(t *testing.T, c *secureCluster) {
		server := c.Nodes[0]
		home := c.joinInSite("house", "")
		for range 4 { // so that the eviction guard does not apply
			c.joinInSite("aws", "")
		}
		server.Stop()
		c.nextMembership = &agent.Membership{ServerOnly: true}
		server.Start()
		time.Sleep(10 * time.Second)

		home.Crash()
		time.Sleep(20 * time.Second)
		c.WaitStatus(server, state.NodeStatusDisconnected, 0, home)
	})
}

func TestSitesFollowAServerToANewAddress(t *testing.T) {
	inSites(t, func(t *testing.T, c *secureCluster) {
		server, home, public := c.Nodes[0], c.joinInSite("house", ""), c.addInSite("gcp", "198.51.100.3")
		if err := c.tryJoinInSite(public, state.RoleWorker); err != nil {
			t.Fatal(err)
		}
		time.Sleep(10 * time.Second)

		server.Stop()
		server.location.PublicAddress = "203.0.113.9"
		c.Net.Place(server.Host, "aws", "203.0.113.9")
		server.Start()
		time.Sleep(30 * time.Second)

		home.Stop()
		if _, _, err := c.joinAs(home, agent.Membership{Servers: []string{"203.0.113.9"}}); err != nil {
			t.Fatal(err)
		}
		c.WaitReady(2 * time.Minute)
	})
}

// A dedicated server does not register, so nothing refuses its location.
func TestSitesReportAServerInTheWrongSite(t *testing.T) {
	inSites(t, func(t *testing.T, c *secureCluster) {
		c.joinServersInSites()
		c.joinInSite("house", "")

		server := c.Nodes[2]
		server.Stop()
		server.location.Site = "house"
		c.nextMembership = &agent.Membership{ServerOnly: true}
		server.Start()

		c.Eventually(30*time.Second, func() error {
			o, err := c.Nodes[0].API.Overview(t.Context())
			if err == nil && !strings.Contains(fmt.Sprint(o.Problems), "needs another --site") {
				err = fmt.Errorf("problems: %+v", o.Problems)
			}
			return err
		})
	})
}

func TestSitesDoctorForgetsAFormerPublicAddress(t *testing.T) {
	inSites(t, func(t *testing.T, c *secureCluster) {
		observer, moved := c.addInSite("gcp", "198.51.100.2"), c.addInSite("cabin", "198.51.100.3")
		if err := errors.Join(c.tryJoinInSite(observer, "worker"), c.tryJoinInSite(moved, "worker")); err != nil {
			t.Fatal(err)
		}
		time.Sleep(10 * time.Second)

		moved.Crash()
		moved.location.PublicAddress = "none"
		moved.Restart()
		time.Sleep(time.Minute)

		got, err := observer.API.Diagnose(t.Context(), api.AgentRef{}, true)
		if err != nil || len(got.Probes) == 0 || strings.Contains(fmt.Sprint(got.Probes), "198.51.100.3") {
			t.Errorf("got %+v, %v", got, err)
		}
	})
}

func TestSitesKeepANodeThatItsNeighborReaches(t *testing.T) {
	inSites(t, func(t *testing.T, c *secureCluster) {
		server, home := c.Nodes[0], c.joinInSite("house", "")
		c.joinInSite("house", "")
		time.Sleep(5 * time.Second)

		home.Crash()
		c.Net.BlockPort(server.Host, home.Host, state.OverlayPort)
		time.Sleep(20 * time.Second)
		c.WaitStatus(server, state.NodeStatusDisconnected, 0, home)

		c.Net.Kill(home.Host, simnet.Silent)
		c.WaitStatus(server, state.NodeStatusDown, 10*time.Second, home)
	})
}

func TestSitesWaitForTheRestOfAReturningSite(t *testing.T) {
	inSites(t, func(t *testing.T, c *secureCluster) {
		server, holder := c.Nodes[0], c.joinInSite("office", "")
		job := Job("till", 1)
		job.Constraints = []state.Constraint{{LTarget: "${node.unique.name}", Operand: "!=", RTarget: server.Name}}
		if err := c.Run(server, job); err != nil {
			t.Fatal(err)
		}
		original := c.WaitRunning(server, "till", 1, time.Minute)[0]
		neighbor := c.joinInSite("office", "")

		returnNeighborFirst := func() {
			for _, n := range []*Node{neighbor, holder} {
				n.Crash()
				c.Net.Kill(n.Host, simnet.Silent)
				c.WaitStatus(server, state.NodeStatusDown, time.Minute, n)
			}
			neighbor.Restart()
			c.WaitStatus(server, state.NodeStatusReady, time.Minute, neighbor)
		}

		returnNeighborFirst()
		time.Sleep(10 * time.Second)
		holder.Restart()
		time.Sleep(time.Minute)
		if got := c.WaitRunning(server, "till", 1, 0)[0]; got.ID != original.ID {
			t.Fatal("the allocation was replaced although its node returned")
		}

		returnNeighborFirst()
		if got := c.WaitRunning(server, "till", 1, 25*time.Second)[0]; got.NodeID != neighbor.ID() {
			t.Error("the allocation of a dead node was not replaced")
		}
	})
}
