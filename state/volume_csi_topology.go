package state

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/drover-io/drover/internal/wording"
)

// overlaps reports whether two topologies have a key in common, and agree on all such keys.
func (t CSITopology) overlaps(other CSITopology) (common bool) {
	for key, value := range maps.All(t.Segments) {
		theirs, set := other.Segments[key]
		if set && theirs != value {
			return false
		}
		common = common || set
	}
	return common
}

func inAnyTopology(list []CSITopology, node map[string]string) bool {
	return slices.ContainsFunc(list, func(t CSITopology) bool { return t.contains(node) })
}

// Accepts reports whether the topologies that CreateVolume has returned meet the volume's requirement. They may have
// other keys than the requirement if a node is in both.
func (v *CSIVolume) Accepts(returned []CSITopology, p *CSIPlugin) bool {
	inBoth := func(t CSIPluginTask) bool {
		return inAnyTopology(returned, t.Topology) && inAnyTopology(v.Required, t.Topology)
	}
	return len(returned) == 0 || slices.ContainsFunc(returned, v.allows) || slices.ContainsFunc(p.Nodes, inBoth)
}

func (v *CSIVolume) allows(t CSITopology) bool {
	return len(v.Required) == 0 || slices.ContainsFunc(v.Required, t.overlaps)
}

// location returns where the volume is or must be created. It is empty if that may be anywhere.
func (v *CSIVolume) location() []CSITopology {
	switch {
	case len(v.Topologies) > 0:
		return v.Topologies
	case slices.ContainsFunc(v.SourceTopologies, v.allows):
		return v.SourceTopologies
	}
	return v.Required
}

// ControllerTopology returns the topology to which a controller may be limited, or nil. That is its node's topology if
// it is a monolith, or if each node runs a controller.
func (p *CSIPlugin) ControllerTopology(t *CSIPluginTask) map[string]string {
	if len(t.Topology) > 0 || !p.controllerOnEachNode() {
		return t.Topology
	}
	if i := slices.IndexFunc(p.Nodes, func(n CSIPluginTask) bool { return n.HostID == t.HostID }); i >= 0 {
		return p.Nodes[i].Topology
	}
	return nil
}

func (p *CSIPlugin) controllerOnEachNode() bool { return len(p.Controllers) >= max(2, len(p.Nodes)) }

// ControllerScope identifies the storage to which a controller may be limited: its topology or, without one, its node.
// It is "" for a controller that serves all nodes.
func (p *CSIPlugin) ControllerScope(t *CSIPluginTask) string {
	topology := p.ControllerTopology(t)
	mayBeLocal := t.Type == CSIPluginMonolith || p.controllerOnEachNode()
	if len(topology) == 0 && mayBeLocal {
		return t.HostID
	}
	return CSITopology{Segments: topology}.String()
}

// CheckCSIDeletion returns an error if a volume without a topology, or its snapshot, may remain on a node after the
// plugin's healthy controllers have deleted it. createdOn is CSIVolume.CreatedOn.
func (s *Snapshot) CheckCSIDeletion(p *CSIPlugin, createdOn string) error {
	reached := map[string]bool{} // node IDs and scopes
	for i := range p.Controllers {
		if t := &p.Controllers[i]; t.Healthy {
			reached[t.HostID], reached[p.ControllerScope(t)] = true, true
		}
	}

	for n := range s.Nodes() {
		if reached[n.ID] || n.declaredLost() || createdOn != "" && n.ID != createdOn {
			continue
		}

		mayHave := n.ID == createdOn
		for _, info := range n.CSIPlugins { // unlike p, it includes the tasks that were lost with the node
			if info.ID == p.ID && info.Namespace == p.Namespace && info.Type != CSIPluginNode {
				mayHave = !reached[p.ControllerScope(&CSIPluginTask{CSIPluginInfo: info, HostID: n.ID})]
			}
		}
		if mayHave {
			return fmt.Errorf("the data is deleted from shared storage, but may remain on a local disk of node %s, "+
				"which has no healthy plugin task; start that task or, if the node is permanently lost, run %s",
				n.Name, wording.InlineCommand("node lost", "", n.Name))
		}
	}
	return nil
}

// ControllerFor returns a healthy task that can reach the data of a volume, or nil. A plugin for local disks knows only
// the volumes on its node, so a task in another topology qualifies only if the plugin is zonal. It never does for a
// deletion, which also succeeds if the volume is not found.
func (p *CSIPlugin) ControllerFor(v *CSIVolume) *CSIPluginTask {
	location := v.location()
	var eligible []*CSIPluginTask
	for i := range p.Controllers {
		t := &p.Controllers[i]
		own := p.ControllerTopology(t)
		if t.Healthy && (len(own) == 0 || len(location) == 0 || inAnyTopology(location, own)) {
			eligible = append(eligible, t)
		}
	}
	if len(eligible) == 0 && !v.Deleting && p.zonal(location) {
		return p.Controller()
	}
	if len(eligible) == 0 {
		return nil
	}

	for _, t := range eligible {
		if v.CreatedOn != "" && t.HostID == v.CreatedOn {
			return t
		}
	}
	for _, topology := range slices.Concat(v.Preferred, location) {
		for _, t := range eligible {
			if topology.contains(p.ControllerTopology(t)) {
				return t
			}
		}
	}
	return eligible[0]
}

// zonal reports whether a plugin's topologies are larger than a node: two nodes share one, or a volume's location has
// only keys such as topology.kubernetes.io/zone.
func (p *CSIPlugin) zonal(location []CSITopology) bool {
	hosts := map[string]string{} // by topology
	for _, n := range p.Nodes {
		topology := CSITopology{Segments: n.Topology}.String()
		if other, seen := hosts[topology]; seen && other != n.HostID && len(n.Topology) > 0 {
			return true
		}
		hosts[topology] = n.HostID
	}

	for _, t := range location {
		for key := range t.Segments {
			if _, name, _ := strings.Cut(key, "/"); !slices.Contains([]string{"zone", "region", "location"}, name) {
				return false
			}
		}
	}
	return true
}

func (v *CSIVolume) awaitsTopology(p *CSIPlugin) bool {
	return p.Controller() != nil && p.ControllerFor(v) == nil
}

// sourceLocation returns where the initial content of a new volume is, if the cluster knows that.
func (s *Snapshot) sourceLocation(v *CSIVolume) (topologies []CSITopology, createdOn string) {
	for other := range s.Volumes() {
		c := other.CSI
		if c == nil || c.PluginID != v.PluginID || c.ExternalID == "" || c.Step == CSIStepFailed {
			continue
		}
		if c.ExternalID == v.CloneID || slices.Contains(c.Snapshots, v.SnapshotID) {
			return c.location(), c.CreatedOn
		}
	}
	return nil, ""
}
