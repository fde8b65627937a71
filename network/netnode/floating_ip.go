package netnode

import (
	"context"
	"fmt"
	"net/netip"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/api/peers"
	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/network"
)

const (
	// floatingIPInterval is how often the node checks whether it should hold the floating IP.
	floatingIPInterval = 250 * time.Millisecond
	// isolationChecks is the number of consecutive checks without any response after which the holder considers itself
	// partitioned. With probeTimeout this takes 1.3 s. The leader takes at least 1.5 s to reassign the address.
	isolationChecks = 2
	// probeTimeout is how long the holder waits for other nodes to respond.
	probeTimeout = 400 * time.Millisecond
	// maxProbedWorkers limits how many workers the holder probes.
	maxProbedWorkers = 32
	// announcements is how many times a new holder announces the address to its neighbors. The first announcement may
	// be lost if a link has just come up.
	announcements = 5
)

// FloatingIPConfig configures a FloatingIP.
type FloatingIPConfig struct {
	Addr    netip.Addr // invalid if there is no floating IP
	NodeID  string
	HostIP  string // the node's own address
	Table   *Table
	Pods    *Pods
	Site    func() string       // returns the node's site
	Members func() []api.Member // returns the gossip members; may be nil
	Peers   *peers.Peers
	Changed func() // called when the node's attributes may have changed
	Logger  hclog.Logger
}

// FloatingIP is a node's side of the floating IP. The zero value is ready to use.
type FloatingIP struct {
	problem atomic.Value // a string
}

// Run holds the floating IP while it is assigned to this node, until ctx is canceled. The address stays
// configured after that, because the node keeps serving ingress traffic without its agent.
func (f *FloatingIP) Run(ctx context.Context, cfg FloatingIPConfig) error {
	addr := cfg.Addr
	if !addr.IsValid() {
		return nil
	}
	h := &floatingIPHolder{cfg: cfg, holds: network.Holds(addr)}
	for pause.For(ctx, floatingIPInterval) == nil {
		problem := ""
		if err := h.reconcile(ctx); err != nil {
			problem = fmt.Sprintf("cannot configure the floating IP %s: %v", addr, err)
		}
		if problem == f.Problem() {
			continue
		}
		if problem != "" {
			cfg.Logger.Error(problem)
		}
		f.problem.Store(problem)
		cfg.Changed()
	}
	return ctx.Err()
}

// Problem returns why the floating IP cannot be added or removed, or "".
func (f *FloatingIP) Problem() string {
	problem, _ := f.problem.Load().(string)
	return problem
}

// floatingIPHolder tracks whether this node holds the floating IP.
type floatingIPHolder struct {
	cfg   FloatingIPConfig
	holds bool
	// releasedAt is when the address was last released. A table from before that time may be stale.
	releasedAt           time.Time
	isolatedChecks       int // consecutive checks without any response
	pendingAnnouncements int // announcements still to send
}

// reconcile acquires, releases or maintains the address.
func (h *floatingIPHolder) reconcile(ctx context.Context) error {
	lastSync := h.cfg.Table.Heard() // read before the table, so that the table is at least this new
	assigned := h.isAssigned()
	h.isolatedChecks++
	if !h.holds || !assigned || !h.isIsolated(ctx) {
		h.isolatedChecks = 0
	}
	switch {
	case h.holds && (!assigned || h.isolatedChecks >= isolationChecks):
		if err := network.GiveUp(h.cfg.Addr); err != nil {
			return err
		}
		h.cfg.Logger.Info("released the floating IP", "address", h.cfg.Addr, "cut_off", assigned)
		h.holds, h.releasedAt = false, time.Now()
		h.cfg.Changed()
	case !h.holds && assigned && lastSync.After(h.releasedAt):
		if err := network.Hold(h.cfg.Addr, h.cfg.Pods.HostIP()); err != nil {
			return err
		}
		h.cfg.Logger.Info("acquired the floating IP", "address", h.cfg.Addr)
		h.holds, h.pendingAnnouncements = true, announcements
		h.cfg.Changed()
	case h.holds:
		return h.maintain()
	}
	return nil
}

