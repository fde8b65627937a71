package agenttest

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/config"
	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/internal/testing/simtime"
	"github.com/drover-io/drover/internal/testing/tier"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/upgrade"
)

// slowRestart is longer than a singleton's lease, and than it takes to mark a node as disconnected.
const slowRestart = 40 * time.Second

func binaryFile(content string) state.UpgradeFile {
	return state.UpgradeFile{Arch: "amd64", Size: int64(len(content)),
		Digest: fmt.Sprintf("sha256:%x", sha256.Sum256([]byte(content)))}
}

// simulatedInstaller replaces the part of an upgrade that executes a binary. It outlives its agent.
type simulatedInstaller struct {
	mu       sync.Mutex
	order    api.UpgradeOrder
	report   api.UpgradeReport
	previous string
	target   string
	crashes  bool // the new binary does
}

func (s *simulatedInstaller) Sync(_ context.Context, order api.UpgradeOrder) (*api.UpgradeReport, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if order.ID != "" {
		s.order = order
	}
	report := s.report
	return &report, nil
}

func (s *simulatedInstaller) Run(ctx context.Context, agent upgrade.Agent) error {
	s.mu.Lock()
	s.order = api.UpgradeOrder{}
	s.mu.Unlock()

	for pause.For(ctx, 100*time.Millisecond) == nil {
		s.mu.Lock()
		order, r := s.order, s.report
		s.mu.Unlock()

		var result error
		switch {
		case r.Status == state.UpgradeNodeRestarting && agent.Ready() == nil:
			r.Status = state.UpgradeNodeDone
		case order.Step == api.UpgradeStepVerify && order.ID != r.ID:
			s.verify(ctx, agent, order, &r)
		case order.Step == api.UpgradeStepRestart && r.Status == state.UpgradeNodeVerified && s.crashes:
			r.Status, r.Reason, result = state.UpgradeNodeFailed, "the new agent exited", upgrade.ErrRestart
		case order.Step == api.UpgradeStepRestart && r.Status == state.UpgradeNodeVerified:
			r.Status, r.Digest, result = state.UpgradeNodeRestarting, s.target, upgrade.ErrRestart
		case order.Step == api.UpgradeStepClean:
			r.ID, r.Status = "", ""
		}

		s.mu.Lock()
		s.report = r
		s.mu.Unlock()
		if result != nil {
			return result
		}
	}
	return ctx.Err()
}

func (s *simulatedInstaller) verify(
	ctx context.Context, agent upgrade.Agent, order api.UpgradeOrder, r *api.UpgradeReport,
) {
	s.target = s.previous
	if !order.Rollback {
		s.target = order.Files[0].Digest
		_ = agent.Download(ctx, order.Files[0], order.Servers) // the leader has no other source
		if agent.Server && agent.SaveSnapshot() != nil {
			return
		}
	}

	r.ID, r.Status = order.ID, state.UpgradeNodeVerified
	if s.target == r.Digest {
		r.Status = state.UpgradeNodeDone
	}
}

// upgradeCluster restarts its agents slowly when their installers ask for it.
type upgradeCluster struct {
	*Cluster
	installers map[*Node]*simulatedInstaller
	restarts   []*Node
	resumeAt   map[*Node]time.Time
}

// addInstallers gives each agent an installer from its next start on.
func addInstallers(cluster *Cluster) *upgradeCluster {
	c := &upgradeCluster{Cluster: cluster}
	c.installers, c.resumeAt = map[*Node]*simulatedInstaller{}, map[*Node]time.Time{}

	old := binaryFile("old").Digest
	for _, n := range c.Nodes {
		report := api.UpgradeReport{Digest: old, Arch: "amd64", DataFree: 1 << 30, InstallFree: 1 << 30}
		c.installers[n] = &simulatedInstaller{report: report, previous: old}
		n.installer = c.installers[n]
	}
	return c
}

