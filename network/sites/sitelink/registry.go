package sitelink

import (
	"cmp"
	"net"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/drover-io/drover/api"
)

const (
	// grace is how long after its expected time a request or response may arrive before its sender counts as failed.
	grace = 5 * time.Second
	// retention is how long a failed agent is listed.
	retention = 24 * time.Hour
	// maxSeeds is how many members of its site an agent contacts.
	maxSeeds = 3
	// MaxFailed limits the failures that one agent reports.
	MaxFailed = 32
)

// Registry holds the agents that poll a server. The zero value is ready to use.
type Registry struct {
	mu     sync.Mutex
	agents map[string]agent
}

type agent struct {
	member  api.Member
	failed  []string
	expires time.Time
}

func (a agent) view() api.Member {
	m := a.member
	m.Status = status(a.expires)
	return m
}

func status(expires time.Time) string {
	if time.Now().Before(expires) {
		return api.MemberAlive
	}
	return api.MemberFailed
}

// Record stores the sender of a request.
func (r *Registry) Record(req *api.CallsRequest) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.agents == nil {
		r.agents = map[string]agent{}
	}
	r.agents[req.Member.ID] = agent{member: req.Member, failed: req.Failed, expires: time.Now().Add(req.Wait + grace)}
}

// Member returns one agent.
func (r *Registry) Member(id string) (api.Member, bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	a, ok := r.agents[id]
	return a.view(), ok
}

// Members returns all agents, sorted by ID.
func (r *Registry) Members() (all []api.Member) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for id, a := range r.agents {
		if time.Since(a.expires) > retention {
			delete(r.agents, id)
			continue
		}
		all = append(all, a.view())
	}

	slices.SortFunc(all, func(a, b api.Member) int { return cmp.Compare(a.ID, b.ID) })
	return all
}

// Forget removes an agent until its next request.
func (r *Registry) Forget(id string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	delete(r.agents, id)
}

// Suspects returns the IDs of the agents that a live member of their site reports as failed.
func (r *Registry) Suspects() (ids []string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, reporter := range r.agents {
		for _, id := range reporter.failed {
			suspect, known := r.agents[id]
			if known && suspect.member.Site == reporter.member.Site && time.Now().Before(reporter.expires) {
				ids = append(ids, id)
			}
		}
	}
	return ids
}

// Seeds returns gossip addresses by site. All members of a site get the same ones, so that a divided pool merges.
func (r *Registry) Seeds() map[string][]string {
	seeds := map[string][]string{}
	for _, m := range r.Members() {
		if m.Status == api.MemberAlive && len(seeds[m.Site]) < maxSeeds {
			seeds[m.Site] = append(seeds[m.Site], net.JoinHostPort(m.Addr, strconv.Itoa(m.Port)))
		}
	}
	return seeds
}
