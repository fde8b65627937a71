package csiapi

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/drover-io/drover/state"
)

// maxNamedNodes limits the nodes that a message lists.
const maxNamedNodes = 20

// Unconfirmed names the nodes that the deletion of a volume or its snapshot does not reach although they may have the
// data, or returns "". The deletion cannot wait for them, because they may never have run the plugin.
func Unconfirmed(snap *state.Snapshot, p *state.CSIPlugin, v *state.CSIVolume) string {
	if p == nil || len(v.Topologies) > 0 || v.CreatedOn != "" || !mayUseLocalDisks(snap, p) {
		return ""
	}

	healthy := map[string]bool{}
	for _, t := range p.Controllers {
		healthy[t.HostID] = healthy[t.HostID] || t.Healthy
	}

	var reached, missed []string
	for n := range snap.Nodes() {
		if healthy[n.ID] {
			reached = append(reached, n.Name)
		} else {
			missed = append(missed, n.Name)
		}
	}
	if len(missed) == 0 {
		return ""
	}
	return fmt.Sprintf("the deletion covers the storage of %s; plugin %s has no healthy controller on %s, where the "+
		"data may remain if the plugin uses local disks", nodeList(reached), p.ID, nodeList(missed))
}

// UnconfirmedVolume is like Unconfirmed for any kind of volume, and says how to complete the deletion.
func UnconfirmedVolume(snap *state.Snapshot, v *state.Volume) string {
	if v == nil || v.CSI == nil || v.CSI.ExternalID == "" {
		return ""
	}

	text := Unconfirmed(snap, snap.CSIPlugins()[v.CSI.PluginID], v.CSI)
	if text == "" {
		return ""
	}
	return fmt.Sprintf("%s; in that case, look there for the external ID %q", text, v.CSI.ExternalID)
}

// mayUseLocalDisks is false for a plugin whose central controller serves several nodes.
func mayUseLocalDisks(snap *state.Snapshot, p *state.CSIPlugin) bool {
	isController := func(c *state.CSIPluginConfig) bool { return c.ID == p.ID && c.Type != state.CSIPluginNode }
	for _, id := range p.Jobs {
		j := snap.Job(p.Namespace, id)
		if j.Type == state.JobTypeSystem && slices.ContainsFunc(j.CSIPlugins(), isController) {
			return true
		}
	}

	isLocal := func(t state.CSIPluginTask) bool { return p.ControllerScope(&t) != "" }
	return len(p.Nodes) < 2 || slices.ContainsFunc(p.Controllers, isLocal)
}

func nodeList(names []string) string {
	slices.Sort(names)
	if more := len(names) - maxNamedNodes; more > 0 {
		return fmt.Sprintf("%s and %d more nodes", strings.Join(names[:maxNamedNodes], ", "), more)
	}
	return cmp.Or(strings.Join(names, ", "), "no node yet")
}
