package agent

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/memberlist"

	"github.com/drover-io/drover/config"
	"github.com/drover-io/drover/gossip"
	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/state"
)

const (
	// fastRetryInterval is the initial retry_join interval. It is short because the servers are probably starting too.
	fastRetryInterval = time.Second
	// logRepeatInterval is how often a persistent gossip error is logged again.
	logRepeatInterval = time.Minute
	// idConflictTimeout is how long other agents may report this node's ID as taken before the agent gives up.
	idConflictTimeout = 30 * time.Second
	// diskCheckInterval is how often an agent updates the gossip tag that marks its disk as nearly full.
	diskCheckInterval = 2 * time.Second
	// fastRetries is the number of attempts at fastRetryInterval before retry_interval applies.
	fastRetries = 60
)

// members wraps gossip for the rest of the agent, which uses it to find addresses and as a hint about failed nodes.
type members struct {
	a      *Agent
	log    hclog.Logger
	gossip *gossip.Gossip // the pool of the site
	public *gossip.Gossip // the pool of the public nodes; nil unless this is one
	view   atomic.Pointer[siteView]

	changingTags chan struct{} // semaphore held by changeTags

	// logged records when a conflict was last logged for each node ID, and a missing key under "". It is owned by run.
	logged        map[string]time.Time
	conflictSince time.Time // when this node's ID was first reported as taken; owned by run
}

// openGossip starts gossiping with this agent's tags.
func (a *Agent) openGossip() error {
	cfg := gossip.DefaultConfig()
	cfg.Name = a.self.id.NodeID
	cfg.Logger = a.log
	cfg.Panics = a.panics
	cfg.Keys = a.gossipKeys(a.peerTLS.keys())
	var err error
	bind := a.cfg.BindAddrs().Serf
	if cfg.BindAddr, cfg.BindPort, err = hostAndPort(bind); err != nil {
		return err
	}
	if cfg.AdvertiseAddr, cfg.AdvertisePort, err = hostAndPort(a.addrs.gossip); err != nil {
		return err
	}
	cfg.Listen = func() (memberlist.Transport, error) { return a.network.GossipTransport(bind) }
	cfg.Tags = gossip.Tags{
		Name: a.cfg.Name, Datacenter: a.cfg.Datacenter, Region: a.cfg.Region, ClusterID: a.self.id.ClusterID,
		Server: a.cfg.Server.Enabled, Client: a.cfg.Client.Enabled, Version: a.opts.Version,
		PeerAddr: a.addrs.peer, HTTPAddr: a.addrs.http, Level: state.MaxLevel, Expect: a.cfg.Server.BootstrapExpect,
		Bootstrapped: a.cfg.Server.Enabled && a.self.dir.hasLog(), // conservative; corrected once the log is open
	}
	if a.cfg.Server.Enabled {
		cfg.Tags.ACME = a.cfg.ACMEDigest()
	}
	cfg.Tags.Site, cfg.Tags.PublicAddress = a.cfg.Site, a.cfg.PublicAddress
	if a.addrs.local != a.addrs.peer {
		cfg.Tags.LocalAddr = a.addrs.local
	}

	var g, public *gossip.Gossip
	if a.cfg.Location().Public() {
		g, public, err = gossip.OpenPublic(cfg)
	} else {
		g, err = gossip.Open(cfg)
	}
	if err != nil {
		return a.cfg.ExplainBind("serf", fmt.Errorf("open gossip: %w", err))
	}
	a.members = &members{a: a, log: a.log.Named("members"), gossip: g, public: public, logged: map[string]time.Time{}}
	a.members.changingTags = make(chan struct{}, 1)
	a.closers = append(a.closers, func() error { return a.members.eachPool((*gossip.Gossip).Close) })
	a.addrs.gossip = g.Addr() // the configured port may have been 0
	a.self.advertiseCluster = a.members.setCluster
	a.metrics.Counts("drover_members", a.members.count)
	return nil
}

// sitePoolIP returns the address at which a node gossips with this one within their site, or "" if it does not.
func (a *Agent) sitePoolIP(nodeID string) string {
	m, found := a.members.gossip.Member(nodeID)
	if !found || m.Status != gossip.Alive {
		return ""
	}

	ip, _, _ := net.SplitHostPort(m.Addr) // "" on an error
	return ip
}

func hostAndPort(addr string) (string, int, error) {
	host, port, err := net.SplitHostPort(addr)
	if err != nil {
		return "", 0, fmt.Errorf("parse address %q: %w", addr, err)
	}
	n, err := strconv.Atoi(port)
	if err != nil {
		return "", 0, fmt.Errorf("parse address %q: port: %w", addr, err)
	}
	return host, n, nil
}

