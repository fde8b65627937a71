package agent

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strconv"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/memberlist"

	"github.com/drover-io/drover/agent/config"
	"github.com/drover-io/drover/gossip"
	"github.com/drover-io/drover/state"
)

const (
	// eagerEvery is how often an agent that is alone tries retry_join at first: its servers are most likely starting
	// too.
	eagerEvery = time.Second
	// tellEvery is how often the log repeats that two machines have one ID.
	tellEvery = time.Minute
	// takenFor is how long the others may find this node's ID taken before the agent believes them.
	takenFor = 30 * time.Second
	// fullEvery is how often an agent looks whether the others should know that its disk is nearly full, or no longer.
	fullEvery = 2 * time.Second
	// eagerTries is how long it is eager; then retry_interval counts.
	eagerTries = 60
)

// members is gossip as the rest of the agent needs it: an address book and a hint about who died.
type members struct {
	a      *Agent
	log    hclog.Logger
	gossip *gossip.Gossip

	// node IDs that two machines claim, and "" for a missing key: when that was logged; touched by run alone
	told    map[string]time.Time
	refused time.Time // when the others first said that this node's ID is taken; touched by run alone
}

// openGossip starts gossiping with this agent's tags.
func (a *Agent) openGossip() error {
	cfg := gossip.DefaultConfig()
	cfg.Name = a.self.id.NodeID
	cfg.Logger = a.log
	cfg.Panics = a.panics
	cfg.Keys = a.gossipKeys(a.guard.keys())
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
		Bootstrapped: a.cfg.Server.Enabled && a.self.dir.hasLog(), // to be safe; corrected when the log has been opened
	}
	g, err := gossip.Open(cfg)
	if err != nil {
		return a.cfg.ExplainBind("serf", fmt.Errorf("open gossip: %w", err))
	}
	a.members = &members{a: a, log: a.log.Named("members"), gossip: g, told: map[string]time.Time{}}
	a.closers = append(a.closers, g.Close)
	a.addrs.gossip = g.Addr() // its port may have been 0
	a.self.tell = a.members.setCluster
	a.metrics.Counts("drover_members", a.members.count)
	return nil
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

// splitAddr is hostAndPort for display.
func splitAddr(addr string) (string, int) {
	host, port, err := hostAndPort(addr)
	if err != nil {
		return addr, 0
	}
	return host, port
}

// run joins the others and tells the leader's watchkeeper when gossip changes, until ctx ends.
func (m *members) run(ctx context.Context) error {
	retry, look := time.NewTimer(0), time.NewTicker(fullEvery)
	defer retry.Stop()
	defer look.Stop()
	for tries := 1; ; {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-m.gossip.Changed():
			m.hint()
		case <-look.C:
			m.tellFull()
		case <-retry.C:
			joined, err := m.join(ctx)
			if err != nil {
				return err
			}
			if limit := m.a.cfg.Server.RetryMax; !joined && limit > 0 && tries >= limit {
				return fmt.Errorf("no agent of retry_join (%v) answered in %d attempts", m.a.Config().Server.RetryJoin,
					tries)
			}
			wait := eagerEvery
			tries++
			if joined {
				tries = 1
			} else if tries > eagerTries {
				wait = max(wait, m.a.Config().Server.RetryInterval)
			}
			retry.Reset(wait)
		}
	}
}

// hint wakes the leader's look at the nodes: somebody may have died.
func (m *members) hint() {
	for _, c := range m.gossip.Conflicts() {
		if time.Since(m.told[c.Name]) < tellEvery {
			continue
		}
		m.told[c.Name] = time.Now()
		m.log.Error("two agents have the same node ID: either one has changed its address a moment ago, or two run "+
			"with copies of one data directory; then give one its own",
			"node_id", c.Name, "address", c.Addr, "other_address", c.New)
	}
	if m.a.server != nil {
		m.a.server.SuspectNodes()
	}
}

// join tries retry_join while this agent is alone; joined is true when it is not. Being refused by name ends the agent:
// waiting would not help.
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
		return false, fmt.Errorf("the agents of retry_join reject this one: %w", err)
	case errors.Is(err, gossip.ErrNameTaken):
		m.log.Warn("this node's ID is in use, by another agent or by this one at its old address: retrying", "error",
			err)
	case errors.Is(err, gossip.ErrNoKey) && time.Since(m.told[""]) >= tellEvery:
		m.told[""] = time.Now()
		m.log.Error("this node does not belong to its cluster any more: that was secured while this agent was away; "+
			"join it by an invitation: `drover join`, with the same --data-dir; what runs here runs on", "error", err)
	case err != nil:
		m.log.Debug("no agent of retry_join answers yet", "error", err)
	}
	return false, nil
}

