package origin

import (
	"slices"

	"github.com/drover-io/drover/state"
)

// admission describes whether the network policy of one job admits another job.
type admission struct {
	listed   bool // in allow_from
	selected bool // by the peers of a NetworkPolicy
	known    bool // both jobs have an origin, without which selected is false
}

// admission returns the zero value if either job is nil.
func (c *checker) admission(server, client *job) (a admission) {
	if server == nil || client == nil || !c.spend(len(server.callers)) {
		return a
	}

	a.listed = slices.ContainsFunc(server.callers, func(name string) bool { return client.services[name] != nil })
	a.known = server.Origin != nil && client.Origin != nil
	if a.known && c.spend(len(server.Origin.Peers)) {
		a.selected = slices.ContainsFunc(server.Origin.Peers, func(peer state.OriginPeer) bool {
			return c.selects(peer.Selector, client)
		})
	}
	return a
}

// checkClients checks the network policies between an applied job and another one, in both directions.
func (c *checker) checkClients(j, other *job) {
	compare := func(server, client *job, before admission) {
		switch after := c.admission(server, client); {
		case after == before:
		case before.listed && !after.listed && (after.selected || !after.known):
			c.refuse(c.includeOrStop(other), "the network policy of %s would no longer admit %s", server, client)
		case after.known && after.listed && !after.selected && (before.known || !before.listed):
			c.refuse(c.includeOrStop(other), "the network policy of %s would admit %s, which it does not select",
				server, client)
		case after.selected && !after.listed && !c.Prune && (before.known || j.previous() == nil):
			c.refuse(c.includeOrStop(other)+". To keep the client out, "+c.pruneCommand(j),
				"the network policy of %s selects %s, but admits it only if both are applied together", server, client)
		case after.selected && !after.listed:
			c.warn(j, "the network policy of %s selects %s, but admits it only if both are applied together", server,
				client)
		}
	}

	if j.hasPolicy {
		compare(j, other, c.admission(j.previous(), other))
	}
	if other.hasPolicy {
		compare(other, j, c.admission(other, j.previous()))
	}
}
