package csiapi

import (
	"slices"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
)

func health(p *state.CSIPlugin) api.CSIPluginHealth {
	return api.CSIPluginHealth{
		Provider: p.Provider, ControllerRequired: p.ControllerRequired,
		ControllersHealthy: state.HealthyTasks(p.Controllers), ControllersExpected: p.ControllersExpected,
		NodesHealthy: state.HealthyTasks(p.Nodes), NodesExpected: p.NodesExpected,
	}
}

// PluginStub returns a plugin as an item of a list.
func PluginStub(p *state.CSIPlugin) api.CSIPlugin {
	return api.CSIPlugin{ID: p.ID, Namespace: p.Namespace, Version: p.ProviderVersion, CSIPluginHealth: health(p),
		Volumes: p.Volumes}
}

// Plugin returns a plugin with its tasks. It lists the allocations for which visible returns true.
func Plugin(snap *state.Snapshot, p *state.CSIPlugin, visible func(*state.Alloc) bool) api.CSIPlugin {
	out := PluginStub(p)
	out.Controllers, out.Nodes = map[string]api.CSIInfo{}, map[string]api.CSIInfo{}
	for i := range p.Controllers {
		t := &p.Controllers[i]
		info := infoOf(t, t.ControllerCapabilities)
		info.ControllerInfo = controllerInfo(t)
		keepHealthiest(out.Controllers, t.HostID, info)
	}
	for i := range p.Nodes {
		t := &p.Nodes[i]
		info := infoOf(t, t.NodeCapabilities)
		info.NodeInfo = nodeInfo(t)
		keepHealthiest(out.Nodes, t.HostID, info)
	}
	for _, id := range p.Jobs {
		for a := range snap.AllocsByJob(p.Namespace, id) {
			declares := slices.ContainsFunc(snap.AllocPlugins(a), func(c *state.CSIPluginConfig) bool {
				return c.ID == p.ID
			})
			if declares && !a.TerminalClient() && visible(a) {
				out.Allocations = append(out.Allocations, allocation(snap, a))
			}
		}
	}
	return out
}

func keepHealthiest(byNode map[string]api.CSIInfo, node string, info api.CSIInfo) {
	if !byNode[node].Healthy {
		byNode[node] = info
	}
}

func infoOf(t *state.CSIPluginTask, capabilities []string) api.CSIInfo {
	return api.CSIInfo{
		PluginID: t.ID, AllocID: t.AllocID, NodeName: t.HostName, Healthy: t.Healthy,
		HealthDescription: t.HealthDescription, Capabilities: capabilities,
		RequiresControllerPlugin: t.NeedsController(),
		RequiresTopologies:       slices.Contains(t.Capabilities, "VOLUME_ACCESSIBILITY_CONSTRAINTS"),
	}
}

// controllerInfo omits the listing of volumes, for which Nomad's CLI would request a route that Drover lacks.
func controllerInfo(t *state.CSIPluginTask) map[string]bool {
	info := map[string]bool{}
	for name, capability := range map[string]string{
		"SupportsCreateDelete": state.CSICapCreateDelete, "SupportsAttachDetach": state.CSICapPublish,
		"SupportsCreateDeleteSnapshot": state.CSICapSnapshot, "SupportsListSnapshots": state.CSICapListSnapshots,
		"SupportsClone": state.CSICapClone, "SupportsExpand": state.CSICapExpand,
		"SupportsReadOnlyAttach": "PUBLISH_READONLY", "SupportsGetCapacity": "GET_CAPACITY",
		"SupportsCondition": "VOLUME_CONDITION", "SupportsGet": "GET_VOLUME",
	} {
		info[name] = t.ControllerCan(capability)
	}
	return info
}

func nodeInfo(t *state.CSIPluginTask) *api.CSINodeInfo {
	has := func(capability string) bool { return slices.Contains(t.NodeCapabilities, capability) }
	info := &api.CSINodeInfo{
		ID: t.NodeID, MaxVolumes: t.MaxVolumes, RequiresNodeStageVolume: has("STAGE_UNSTAGE_VOLUME"),
		SupportsExpand: has(state.CSICapExpand), SupportsStats: has("GET_VOLUME_STATS"),
		SupportsCondition: has("VOLUME_CONDITION"),
	}
	if len(t.Topology) > 0 {
		info.AccessibleTopology = &state.CSITopology{Segments: t.Topology}
	}
	return info
}

// ControllersByScope returns a healthy controller for each scope that has one, see state.CSIPlugin.ControllerScope.
func ControllersByScope(p *state.CSIPlugin) (tasks []*state.CSIPluginTask) {
	served := map[string]bool{}
	for i := range p.Controllers {
		if t := &p.Controllers[i]; t.Healthy && !served[p.ControllerScope(t)] {
			tasks = append(tasks, t)
			served[p.ControllerScope(t)] = true
		}
	}
	return tasks
}
