package upgradeleader

import (
	"context"
	"errors"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/upgrade"
)

const (
	// Interval is the time between two calls of Controller.Pass.
	Interval = 500 * time.Millisecond
	// Agents that have nothing to do are polled at these intervals, during an upgrade and after it. They may have
	// returned to their previous binary.
	activeInterval, idleInterval = 3 * time.Second, 10 * time.Second

	requestTimeout = 2 * time.Second
	maxRequests    = 64
	// maxVerifying limits the workers that download files at the same time.
	maxVerifying = 16
	// unreachableAfter is how long an agent that is not known to be down may fail to respond.
	unreachableAfter = 15 * time.Second
	// leaseWait is how long a restart waits for extended leases. A node without one by then has lost its leases.
	leaseWait = state.LeaseKillAfter
)

// Config holds the dependencies of a Controller.
type Config struct {
	Term     uint64
	Snapshot func() *state.Snapshot
	Now      func() int64     // cluster time
	Servers  func() []Machine // the Raft configuration
	Peer     func(addr string) *api.Client
	Commit   func(ctx context.Context, cmd state.Command) error
	// VerifyLeader confirms that the term has not ended.
	VerifyLeader func(ctx context.Context) error
	Files        upgrade.Files
}

// Controller carries out the cluster's upgrade during one term. Plan and Prepare may be called concurrently with Pass.
type Controller struct {
	cfg      Config
	contacts map[string]contact // by node ID
	survey   atomic.Pointer[leaseSurvey]
}

// contact is the latest exchange with an agent.
type contact struct {
	at, failingSince time.Time
	leasesExtended   bool
	hasRecord        bool // it has not cleaned up after an upgrade
}

// New returns a controller.
func New(cfg Config) *Controller { return &Controller{cfg: cfg, contacts: map[string]contact{}} }

// Pass advances the upgrade by one step.
func (c *Controller) Pass(ctx context.Context) error {
	c.surveyLeases(ctx, c.cfg.Snapshot())

	snap := c.cfg.Snapshot()
	u := snap.Upgrade()
	unsettled := func(n state.UpgradeNode) bool { return !settled(u, n) || rejoined(snap, n) }
	if u == nil || !slices.ContainsFunc(u.Nodes, unsettled) {
		return nil
	}

	mayReturn := func(n state.UpgradeNode) bool { return snap.IsFormerMember(n.ID) && !snap.WasRemoved(n.ID) }
	if slices.ContainsFunc(u.Nodes, mayReturn) { // it would count as removed
		return nil
	}

	orders := c.orders(snap, machinesOf(snap, c.cfg.Servers()))
	if len(orders) > 0 {
		if err := c.cfg.VerifyLeader(ctx); err != nil {
			return err
		}
	}
	seen := c.send(ctx, orders, requestTimeout)
	c.record(seen)

	// The requests took time, and the quorum must be current.
	machines := machinesOf(snap, c.cfg.Servers())
	for id, m := range machines {
		if seen[id] == (observation{}) && m.Down {
			seen[id] = observation{unreachable: true}
		}
	}
	update, changed := decide(u, snap.Generation(), machines, seen, c.cfg.Now())
	if !changed {
		return nil
	}

	update.Term = c.cfg.Term
	if err := c.cfg.Commit(ctx, update); !errors.Is(err, state.ErrConflict) {
		return err
	}
	return nil // a user has changed the upgrade
}

// settled reports whether the leader has nothing more to do for a node.
func settled(u *state.Upgrade, n state.UpgradeNode) bool {
	if n.LeasesUntil != 0 {
		return false
	}
	final := n.Cleaned || n.Status == state.UpgradeNodeManual
	return n.Status == state.UpgradeNodeRemoved || u.Ended() && final
}

// rejoined reports whether a node that the upgrade lists as removed is back.
func rejoined(snap *state.Snapshot, n state.UpgradeNode) bool {
	if n.Status != state.UpgradeNodeRemoved {
		return false
	}
	node := snap.Node(n.ID)
	return node != nil && node.Status == state.NodeStatusReady
}

