package agent

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"net"
	"slices"
	"strconv"
	"sync"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/gossip"
	"github.com/drover-io/drover/internal/pause"
)

// An agent knows members from up to three sources: the pool of its site, the pool of the public nodes, and the requests
// of package sitemembers. The first source that lists a member as alive describes it.

// siteView is derived from the pool of the site by members.run, periodically and after each change.
type siteView struct {
	localAddrs map[string]string // of the public members, by peer address
	failed     []gossip.Member
}

func (m *members) siteView() siteView {
	if m == nil { // gossip is not open yet
		return siteView{}
	}
	return *cmp.Or(m.view.Load(), &siteView{})
}

func (m *members) updateSiteView() {
	if m.a.sites.known.Load() == nil && !m.a.cfg.Server.Enabled {
		return
	}

	v, claims := siteView{localAddrs: map[string]string{}}, map[string]int{}
	for _, x := range m.gossip.Members() {
		if x.Status == gossip.Dead {
			v.failed = append(v.failed, x)
		}
		if x.Status != gossip.Alive {
			continue
		}

		claims[x.PeerAddr]++
		if x.PublicAddress != "" && x.LocalAddr != "" {
			v.localAddrs[x.PeerAddr] = x.LocalAddr
		}
	}

	// A member must not redirect the connections to another.
	maps.DeleteFunc(v.localAddrs, func(peer, _ string) bool { return claims[peer] > 1 })
	m.view.Store(&v)
}

// eachPool calls f for the agent's pools concurrently.
func (m *members) eachPool(f func(*gossip.Gossip) error) error {
	var publicErr error
	var public sync.WaitGroup
	if m.public != nil {
		public.Go(func() { publicErr = f(m.public) })
	}

	err := f(m.gossip)
	public.Wait()
	return errors.Join(err, publicErr)
}

func (m *members) leave() error {
	return m.eachPool(func(g *gossip.Gossip) error { return g.Leave(gossipLeaveTimeout) })
}

// forget removes a member that is not alive, and reports whether it is no longer listed.
func (m *members) forget(id string) bool {
	if m.Alive(id) {
		return false
	}

	m.a.sites.registry.Forget(id)
	if m.public != nil {
		m.public.Forget(id)
	}
	return m.gossip.Forget(id)
}

// sharesPool reports whether a member is expected in one of this agent's pools.
func (m *members) sharesPool(x gossip.Member) bool {
	bothPublic := m.public != nil && x.PublicAddress != ""
	return x.Site == m.a.cfg.Site || bothPublic
}

// poolOf returns the pool through which to contact a member.
func (m *members) poolOf(id string) *gossip.Gossip {
	if x, _ := m.member(id); m.public != nil && x.Site != m.a.cfg.Site {
		return m.public
	}
	return m.gossip
}

// gossiping returns the members of this agent's pools, sorted by ID.
func (m *members) gossiping() []gossip.Member {
	if m.public == nil {
		return m.gossip.Members()
	}

	inSite := func(x gossip.Member) bool { return x.Site == m.a.cfg.Site }
	return mergeMembers(m.gossip.Members(), slices.DeleteFunc(m.public.Members(), inSite))
}

// all returns the members of all sources, sorted by ID.
func (m *members) all() []gossip.Member {
	if m.a.cfg.Server.Enabled {
		return mergeMembers(m.gossiping(), m.outsidePools(m.a.sites.registry.Members()...))
	}
	return mergeMembers(m.gossiping(), m.outsidePools(m.a.sites.poller.Servers()...))
}

// member returns one element of all.
func (m *members) member(id string) (gossip.Member, bool) {
	var found []gossip.Member
	if x, ok := m.gossip.Member(id); ok {
		if x.Status == gossip.Alive {
			return x, true
		}
		found = append(found, x)
	}
	if m.public != nil {
		if x, ok := m.public.Member(id); ok && x.Site != m.a.cfg.Site {
			found = append(found, x)
		}
	}

	var others []api.Member
	if !m.a.cfg.Server.Enabled {
		others = slices.DeleteFunc(m.a.sites.poller.Servers(), func(x api.Member) bool { return x.ID != id })
	} else if x, ok := m.a.sites.registry.Member(id); ok {
		others = append(others, x)
	}

	if found = mergeMembers(nil, append(found, m.outsidePools(others...)...)); len(found) == 0 {
		return gossip.Member{}, false
	}
	return found[0], true
}

// outsidePools converts those members that gossip cannot show. Servers learn of each other only by gossip.
func (m *members) outsidePools(all ...api.Member) (out []gossip.Member) {
	for _, x := range all {
		member := gossip.Member{
			Addr: net.JoinHostPort(x.Addr, strconv.Itoa(x.Port)), Status: gossip.Dead,
			Tags: gossip.Tags{
				ID: x.ID, Name: x.Name, Datacenter: x.Datacenter, Region: x.Region, ClusterID: x.ClusterID,
				Server: x.Server, Client: !x.Server, Leads: x.Leader, Version: x.Version, Level: x.Level,
				PeerAddr: x.PeerAddr, HTTPAddr: x.HTTPAddr, Full: x.Full, Site: x.Site, PublicAddress: x.PublicAddress,
			},
		}
		if x.Status == api.MemberAlive {
			member.Status = gossip.Alive
		}

		if !m.sharesPool(member) && x.Server != m.a.cfg.Server.Enabled {
			out = append(out, member)
		}
	}
	return out
}

// mergeMembers adds members to a sorted list. Of two entries with one ID, it keeps the first that is alive, or else the
// last, because a member that has moved to another site stays listed in its former pool.
func mergeMembers(sorted, more []gossip.Member) (out []gossip.Member) {
	if len(more) == 0 {
		return sorted
	}

	all := append(sorted, more...)
	slices.SortStableFunc(all, func(a, b gossip.Member) int { return cmp.Compare(a.ID, b.ID) })
	for _, x := range all {
		switch last := len(out) - 1; {
		case last < 0 || out[last].ID != x.ID:
			out = append(out, x)
		case out[last].Status != gossip.Alive:
			out[last] = x
		}
	}
	return out
}

// joinSeeds contacts the seeds that are missing from a pool, until ctx is canceled. watchGossip reports failures.
func (m *members) joinSeeds(ctx context.Context, pool *gossip.Gossip, seeds func() []string) error {
	for pause.Aligned(ctx, siteInterval) == nil {
		if missing := missingSeeds(pool, seeds()); len(missing) > 0 {
			limited, cancel := context.WithTimeout(ctx, contactTimeout)
			if _, err := pool.Join(limited, missing); err != nil {
				m.log.Debug("cannot join members that the servers list", "error", err)
			}
			cancel()
		}
	}
	return ctx.Err()
}

func missingSeeds(pool *gossip.Gossip, seeds []string) []string {
	missing := slices.Clone(seeds)
	for _, x := range pool.Members() {
		if x.Status == gossip.Alive {
			missing = slices.DeleteFunc(missing, func(s string) bool { return s == x.Addr || s == x.ID+"/"+x.Addr })
		}
	}
	return missing
}