// splitAddr is like hostAndPort, but returns an invalid address unchanged.
func splitAddr(addr string) (string, int) {
	host, port, err := hostAndPort(addr)
	if err != nil {
		return addr, 0
	}
	return host, port
}

// run joins the cluster and notifies the leader's failure detector of gossip changes, until ctx is canceled.
func (m *members) run(ctx context.Context) error {
	retry, diskCheck := time.NewTimer(0), time.NewTimer(diskCheckInterval)
	defer retry.Stop()
	defer diskCheck.Stop()
	for tries := 1; ; {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-m.gossip.Changed():
			m.handleChange()
		case <-diskCheck.C:
			diskCheck.Reset(pause.Align(diskCheckInterval))
			m.advertiseDiskFull()
			m.advertiseACME()
			m.advertiseLeadership()
			m.updateSiteView()
		case <-retry.C:
			joined, err := m.join(ctx)
			if err != nil {
				return err
			}
			if limit := m.a.cfg.Server.RetryMax; !joined && limit > 0 && tries >= limit {
				return fmt.Errorf("no agent in retry_join (%v) responded after %d attempts",
					m.a.Config().Server.RetryJoin,
					tries)
			}
			wait := fastRetryInterval
			tries++
			if joined {
				tries, wait = 1, pause.Align(wait)
			} else if tries > fastRetries {
				wait = max(wait, m.a.Config().Server.RetryInterval)
			}
			retry.Reset(wait)
		}
	}
}

// handleChange logs node ID conflicts and triggers the failure detector, because a node may have died.
func (m *members) handleChange() {
	m.updateSiteView()
	for _, c := range m.gossip.Conflicts() {
		if time.Since(m.logged[c.Name]) < logRepeatInterval {
			continue
		}
		m.logged[c.Name] = time.Now()
		m.log.Error("two agents have the same node ID: either one just changed its address, or both use copies of "+
			"one data directory and one needs a new directory",
			"node_id", c.Name, "address", c.Addr, "other_address", c.New)
	}
	if m.a.server != nil {
		m.a.server.SuspectNodes()
	}
}

// join tries retry_join if no other member is alive. joined is true if there was no need to. It returns an error only
// for a permanent rejection, which stops the agent.
func (m *members) join(ctx context.Context) (joined bool, err error) {
	others := 0
	for _, x := range m.gossip.Members() {
		if x.Status == gossip.Alive && x.Tags.ID != m.a.self.id.NodeID {
			others++
		}
	}
	if others > 0 || len(m.a.retryJoin()) == 0 {
		return true, nil
	}
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	_, err = m.gossip.Join(ctx, m.joinAddrs())
	switch {
	case errors.Is(err, gossip.ErrOtherCluster), errors.Is(err, gossip.ErrNameTaken) && m.stillTaken():
		return false, fmt.Errorf("the agents in retry_join rejected this agent: %w", err)
	case errors.Is(err, gossip.ErrNameTaken):
		m.log.Warn("this node's ID is in use by another agent, or by this agent at its old address; retrying", "error",
			err)
	case errors.Is(err, gossip.ErrNoKey) && time.Since(m.logged[""]) >= logRepeatInterval:
		m.logged[""] = time.Now()
		m.log.Error("this node is no longer a member: the cluster was secured while it was offline; rejoin with an "+
			"invitation (`drover join` with the same --data-dir); its tasks keep running", "error", err)
	case err != nil:
		m.log.Debug("no agent in retry_join has responded yet", "error", err)
	}
	return false, nil
}

// stillTaken reports whether the ID conflict has lasted longer than gossip needs to detect a dead address. Until then,
// an agent that restarted at a new address conflicts with itself.
func (m *members) stillTaken() bool {
	if m.conflictSince.IsZero() {
		m.conflictSince = time.Now()
	}
	return time.Since(m.conflictSince) > idConflictTimeout
}

// joinAddrs returns the retry_join addresses with the default port added. Validate has checked them.
func (m *members) joinAddrs() []string {
	addrs, err := m.a.withGossipPort(m.a.retryJoin())
	if err != nil {
		m.log.Error("retry_join contains an invalid address", "error", err)
	}
	return addrs
}

// withGossipPort adds this agent's gossip port to the addresses that have no port.
func (a *Agent) withGossipPort(addrs []string) ([]string, error) {
	_, port := splitAddr(a.addrs.gossip)
	var result []string
	var errs []error
	for _, addr := range addrs {
		if full, err := config.JoinAddr(addr, port); err != nil {
			errs = append(errs, fmt.Errorf("%q: %w", addr, err))
		} else {
			result = append(result, full)
		}
	}
	return result, errors.Join(errs...)
}

