package state

import (
	"slices"
	"strings"
)

// needs returns the level of a feature if a command uses it, and otherwise 1. The level of a command is the maximum
// over its features. Levels up to feature.MinLevel matter for replay: old logs contain the commands that were rejected
// for their level, and those must be rejected again.
func needs(level int, used bool) int {
	if used {
		return level
	}
	return 1
}

func (j *Job) needsLevel2() bool {
	if len(j.Affinities) > 0 || len(j.Spreads) > 0 {
		return true
	}
	for i := range j.TaskGroups {
		g := &j.TaskGroups[i]
		if len(g.Affinities) > 0 || len(g.Spreads) > 0 || slices.ContainsFunc(g.Tasks, taskNeedsLevel2) {
			return true
		}
	}
	return false
}

func taskNeedsLevel2(t Task) bool {
	r := &t.Resources
	return len(t.Affinities)+len(r.Devices)+r.MilliCores+r.Cores+r.MemoryMaxMB > 0
}

func (j *Job) needsLevel3() bool {
	return j.hasServices() || j.Rollout != nil || j.Reason != "" || j.VersionTag != nil || OnEveryNode(j.Type) ||
		j.StartsRuns() || j.ParentID != "" ||
		j.StartIndex > 0 || j.hasDependencies() || j.KeepFor != 0 ||
		slices.ContainsFunc(j.TaskGroups, groupNeedsLevel3)
}

func groupNeedsLevel3(g TaskGroup) bool {
	return g.hasLifecycle() || g.hasArtifacts() || g.EphemeralDisk.Sticky || g.MaxRunDuration != 0 ||
		g.Disconnect != nil || g.MaxParallel != 0 || g.network().needsLevel3() || g.Migrate != MigrateStrategy{} ||
		g.Update != UpdateStrategy{MaxParallel: g.Update.MaxParallel}
}

func (j *Job) needsLevel4() bool {
	return j != nil && (j.hasAliases() || j.networkNeedsLevel4() || j.HasScaling() || j.HasResizing() ||
		slices.ContainsFunc(j.TaskGroups, groupNeedsLevel4) || j.usesCSI())
}

func (j *Job) needsLevel5() bool {
	return j != nil && (j.RegionalCopy != nil || j.Multiregion != nil ||
		slices.ContainsFunc(j.TaskGroups, groupNeedsLevel5))
}

func (j *Job) needsLevel6() bool {
	return j != nil && (j.Origin != nil || hasOrder(j.DependsOn) || j.Periodic.isInterval() ||
		j.OneOff != nil || j.hasBefore() || slices.ContainsFunc(j.TaskGroups, groupNeedsLevel6))
}

func groupNeedsLevel6(g TaskGroup) bool {
	for _, r := range g.Volumes {
		if r.NoHostVolume {
			return true
		}
	}
	return g.Update.FailFast || g.Update.NoFallback || hasOrder(g.DependsOn) || g.Pod != nil ||
		g.DockerFeature() != "" ||
		g.hasSelectors()
}

func groupNeedsLevel5(g TaskGroup) bool {
	for _, v := range g.Volumes {
		if v.MaxLoss != nil || v.Backup != nil {
			return true
		}
	}
	return g.setsLocality() || g.crossesRegions() || g.PodFeature() != "" || g.Update.Recreate
}

func groupNeedsLevel4(g TaskGroup) bool {
	for _, v := range g.Volumes {
		if strings.Contains(v.Source, "/") || v.ConfiguresPool() || v.At != "" ||
			v.Type == VolumeTypeNFS || v.Type == VolumeTypeSMB || v.AccessMode == multiNodeSingleWriter {
			return true
		}
	}
	return g.EphemeralDisk.Sticky && g.Update.Canary > 0 || g.MountsInlineShares() || g.Singleton || g.Ordered ||
		g.HasIdentities() || slices.ContainsFunc(g.Tasks, func(t Task) bool { return len(t.Actions) > 0 })
}

func (n *Network) needsLevel3() bool {
	named := func(p Port) bool { return p.HostNetwork != "" }
	return n.Mode != "" && n.Mode != NetworkHost || n.Hostname != "" || n.DNS != nil || len(n.AllowFrom) > 0 ||
		slices.ContainsFunc(n.ReservedPorts, named) || slices.ContainsFunc(n.DynamicPorts, named)
}

func (r *NodeResources) needsLevel2() bool { return len(r.Cores)+len(r.Devices)+r.MHzPerCore > 0 }

func (n *Node) needsLevel3() bool {
	return len(n.HostVolumes)+len(n.HostNetworks)+n.MTU+len(n.NetKey) > 0
}