// maintain restores the address if another program has removed it, and sends any pending announcement.
func (h *floatingIPHolder) maintain() error {
	if network.Holds(h.cfg.Addr) {
		if h.pendingAnnouncements == 0 {
			return nil
		}
		h.pendingAnnouncements--
		return network.Hold(h.cfg.Addr, h.cfg.Pods.HostIP())
	}
	if err := network.Hold(h.cfg.Addr, h.cfg.Pods.HostIP()); err != nil {
		return err
	}
	h.cfg.Logger.Warn("restored the floating IP, which another program had removed", "address", h.cfg.Addr)
	h.pendingAnnouncements = announcements
	h.cfg.Changed()
	return nil
}

// isAssigned reports whether the current table assigns the address to this node. A table from before the node's own
// address changed is too old to acquire it by: announcing it would take the clients from the node's successor.
func (h *floatingIPHolder) isAssigned() bool {
	self := FindNode(h.cfg.Table.Now(), h.cfg.NodeID)
	if self == nil || self.Holds != h.cfg.Addr {
		return false
	}
	return h.holds || self.HostIP.String() == h.cfg.HostIP
}

// isIsolated reports whether no other server, and at most half of the site's workers, can be reached. If only the
// servers are down, or there is no other server or no other member in the site, the address cannot be reassigned and
// the node is not isolated.
func (h *floatingIPHolder) isIsolated(ctx context.Context) bool {
	var servers, workers []string
	site, alone := h.cfg.Site(), true
	for _, m := range h.members() {
		switch {
		case m.ID == h.cfg.NodeID:
			continue
		case m.Server:
			servers = append(servers, m.PeerAddr)
		case m.Site == site && len(workers) < maxProbedWorkers:
			workers = append(workers, m.PeerAddr)
		}
		alone = alone && m.Site != site
	}
	if len(servers) == 0 || alone {
		return false
	}
	if ip, err := netip.ParseAddr(h.cfg.HostIP); err == nil && !network.Holds(ip) {
		return true // it may reach the others from a new address, but they cannot reach it
	}

	var reachableWorkers int
	var probes sync.WaitGroup
	probes.Go(func() { reachableWorkers = h.countReachable(ctx, workers) })
	reachableServers := h.countReachable(ctx, servers)
	probes.Wait()
	return reachableServers == 0 && (2*reachableWorkers <= len(workers) || h.hasSuccessor(ctx, workers))
}

// hasSuccessor reports whether one of the workers holds the floating IP too. Only this node has then lost the site's
// uplink.
func (h *floatingIPHolder) hasSuccessor(ctx context.Context, workers []string) bool {
	if h.cfg.Table.Now().Self == 0 {
		return false
	}

	holds := func(ctx context.Context, addr string) bool {
		pong, err := h.cfg.Peers.To(addr).Ping(ctx)
		return err == nil && pong.FloatingIP == h.cfg.Addr.String()
	}
	return countProbes(ctx, workers, holds) > 0
}

func (h *floatingIPHolder) members() []api.Member {
	if h.cfg.Members == nil {
		return nil
	}
	return h.cfg.Members()
}

// countReachable returns how many of the addresses respond to a connection attempt.
func (h *floatingIPHolder) countReachable(ctx context.Context, addrs []string) int {
	reachable := func(ctx context.Context, addr string) bool { return !h.cfg.Table.unreachable(ctx, addr) }
	return countProbes(ctx, addrs, reachable)
}

// countProbes probes the addresses concurrently, and returns how many probes succeed.
func countProbes(ctx context.Context, addrs []string, probe func(context.Context, string) bool) int {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	var live atomic.Int32
	var probes sync.WaitGroup
	for _, addr := range addrs {
		probes.Go(func() {
			if probe(ctx, addr) {
				live.Add(1)
			}
		})
	}
	probes.Wait()
	return int(live.Load())
}