// AliveServers returns the live servers, including this agent if it is one.
func (m *members) AliveServers() []gossip.Member {
	var out []gossip.Member
	for _, x := range m.all() {
		if x.Status == gossip.Alive && x.Tags.Server {
			out = append(out, x)
		}
	}
	return out
}

func (m *members) Alive(id string) bool {
	x, ok := m.member(id)
	return ok && x.Status == gossip.Alive
}

// Dead returns the IDs of the nodes that gossip considers dead.
func (m *members) Dead() map[string]bool {
	out := map[string]bool{}
	for _, x := range m.all() {
		if x.Status == gossip.Dead && m.sharesPool(x) {
			out[x.Tags.ID] = true
		}
	}
	for _, id := range m.a.sites.registry.Suspects() {
		out[id] = true
	}
	return out
}

// PeerAddr returns a member's current peer address.
func (m *members) PeerAddr(id string) (addr string, known bool) {
	x, _ := m.member(id)
	return x.PeerAddr, x.PeerAddr != ""
}

func (m *members) NameOf(id string) string {
	x, _ := m.member(id)
	return x.Tags.Name
}

// Ping reports whether a node responds to a gossip ping.
func (m *members) Ping(id string) bool { return m.poolOf(id).Ping(id) }

// changeTags advertises a change of this agent's tags, without undoing a concurrent one.
func (m *members) changeTags(change func(*gossip.Tags)) error {
	m.changingTags <- struct{}{}
	defer func() { <-m.changingTags }()

	old := m.gossip.Tags()
	next := old
	change(&next)
	if next == old {
		return nil
	}
	return m.eachPool(func(g *gossip.Gossip) error { return g.UpdateTags(next) })
}

// SetBootstrapped advertises whether this server has a Raft log.
func (m *members) SetBootstrapped(has bool) error {
	return m.changeTags(func(t *gossip.Tags) { t.Bootstrapped = has })
}

// SetHistory advertises the epoch and restore generation of this server's state.
func (m *members) SetHistory(epoch string, generation uint64) error {
	return m.changeTags(func(t *gossip.Tags) { t.Epoch, t.Generation = epoch, generation })
}

// advertiseDiskFull advertises whether this agent's disk is nearly full, so that a server with free space can take over
// leadership and operators can see which node is affected.
func (m *members) advertiseDiskFull() {
	t, full := m.gossip.Tags(), ""
	if m.a.self.Writable() != nil {
		full = m.a.cfg.DataDir
	}
	if t.Full == full || t.Full != "" && full != "" {
		return
	}
	err := m.changeTags(func(t *gossip.Tags) { t.Full = full })
	if errors.Is(err, gossip.ErrTagsTooLong) {
		err = m.changeTags(func(t *gossip.Tags) { t.Full = "its data directory" })
	}
	if err != nil {
		m.log.Warn("cannot advertise this node's disk status", "error", err)
	}
}

// advertiseACME advertises a digest of this server's ACME settings, so that servers with different ones are reported.
func (m *members) advertiseACME() {
	t, digest := m.gossip.Tags(), m.a.Config().ACMEDigest()
	if !t.Server || t.ACME == digest {
		return
	}
	if err := m.changeTags(func(t *gossip.Tags) { t.ACME = digest }); err != nil {
		m.log.Warn("cannot advertise this server's ACME settings", "error", err)
	}
}

// advertiseLeadership lets a server that only gossip reaches tell that the cluster continues without it.
func (m *members) advertiseLeadership() {
	leads := m.a.IsLeader()
	err := m.changeTags(func(t *gossip.Tags) { t.Leads = leads })
	if err != nil { // no condition: such a server then acts as in a partition
		m.log.Debug("cannot advertise this server's leadership", "error", err)
	}
}

// setCluster advertises the ID of this agent's cluster.
func (m *members) setCluster(id string) error {
	return m.changeTags(func(t *gossip.Tags) { t.ClusterID = id })
}

// count returns the number of members by status.
func (m *members) count() map[string]int {
	counts := map[string]int{string(gossip.Alive): 0, string(gossip.Dead): 0, string(gossip.Left): 0}
	for _, x := range m.all() {
		counts[string(x.Status)]++
	}
	return counts
}

func hostOf(addr string) string {
	host, _, _ := net.SplitHostPort(addr)
	return host
}
