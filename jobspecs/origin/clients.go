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
	if j.hasPolicy {
		c.checkAdmission(j, other, j, c.admission(j.previous(), other))
	}
	if other.hasPolicy {
		c.checkAdmission(j, other, other, c.admission(other, j.previous()))
	}
}

// checkAdmission checks the policy of server, which is j or other.
func (c *checker) checkAdmission(j, other, server *job, before admission) {
	client := j
	if server == j {
		client = other
	}

	const separate = "the network policy of %s selects %s, but admits it only if both are applied together"
	switch after := c.admission(server, client); {
	case after == before:
	case before.listed && after.mayBeMissing():
		c.refuse(c.includeOrStop(other), "the network policy of %s would no longer admit %s", server, client)
	case after.isUnwanted() && (before.known || !before.listed):
		c.refuse(c.includeOrStop(other), "the network policy of %s would admit %s, which it does not select",
			server, client)
	case !after.selected || after.listed:
	case !c.Prune && (before.known || j.previous() == nil):
		c.refuse(c.includeOrStop(other)+". To keep the client out, "+c.pruneCommand(j), separate, server, client)
	default:
		c.warn(j, separate, server, client)
	}
}

func (a admission) mayBeMissing() bool { return !a.listed && (a.selected || !a.known) }

func (a admission) isUnwanted() bool { return a.known && a.listed && !a.selected }
