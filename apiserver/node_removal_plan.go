package apiserver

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

// knownAgent is an agent that appears in the state, the Raft configuration or gossip.
type knownAgent struct {
	id, name string
	addr     string // peer address; "" if unknown
	server   bool
}

// knownAgents returns all known agents by ID, including removed ones.
func (s *Server) knownAgents(snap *state.Snapshot) map[string]*knownAgent {
	all := map[string]*knownAgent{}
	add := func(id, name, addr string, server bool) {
		m := cmp.Or(all[id], &knownAgent{id: id})
		m.name = cmp.Or(m.name, name)
		m.addr = cmp.Or(m.addr, addr)
		m.server = m.server || server
		all[id] = m
	}
	for n := range snap.Nodes() {
		add(n.ID, n.Name, n.PeerAddr, false)
	}
	for _, p := range s.b.Cluster.RaftPeers() {
		add(p.ID, p.Node, p.Address, true)
	}
	for n := range snap.TrustedNodes() {
		add(n.NodeID, n.Name, n.PeerAddr, n.Server)
	}
	for n := range snap.RemovedNodes() {
		add(n.NodeID, n.Name, "", n.Server)
	}
	if !snap.Secured() { // in a secure cluster the state has every member, and gossip is not trusted
		for _, m := range s.b.Cluster.Members() {
			add(m.ID, m.Name, m.PeerAddr, m.Server)
		}
	}
	for _, m := range all {
		m.name = cmp.Or(m.name, m.id)
	}
	return all
}

// findAgent finds an agent by ID, name or ID prefix, in that order. It returns a removed agent only if no other agent
// matches in the same way.
func (s *Server) findAgent(snap *state.Snapshot, name string) (*knownAgent, error) {
	all := s.knownAgents(snap)
	if m := all[name]; m != nil {
		return m, nil
	}
	var named, prefixed []*knownAgent
	for _, id := range slices.Sorted(maps.Keys(all)) {
		if m := all[id]; m.name == name {
			named = append(named, m)
		} else if strings.HasPrefix(id, name) {
			prefixed = append(prefixed, m)
		}
	}
	found := named
	if len(found) == 0 {
		found = prefixed
	}
	present := slices.DeleteFunc(slices.Clone(found), func(m *knownAgent) bool { return snap.WasRemoved(m.id) })
	switch {
	case len(found) == 0:
		return nil, api.NewError(api.CodeNotFound, "list them with `drover node status` and `drover server members`",
			"node or server %q not found", name)
	case len(present) == 0:
		return found[0], nil
	case len(present) == 1:
		return present[0], nil
	}
	return nil, api.NewError(api.CodeConflict, "use the full ID", "more than one node matches %q: %s", name,
		describeAgents(snap, present))
}

func describeAgents(snap *state.Snapshot, agents []*knownAgent) string {
	const limit = 8
	var texts []string
	for _, m := range agents[:min(len(agents), limit)] {
		status := "server"
		if n := snap.Node(m.id); n != nil {
			status = n.Status
		}
		texts = append(texts, fmt.Sprintf("%s (%s, %s)", m.id, m.name, status))
	}
	return strings.Join(texts, ", ")
}

func planRemoval(c *call, snap *state.Snapshot) (*api.RemovalPlan, error) {
	m, err := c.s.findAgent(snap, c.id())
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
	plan.Logins, plan.HiddenLogins = c.exposedLogins(snap, m)
	if plan.Removed {
		return plan, nil
	}
	if err := c.checkRemovable(snap, m); err != nil && !errors.As(err, &plan.Refusal) {
		return nil, err
	}
	plan.Reachable = c.s.b.Responds != nil && m.addr != "" && c.s.b.Responds(c.ctx, m.id, m.addr)
	return plan, nil
}

// replicaBesides returns the name of a node to which a volume could fail over from the given one, or "". v may be nil.
func replicaBesides(snap *state.Snapshot, v *state.Volume, nodeID string) string {
	if v == nil || v.Pool == nil || v.NodeID != nodeID {
		return ""
	}
	if n := snap.Node(snap.FailoverTarget(v)); n != nil && n.ID != nodeID {
		return n.Name
	}
	return ""
}

// volumesOnlyOn lists the volumes with data that only the node has. Volumes with the same name on several nodes are
// separate directories, unless they are on a network file system.
func (c *call) volumesOnlyOn(snap *state.Snapshot, nodeID string) (shown []api.RemovalVolume, hidden int) {
	shown = []api.RemovalVolume{}
	for _, e := range volumeEntries(snap, "") {
		onNode := slices.Contains(e.nodes, nodeID) || e.row != nil && e.row.NodeID == nodeID
		onNode = onNode || e.row != nil && snap.LastImageOn(e.row, nodeID)
		if onNode && e.kind == api.VolumeTypeHost {
			v := snap.Node(nodeID).HostVolumes[e.owner.Key]
			onNode = !v.Shared && !v.ReadOnly
		}
		switch {
		case !onNode:
		case c.grant.canSeeVolume(e.owner):
			shown = append(shown, api.RemovalVolume{Name: e.owner.Name, Namespace: e.owner.Namespaces()[0],
				Type: e.kind, Replica: replicaBesides(snap, e.row, nodeID)})
		default:
			hidden++
		}
	}
	return shown, hidden
}

// exposedVariables lists the variables that an agent was able to read.
func (c *call) exposedVariables(snap *state.Snapshot, m *knownAgent) (shown []api.VariableMetadata, hidden int) {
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