// orders returns what to send to the agents in this pass.
func (c *Controller) orders(snap *state.Snapshot, machines map[string]*Machine) map[*Machine]api.UpgradeOrder {
	u, ordered := snap.Upgrade(), inOrder(machines, snap.Upgrade().Rollback)
	base := api.UpgradeOrder{
		ID: u.ID, Origin: u.Origin, Generation: snap.Generation(), Index: u.ModifyIndex,
		Files: u.Files, Level: snap.Level(), ReadyTimeout: u.ReadyTimeout, Rollback: u.Rollback,
	}
	leasesExtended := c.leasesExtended(snap, ordered)
	keepFiles := filesNeeded(u)

	orders := map[*Machine]api.UpgradeOrder{}
	quota := map[state.UpgradeNodeStatus]int{
		state.UpgradeNodePending: maxVerifying, state.UpgradeNodeVerified: max(u.BatchSize, maxVerifying),
	}
	for _, m := range ordered {
		n := snap.UpgradeNode(m.ID)
		if n.ID == "" || m.Down || settled(u, n) && !rejoined(snap, n) {
			continue
		}

		isNext := u.Status != state.UpgradeFailed && !n.Unreachable && quota[n.Status] > 0
		if isNext {
			quota[n.Status]--
		}

		order := base
		order.EndLeaseExtension = !n.ExtendLeases
		order.Step = laterStep(u, n, leasesExtended || c.cfg.Now() > n.Since+int64(leaseWait))
		if isNext {
			order.Step, order.Servers = api.UpgradeStepVerify, downloadSources(ordered, m)
		}
		if order.Step == api.UpgradeStepClean && m.Server && keepFiles {
			order.Files = nil
		}

		if c.isDue(u, n, order) {
			orders[m] = order
		}
	}
	return orders
}

// laterStep returns the step of a node that has been verified, or "".
func laterStep(u *state.Upgrade, n state.UpgradeNode, leasesReady bool) api.UpgradeStep {
	switch {
	case n.Status == state.UpgradeNodeRestarting && mayRestart(u.Status) && leasesReady:
		return api.UpgradeStepRestart
	case n.Status == state.UpgradeNodeDone && u.Ended():
		return api.UpgradeStepClean
	}
	return ""
}

// filesNeeded reports whether the servers must keep the files. Nodes download them, and after a restore they show that
// a lease may be extended.
func filesNeeded(u *state.Upgrade) bool {
	return slices.ContainsFunc(u.Nodes, func(n state.UpgradeNode) bool {
		awaitsRestart := n.Status == state.UpgradeNodePending || n.Status == state.UpgradeNodeVerified
		return awaitsRestart || n.LeasesUntil != 0
	})
}

// isDue reports whether an order gives a node work, or the node should be polled.
func (c *Controller) isDue(u *state.Upgrade, n state.UpgradeNode, order api.UpgradeOrder) bool {
	last := c.contacts[n.ID]
	onlyKeepsFiles := order.Files == nil && !last.hasRecord
	hasWork := order.Step != "" && !n.Unreachable && !onlyKeepsFiles

	interval := idleInterval
	if u.Active() {
		interval = activeInterval
	}
	return hasWork || n.LeasesUntil != 0 || time.Since(last.at) >= interval
}

// leasesExtended reports whether the singletons that must survive the next restart hold extended leases.
func (c *Controller) leasesExtended(snap *state.Snapshot, machines []*Machine) bool {
	return !slices.ContainsFunc(machines, func(m *Machine) bool {
		return m.singletons && snap.UpgradeNode(m.ID).ExtendLeases && !c.contacts[m.ID].leasesExtended
	})
}

// downloadSources returns the addresses of the servers in random order, which spreads the load.
func downloadSources(machines []*Machine, receiver *Machine) (addrs []string) {
	for _, m := range machines {
		if m.Server && !m.Down && m != receiver {
			addrs = append(addrs, m.Addr)
		}
	}
	rand.Shuffle(len(addrs), func(i, j int) { addrs[i], addrs[j] = addrs[j], addrs[i] })
	return addrs
}

// send returns an observation for each order. It is the zero value if the agent did not respond.
func (c *Controller) send(ctx context.Context, orders map[*Machine]api.UpgradeOrder,
	timeout time.Duration) map[string]observation {
	var mu sync.Mutex
	seen := map[string]observation{}

	var g errgroup.Group
	g.SetLimit(maxRequests)
	for m, order := range orders {
		order.NodeID = m.ID
		g.Go(func() error {
			ctx, cancel := context.WithTimeout(ctx, timeout)
			defer cancel()
			report, _ := c.cfg.Peer(m.Addr).NodeUpgrade(ctx, &order) // nil after an error; see record

			mu.Lock()
			defer mu.Unlock()
			seen[m.ID] = observation{report: report}
			return nil
		})
	}
	_ = g.Wait() // always nil
	return seen
}

// record updates the contacts, and marks the agents that keep failing to respond as unreachable.
func (c *Controller) record(seen map[string]observation) {
	for id, o := range seen {
		next := contact{at: time.Now()}
		if o.report != nil {
			next.leasesExtended, next.hasRecord = o.report.LeasesExtended, o.report.ID != ""
		}
		if o == (observation{}) {
			if next.failingSince = c.contacts[id].failingSince; next.failingSince.IsZero() {
				next.failingSince = next.at
			}
			seen[id] = observation{unreachable: time.Since(next.failingSince) >= unreachableAfter}
		}
		c.contacts[id] = next
	}
}
