package upgradeleader

import (
	"cmp"
	"maps"
	"slices"

	"github.com/drover-io/drover/state"
)

// Machine is an agent of the cluster, in either role.
type Machine struct {
	ID, Name, Addr string
	Version, Arch  string // "" if unknown
	Down           bool   // it is known to be unreachable

	Server, Voter, Leader bool
	CaughtUp              bool // it counts toward the quorum right now

	singletons bool // it runs some
}

// machinesOf returns the servers and the nodes, by ID.
func machinesOf(snap *state.Snapshot, servers []Machine) map[string]*Machine {
	all := map[string]*Machine{}
	for _, s := range servers {
		all[s.ID] = &s
	}

	for n := range snap.PresentNodes() {
		if snap.WasRemoved(n.ID) || n.PeerAddr == "" {
			continue
		}
		m := all[n.ID]
		if m == nil {
			m = &Machine{ID: n.ID, Addr: n.PeerAddr, Down: n.Status == state.NodeStatusDown}
			all[n.ID] = m
		}
		m.Name, m.Arch = n.Name, n.Attributes["cpu.arch"]
		m.Version = cmp.Or(m.Version, n.Attributes["drover.version"])
	}

	// Earlier releases collected a worker that was down for a day. It still has its key, and may return.
	for member := range snap.TrustedNodes() {
		id := member.NodeID
		collected := !member.Server && all[id] == nil && snap.Node(id) == nil
		if collected && !snap.WasRemoved(id) && !snap.IsFormerMember(id) {
			all[id] = &Machine{ID: id, Name: member.Name, Down: true}
		}
	}

	for a := range snap.LeasedAllocs() {
		if m := all[a.NodeID]; m != nil {
			m.singletons = true
		}
	}
	return all
}

// rank orders the restarts of an upgrade: followers, the leader, workers. Workers are never newer than servers, so they
// are first in a rollback.
func (m *Machine) rank(rollback bool) int {
	switch {
	case m.Leader:
		return 2
	case m.Server:
		return 1
	case rollback:
		return 0
	}
	return 3
}

// inOrder returns the machines in the order of their restarts.
func inOrder(machines map[string]*Machine, rollback bool) []*Machine {
	return slices.SortedFunc(maps.Values(machines), func(a, b *Machine) int {
		return cmp.Or(cmp.Compare(a.rank(rollback), b.rank(rollback)), cmp.Compare(a.Name, b.Name),
			cmp.Compare(a.ID, b.ID))
	})
}

// quorum describes the voters.
type quorum struct {
	voters int
	behind []*Machine // those that do not count right now
}

func quorumOf(machines []*Machine) (q quorum) {
	for _, m := range machines {
		if m.Voter {
			q.voters++
		}
		if m.Voter && !m.CaughtUp {
			q.behind = append(q.behind, m)
		}
	}
	return q
}

// lostByAnyRestart reports whether the cluster is too small to keep a leader while a voter restarts.
func (q quorum) lostByAnyRestart() bool { return q.voters <= 2 }

// awaited returns a voter that must catch up before a server may restart, or nil.
func (q quorum) awaited(server *Machine) *Machine {
	others := slices.DeleteFunc(slices.Clone(q.behind), func(m *Machine) bool { return m == server })
	keepsQuorum := q.voters-1-len(others) > q.voters/2
	if !server.Voter || keepsQuorum || len(others) == 0 {
		return nil
	}
	return others[0]
}
