package server

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
)

// machine is an agent that the state, Raft or gossip knows of.
type machine struct {
	id, name string
	addr     string // of its peer listener; "" if unknown
	server   bool
}

// machines returns all of them by ID, including those that were removed.
func (s *Server) machines(snap *state.Snapshot) map[string]*machine {
	all := map[string]*machine{}
	note := func(id, name, addr string, server bool) {
		m := cmp.Or(all[id], &machine{id: id})
		m.name = cmp.Or(m.name, name)
		m.addr = cmp.Or(m.addr, addr)
		m.server = m.server || server
		all[id] = m
	}
	for n := range snap.Nodes() {
		note(n.ID, n.Name, n.PeerAddr, false)
	}
	for _, p := range s.b.Cluster.RaftPeers() {
		note(p.ID, p.Node, p.Address, true)
	}
	for n := range snap.TrustedNodes() {
		note(n.NodeID, n.Name, n.PeerAddr, n.Server)
	}
	for n := range snap.RemovedNodes() {
		note(n.NodeID, n.Name, "", n.Server)
	}
	if !snap.Secured() { // else the state knows every member, and gossip proves nothing
		for _, m := range s.b.Cluster.Members() {
			note(m.ID, m.Name, m.PeerAddr, m.Server)
		}
	}
	for _, m := range all {
		m.name = cmp.Or(m.name, m.id)
	}
	return all
}

// findMachine finds a machine by its ID, its name or a prefix of its ID, in that order. A removed one is found only if
// no other matches in the same way.
func (s *Server) findMachine(snap *state.Snapshot, word string) (*machine, error) {
	all := s.machines(snap)
	if m := all[word]; m != nil {
		return m, nil
	}
	var named, prefixed []*machine
	for _, id := range slices.Sorted(maps.Keys(all)) {
		if m := all[id]; m.name == word {
			named = append(named, m)
		} else if strings.HasPrefix(id, word) {
			prefixed = append(prefixed, m)
		}
	}
	found := named
	if len(found) == 0 {
		found = prefixed
	}
	present := slices.DeleteFunc(slices.Clone(found), func(m *machine) bool { return snap.WasRemoved(m.id) })
	switch {
	case len(found) == 0:
		return nil, api.NewError(api.CodeNotFound, "list them with `drover node status` and `drover server members`",
			"there is no node or server %q", word)
	case len(present) == 0:
		return found[0], nil
	case len(present) == 1:
		return present[0], nil
	}
	return nil, api.NewError(api.CodeConflict, "use the ID of one", "more than one machine matches %q: %s", word,
		describeMachines(snap, present))
}

func describeMachines(snap *state.Snapshot, machines []*machine) string {
	const most = 8
	var texts []string
	for _, m := range machines[:min(len(machines), most)] {
		status := "a server"
		if n := snap.Node(m.id); n != nil {
			status = n.Status
		}
		texts = append(texts, fmt.Sprintf("%s (%s, %s)", m.id, m.name, status))
	}
	return strings.Join(texts, ", ")
}

func planRemoval(c *call, snap *state.Snapshot) (*api.RemovalPlan, error) {
	m, err := c.s.findMachine(snap, c.id())
	if err != nil {
		return nil, err
	}
	plan := &api.RemovalPlan{
		NodeID: m.id, Name: m.name, Server: m.server, Leader: m.id == c.s.self().NodeID, Client: snap.Node(m.id) != nil,
		Secure: snap.Secured(), WantedServers: snap.WantedServers(), RemovalStatus: c.s.removalStatus(snap, m.id),
	}
	for _, p := range c.s.b.Cluster.RaftPeers() {
		if p.Voter && p.ID != m.id {
			plan.Voters++
		}
	}
	for a := range snap.AllocsByNode(m.id) {
		if snap.Holds(a) {
			plan.Allocations++
		}
	}
	plan.Volumes, plan.HiddenVolumes = c.volumesOnlyOn(snap, m.id)
	plan.Variables, plan.HiddenVariables = c.exposedVariables(snap, m)
	if plan.Removed {
		return plan, nil
	}
	if err := c.mayRemove(snap, m); err != nil && !errors.As(err, &plan.Refusal) {
		return nil, err
	}
	plan.Reachable = c.s.b.Responds != nil && m.addr != "" && c.s.b.Responds(c.ctx, m.id, m.addr)
	return plan, nil
}

// volumesOnlyOn lists the volumes that have data on a node and nowhere else. Volumes of one name on several nodes are
// separate directories, unless they are on a network file system.
func (c *call) volumesOnlyOn(snap *state.Snapshot, nodeID string) (shown []api.RemovalVolume, hidden int) {
	shown = []api.RemovalVolume{}
	for _, e := range volumeEntries(snap, "") {
		there := slices.Contains(e.nodes, nodeID) || e.row != nil && e.row.NodeID == nodeID
		if there && e.kind == api.VolumeTypeHost {
			v := snap.Node(nodeID).HostVolumes[e.owner.Key]
			there = !v.Shared && !v.ReadOnly
		}
		switch {
		case !there:
		case c.grant.seesVolume(e.owner):
			shown = append(shown, api.RemovalVolume{Name: e.owner.Name, Namespace: e.owner.Namespaces()[0],
				Type: e.kind})
		default:
			hidden++
		}
	}
	return shown, hidden
}

// exposedVariables lists the variables that a machine could read.
func (c *call) exposedVariables(snap *state.Snapshot, m *machine) (shown []api.VariableMetadata, hidden int) {
	exposed := snap.VariablesOn(m.id)
	if m.server {
		exposed = slices.Collect(snap.Variables(api.AllNamespaces, ""))
	}
	shown = []api.VariableMetadata{}
	for _, v := range exposed {
		if c.grant.Variable(v.Namespace, v.Path, state.VariableList) {
			shown = append(shown, variableView(snap, v))
		} else {
			hidden++
		}
	}
	return shown, hidden
}