func withUpgrades(t *testing.T, o Options, test func(t *testing.T, c *upgradeCluster)) {
	dir := t.TempDir()
	simtime.Test(t, func(t *testing.T) {
		o.Idle = true
		c := addInstallers(New(t, dir, o))
		defer c.Close()

		for _, n := range c.Nodes {
			n.Start()
		}
		c.WaitReady(30 * time.Second)
		time.Sleep(5 * time.Second)
		test(t, c)
	})
}

func (c *upgradeCluster) start() {
	c.t.Helper()
	via, file := c.Leader().Root(), binaryFile("new")
	if err := via.UploadUpgradeFile(c.t.Context(), file, strings.NewReader("new")); err != nil {
		c.t.Fatal(err)
	}

	req := &api.UpgradeRequest{Files: []state.UpgradeFile{file}}
	c.succeed(via.StartUpgrade(c.t.Context(), req, api.WriteOptions{}))
}

// runUntil restarts agents until the upgrade satisfies a condition, and returns it.
func (c *upgradeCluster) runUntil(done func(*state.Upgrade) bool) (u *state.Upgrade) {
	c.t.Helper()
	c.Eventually(15*time.Minute, func() (err error) {
		c.superviseAgents()
		if c.Leader() == nil {
			return errors.New("no leader")
		}
		if u, _, err = c.Leader().API.Upgrade(c.t.Context(), api.QueryOptions{}); err == nil && !done(u) {
			err = fmt.Errorf("the upgrade is %+v", u)
		}
		return err
	})
	return u
}

func (c *upgradeCluster) superviseAgents() {
	for _, n := range c.Nodes {
		if at, stopped := c.resumeAt[n]; stopped && time.Now().After(at) {
			delete(c.resumeAt, n)
			n.Start()
		}
		if !n.Running() {
			continue
		}
		if err, ended := n.Ended(); ended && errors.Is(err, upgrade.ErrRestart) {
			n.Stop()
			c.restarts, c.resumeAt[n] = append(c.restarts, n), time.Now().Add(slowRestart)
		}
	}

	if len(c.resumeAt) > 1 {
		c.t.Fatalf("%d agents restart at the same time", len(c.resumeAt))
	}
}

func hasStatus(status state.UpgradeStatus) func(*state.Upgrade) bool {
	return func(u *state.Upgrade) bool { return u.Status == status }
}

func (c *upgradeCluster) wantBinary(content string, nodes ...*Node) {
	c.t.Helper()
	for _, n := range nodes {
		if r, _ := c.installers[n].Sync(c.t.Context(), api.UpgradeOrder{}); r.Digest != binaryFile(content).Digest {
			c.t.Errorf("%s does not run the %s binary", n.Name, content)
		}
	}
}

// runSingletons runs a singleton on every node.
func (c *upgradeCluster) runSingletons() *holderLog {
	holders := watchHolders(c.t.(*testing.T), c.Cluster)
	job := singletonJob(len(c.Nodes), "1")
	job.Constraints = []state.Constraint{{Operand: "distinct_hosts", RTarget: "true"}}
	if err := c.Run(c.Leader(), job); err != nil {
		c.t.Fatal(err)
	}
	c.WaitRunning(c.Leader(), "db", len(c.Nodes), time.Minute)
	return holders
}

func TestUpgradeKeepsSingletonsRunning(t *testing.T) {
	for _, servers := range []int{1, 2, 3} {
		t.Run(fmt.Sprint(servers, " servers"), func(t *testing.T) {
			if servers > 1 {
				tier.Slow(t, "restarts every agent twice")
			}
			withUpgrades(t, Options{Servers: servers, Clients: 2}, func(t *testing.T, c *upgradeCluster) {
				holders, leader := c.runSingletons(), c.Leader()

				c.start()
				c.runUntil(hasStatus(state.UpgradeComplete))
				c.wantBinary("new", c.Nodes...)
				if got := slices.Index(c.restarts, leader); servers == 3 && got != 2 {
					t.Errorf("the leader restarted at position %d, want it after the followers", got)
				}
				if _, err := os.Stat(filepath.Join(leader.Dir, "before-upgrade.snap")); err != nil {
					t.Error(err)
				}
				for _, n := range c.Nodes {
					if !upgrade.FilesOf(n.Dir).Has(binaryFile("new").Digest) {
						t.Errorf("%s has not downloaded the binary", n.Name)
					}
				}

				c.succeed(c.Leader().API.RollBackUpgrade(t.Context(), api.WriteOptions{}))
				c.runUntil(hasStatus(state.UpgradeComplete))
				c.wantBinary("old", c.Nodes...)
				if first := c.restarts[len(c.Nodes)]; first.server {
					t.Errorf("the rollback began with the server %s", first.Name)
				}

				for _, h := range holders.all() {
					if !h.ended.IsZero() {
						t.Errorf("the singleton on %s was stopped", h.node.Name)
					}
				}
			})
		})
	}
}

