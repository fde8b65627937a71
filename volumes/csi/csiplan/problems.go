package csiplan

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/drover-io/drover/internal/wording"
	"github.com/drover-io/drover/state"
)

// maxNamed limits the number of nodes that one problem lists.
const maxNamed = 3

// Problems lists what keeps CSI volumes from being created, attached, detached or deleted. It covers the volumes of the
// visible namespaces, and the plugins that those own or use.
func Problems(snap *state.Snapshot, visible func(namespace string) bool) (out []state.Problem) {
	plugins, used := snap.CSIPlugins(), map[string]bool{}
	var ofVolumes []state.Problem
	for v := range snap.Volumes() {
		if v.CSI == nil || !slices.ContainsFunc(snap.VolumeOwner(v.Key()).Namespaces(), visible) {
			continue
		}
		used[v.CSI.PluginID] = true
		if p, has := volumeProblem(snap, v, plugins[v.CSI.PluginID]); has {
			ofVolumes = append(ofVolumes, p)
		}
	}
	for _, plugin := range plugins {
		if p, has := pluginProblem(snap, plugin); has && (used[plugin.ID] || visible(plugin.Namespace)) {
			out = append(out, p)
		}
	}
	slices.SortFunc(out, func(a, b state.Problem) int { return cmp.Compare(a.Subject.ID, b.Subject.ID) })
	return append(out, ofVolumes...)
}

func pluginProblem(snap *state.Snapshot, plugin *state.CSIPlugin) (p state.Problem, has bool) {
	p = state.Problem{
		Kind: state.ProblemPlugin, Subject: state.Subject{Type: "plugin", ID: plugin.ID, Name: plugin.ID},
		Suggestions: []state.Suggested{
			{Text: "See the plugin's tasks", Command: wording.Command("plugin status", "", plugin.ID)},
		},
	}
	var failing []string
	for _, t := range slices.Concat(plugin.Controllers, plugin.Nodes) {
		// A node that is not ready is a problem of its own.
		if !t.Healthy && snap.Node(t.HostID).Status == state.NodeStatusReady && snap.Alloc(t.AllocID).IsToRun() {
			p.NodeIDs = append(p.NodeIDs, t.HostID)
			failing = append(failing, fmt.Sprintf("On %s: %s.", t.HostName,
				strings.TrimSuffix(cmp.Or(t.HealthDescription, "no response"), ".")))
		}
	}
	slices.Sort(failing)
	failing = slices.Compact(failing)
	if len(failing) == 0 {
		for _, t := range slices.Concat(plugin.Controllers, plugin.Nodes) {
			if !t.Healthy {
				p.NodeIDs = append(p.NodeIDs, t.HostID)
			}
		}
	}

	switch {
	case len(failing) > 0:
		p.What, p.Count = "CSI plugin is unhealthy", len(failing)
		p.Why = strings.Join(failing[:min(len(failing), maxNamed)], " ")
	case plugin.Volumes == 0:
	case plugin.ControllerRequired && plugin.Controller() == nil:
		p.What = "CSI plugin has no healthy controller"
		p.Why = "Its volumes cannot be created, attached, detached or deleted."
	case state.HealthyTasks(plugin.Nodes) == 0:
		p.What = "CSI plugin is not running on any node"
		p.Why = "Its volumes cannot be mounted or unmounted."
	}
	return p, p.What != ""
}

func volumeProblem(snap *state.Snapshot, v *state.Volume, plugin *state.CSIPlugin) (p state.Problem, has bool) {
	c := v.CSI
	p = state.Problem{
		Kind:    state.ProblemVolume,
		Subject: state.Subject{Type: "volume", ID: v.Name, Name: v.Name, Namespace: v.Namespace},
		Suggestions: []state.Suggested{
			{Text: "See the volume's status", Command: wording.Command("volume status", v.Namespace, v.Name)},
		},
	}
	why := v.CSIProblem(plugin)
	switch {
	case len(c.Sealed) > 0 && snap.DataKey(c.DataKey) == nil:
		p.What = "volume's secrets cannot be decrypted"
		why = "it was restored from another cluster's snapshot without the key; register it again"
	case why == "" || c.Step == "" && !c.Deleting:
		return claimProblem(p, v, plugin)
	case c.Deleting:
		p.What = "volume cannot be deleted"
	case c.Step == state.CSIStepExpand:
		p.What = "volume cannot be expanded"
	case c.Registered:
		p.What = "volume cannot be registered"
	default:
		p.What = "volume cannot be created"
	}
	p.Why = wording.Sentence(why)
	return p, true
}

func claimProblem(p state.Problem, v *state.Volume, plugin *state.CSIPlugin) (_ state.Problem, has bool) {
	for i := range v.CSI.Claims {
		c := &v.CSI.Claims[i]
		delay := c.Delay(plugin)
		if delay == "" {
			continue
		}
		p.What, p.Why = "volume cannot be attached to node "+c.NodeName, wording.Sentence(delay)
		p.NodeIDs = []string{c.NodeID}
		if c.State == state.CSIClaimDetaching {
			p.What = "volume cannot be detached from node " + c.NodeName
			p.Suggestions = append(p.Suggestions, state.Suggested{
				Text:    "If nothing on that node can write to it, release it",
				Command: wording.Command("volume detach --force", v.Namespace, v.Name, c.NodeName),
			})
		}
		return p, true
	}
	if len(v.CSI.Abandoned) == 0 {
		return p, false
	}

	c := v.CSI.Abandoned[0]
	p.What = "volume may still be attached to node " + c.NodeName
	p.Why = "It was released by force, and the cluster keeps trying to detach it. " + wording.Sentence(c.Problem)
	p.Suggestions = append(p.Suggestions, state.Suggested{
		Text:    "Once you have detached it in the storage system, end the attempts",
		Command: wording.Command("volume detach --force", v.Namespace, v.Name, c.NodeName),
	})
	return p, true
}