// stillTaken reports whether this agent has been refused for longer than it takes the others to find that its old
// address is dead: an agent that is started again at another address is at two places until then.
func (m *members) stillTaken() bool {
	if m.refused.IsZero() {
		m.refused = time.Now()
	}
	return time.Since(m.refused) > takenFor
}

// joinAddrs completes retry_join with the default port. Validate has checked it.
func (m *members) joinAddrs() []string {
	addrs, err := m.a.complete(m.a.retryJoin())
	if err != nil {
		m.log.Error("retry_join has an address that cannot be reached", "error", err)
	}
	return addrs
}

// complete gives addresses of gossip this agent's own port where they have none.
func (a *Agent) complete(addrs []string) ([]string, error) {
	_, port := splitAddr(a.addrs.gossip)
	var full []string
	var errs []error
	for _, addr := range addrs {
		if whole, err := config.JoinAddr(addr, port); err != nil {
			errs = append(errs, fmt.Errorf("%q: %w", addr, err))
		} else {
			full = append(full, whole)
		}
	}
	return full, errors.Join(errs...)
}

func (m *members) all() []gossip.Member { return m.gossip.Members() }

// AliveServers are the live servers, this one included when it is one.
func (m *members) AliveServers() []gossip.Member {
	var out []gossip.Member
	for _, x := range m.gossip.Members() {
		if x.Status == gossip.Alive && x.Tags.Server {
			out = append(out, x)
		}
	}
	return out
}

func (m *members) Alive(id string) bool {
	x, ok := m.gossip.Member(id)
	return ok && x.Status == gossip.Alive
}

// Dead are the node IDs that gossip calls dead.
func (m *members) Dead() map[string]bool {
	out := map[string]bool{}
	for _, x := range m.gossip.Members() {
		if x.Status == gossip.Dead {
			out[x.Tags.ID] = true
		}
	}
	return out
}

// PeerAddr is a member's present peer address.
func (m *members) PeerAddr(id string) (addr string, known bool) { return m.gossip.PeerAddr(id) }

func (m *members) NameOf(id string) string {
	x, _ := m.gossip.Member(id)
	return x.Tags.Name
}

// Ping asks a node by gossip's packets.
func (m *members) Ping(id string) bool { return m.gossip.Ping(id) }

// SetBootstrapped tells the others whether this server has a log.
func (m *members) SetBootstrapped(has bool) error {
	t := m.gossip.Tags()
	if t.Bootstrapped == has {
		return nil
	}
	t.Bootstrapped = has
	return m.gossip.UpdateTags(t)
}

// SetHistory tells the others which history of the cluster this server's state is of.
func (m *members) SetHistory(epoch string, generation uint64) error {
	t := m.gossip.Tags()
	if t.Epoch == epoch && t.Generation == generation {
		return nil
	}
	t.Epoch, t.Generation = epoch, generation
	return m.gossip.UpdateTags(t)
}

// tellFull tells the others whether this agent's disk is nearly full: a server with room leads then, and people see
// which machine it is.
func (m *members) tellFull() {
	t, full := m.gossip.Tags(), ""
	if m.a.self.Writable() != nil {
		full = m.a.cfg.DataDir
	}
	if t.Full == full || t.Full != "" && full != "" {
		return
	}
	t.Full = full
	err := m.gossip.UpdateTags(t)
	if errors.Is(err, gossip.ErrTagsTooLong) {
		t.Full = "its data directory"
		err = m.gossip.UpdateTags(t)
	}
	if err != nil {
		m.log.Warn("cannot tell the others how full this node's disk is", "error", err)
	}
}

// setCluster tells the others which cluster this agent belongs to.
func (m *members) setCluster(id string) error {
	t := m.gossip.Tags()
	t.ClusterID = id
	return m.gossip.UpdateTags(t)
}

// count is how many members there are of each status.
func (m *members) count() map[string]int {
	counts := map[string]int{string(gossip.Alive): 0, string(gossip.Dead): 0, string(gossip.Left): 0}
	for _, x := range m.gossip.Members() {
		counts[string(x.Status)]++
	}
	return counts
}