func TestLeasesReturnToNormalAfterAnUpgrade(t *testing.T) {
	tier.Slow(t, "runs a cluster for several minutes of virtual time")
	withUpgrades(t, Options{Servers: 3, Clients: 1}, func(t *testing.T, c *upgradeCluster) {
		holders, worker := c.runSingletons(), c.Nodes[3]
		c.start()
		c.runUntil(hasStatus(state.UpgradeComplete))
		time.Sleep(3 * time.Second)

		worker.Crash()
		time.Sleep(state.LeaseFenceAfter + 2*time.Second)
		allocs, _ := c.Allocs(c.Leader(), "db")
		fenced := slices.ContainsFunc(allocs, func(a api.AllocListItem) bool { return a.ClientStatus == "lost" })
		stopped := slices.ContainsFunc(holders.all(), func(h holder) bool {
			return h.node == worker && !h.ended.IsZero()
		})
		if !fenced || !stopped {
			t.Errorf("fenced: %v, stopped: %v; want both", fenced, stopped)
		}
	})
}

func TestAnExtendedLeaseDelaysFencing(t *testing.T) {
	tier.Slow(t, "runs a cluster for several minutes of virtual time")
	withUpgrades(t, Options{Servers: 3, Clients: 1}, func(t *testing.T, c *upgradeCluster) {
		worker, holders := c.Nodes[3], watchHolders(t, c.Cluster) // which fails the test if two runs overlap
		job := singletonJob(1, "1")
		job.Affinities = []state.Affinity{
			{LTarget: "${node.unique.name}", Operand: "=", RTarget: worker.Name, Weight: 100},
		}
		c.succeed(nil, c.Run(c.Leader(), job))
		c.WaitRunning(c.Leader(), "db", 1, time.Minute)
		worker.Machine.SetClockRate(0.86)

		c.start()
		c.runUntil(func(*state.Upgrade) bool { return slices.Contains(c.restarts, worker) })
		delete(c.resumeAt, worker)
		leader := c.Leader()
		leader.Crash()
		time.Sleep(10 * time.Second)
		leader.Restart()

		u := c.runUntil(hasStatus(state.UpgradeFailed))
		if !strings.Contains(u.Reason, "n4: it has not returned") {
			t.Errorf("the reason is %q", u.Reason)
		}
		time.Sleep(time.Minute)
		if runs := holders.all(); len(runs) != 2 || runs[0].node != worker {
			t.Errorf("got %d runs, want the worker's and its replacement", len(runs))
		}
	})
}

func TestRestoreWaitsForAnExtendedLease(t *testing.T) {
	tier.Slow(t, "runs a cluster for several minutes of virtual time")
	withUpgrades(t, Options{Servers: 1, Clients: 1}, func(t *testing.T, c *upgradeCluster) {
		server, worker, holders := c.Nodes[0], c.Nodes[1], watchHolders(t, c.Cluster)
		backup, workerID := c.backup(server), worker.ID()
		c.submit(server, singletonOn(worker))
		holders.await(c.Cluster, 1, time.Minute)

		c.start()
		c.runUntil(func(*state.Upgrade) bool { return slices.Contains(c.restarts, worker) })
		c.restore(server, backup)
		c.submit(server, singletonOn(server))

		c.succeed(server.API.DeclareNodeLost(t.Context(), workerID, api.WriteOptions{}))
		time.Sleep(time.Minute)
		overview, err := server.API.Overview(t.Context())
		explains := func(p state.Problem) bool { return p.Subject.Name == "Singletons" && len(p.Suggestions) == 0 }
		if err != nil || !slices.ContainsFunc(overview.Warnings, explains) {
			t.Errorf("got %+v and the error %v, want a warning without suggestions", overview, err)
		}

		holders.await(c.Cluster, 2, 10*time.Minute) // the test fails if the two runs overlap
	})
}

func TestUpgradeSurvivesTheLeaderAndIncludesAWorkerThatReturns(t *testing.T) {
	tier.Slow(t, "runs a cluster for several minutes of virtual time")
	withUpgrades(t, Options{Servers: 3, Clients: 2}, func(t *testing.T, c *upgradeCluster) {
		leader, absent := c.Leader(), c.Nodes[4]
		absent.Die()
		c.start()
		c.runUntil(func(*state.Upgrade) bool { return len(c.restarts) == 1 })
		leader.Die()

		u := c.runUntil(func(u *state.Upgrade) bool { return u.Reason != "" })
		if len(c.restarts) != 1 || !strings.Contains(u.Reason, "waiting for server "+leader.Name) {
			t.Fatalf("%d restarts with a dead server: %q", len(c.restarts), u.Reason)
		}

		leader.Restart()
		c.runUntil(hasStatus(state.UpgradeComplete))
		c.wantBinary("new", c.Nodes[:4]...)
		c.succeed(c.Leader().API.FinalizeUpgrade(t.Context(), api.WriteOptions{}))

		// A watchdog must not restore a binary that is too old for the feature level.
		time.Sleep(2 * time.Second)
		if r, _ := c.installers[leader].Sync(t.Context(), api.UpgradeOrder{}); r.ID != "" {
			t.Error("a server keeps its previous binary while a worker is absent")
		}

		absent.Restart()
		c.runUntil(func(u *state.Upgrade) bool {
			return !slices.ContainsFunc(u.Nodes, func(n state.UpgradeNode) bool { return !n.Cleaned })
		})
		c.wantBinary("new", absent)
	})
}

func TestUpgradeStopsAtTheFirstFailure(t *testing.T) {
	withUpgrades(t, Options{Servers: 3}, func(t *testing.T, c *upgradeCluster) {
		for _, s := range c.installers {
			s.crashes = true
		}
		c.start()
		c.runUntil(hasStatus(state.UpgradeFailed))

		time.Sleep(time.Minute)
		c.superviseAgents()
		if len(c.restarts) != 1 {
			t.Errorf("%d agents restarted, want 1", len(c.restarts))
		}
		overview, err := c.Leader().API.Overview(t.Context())
		if err != nil || len(overview.Problems) != 1 || overview.Problems[0].Kind != state.ProblemUpgrade {
			t.Errorf("got %+v, %v; want a problem about the upgrade", overview, err)
		}
		if _, err := c.Leader().API.FinalizeUpgrade(t.Context(), api.WriteOptions{}); err == nil {
			t.Error("a failed upgrade was finalized")
		}
	})
}

func TestANodeWithoutExecRefusesUpgrades(t *testing.T) {
	containersOnly := func(i int, c *config.Config) { c.Drivers.DisableRawExec = i == 1 }
	withUpgrades(t, Options{Servers: 1, Clients: 1, Config: containersOnly}, func(t *testing.T, c *upgradeCluster) {
		c.start()
		u := c.runUntil(hasStatus(state.UpgradeComplete))

		c.wantBinary("old", c.Nodes[1])
		manual := func(n state.UpgradeNode) bool { return n.Name == "n2" && n.Status == state.UpgradeNodeManual }
		if !slices.ContainsFunc(u.Nodes, manual) {
			t.Errorf("got %+v, want n2 to need a manual upgrade", u.Nodes)
		}
	})
}
