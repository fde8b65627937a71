package state

import (
	"slices"
	"strings"
	"time"

	"github.com/drover-io/drover/internal/feature"
)

// needs returns the level of a feature if a command uses it, and otherwise 1. The level of a command is the maximum
// over its features.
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

// defaultUpdate returns the update strategy that a job file has by default. Servers of level 2 assume this strategy and
// that of defaultMigrate, so AtLevel can omit both.
func defaultUpdate(parallel int) UpdateStrategy {
	return UpdateStrategy{
		MaxParallel: parallel, HealthCheck: HealthChecks, MinHealthyTime: 10 * time.Second,
		HealthyDeadline: 5 * time.Minute, ProgressDeadline: 10 * time.Minute,
	}
}

func defaultMigrate() MigrateStrategy {
	return MigrateStrategy{
		MaxParallel: 1, HealthCheck: HealthChecks, MinHealthyTime: 10 * time.Second, HealthyDeadline: 5 * time.Minute,
	}
}

// AtLevel returns the job without the defaults and bookkeeping that a cluster at the given level cannot store. Settings
// that the user chose explicitly remain.
func (j *Job) AtLevel(level int) *Job {
	if level >= 3 || !j.needsLevel3() {
		return j
	}
	old := *j
	old.Rollout = nil
	old.Reason = ""
	old.VersionTag = nil
	old.StartIndex = 0
	old.TaskGroups = slices.Clone(j.TaskGroups)
	for i := range old.TaskGroups {
		g := &old.TaskGroups[i]
		if g.Update == defaultUpdate(g.Update.MaxParallel) {
			g.Update = UpdateStrategy{MaxParallel: g.Update.MaxParallel}
		}
		if g.Migrate == defaultMigrate() {
			g.Migrate = MigrateStrategy{}
		}
	}
	return &old
}

func (r *NodeResources) needsLevel2() bool { return len(r.Cores)+len(r.Devices)+r.MHzPerCore > 0 }

func (n *Node) needsLevel3() bool {
	return len(n.HostVolumes)+len(n.HostNetworks)+n.MTU+len(n.NetKey) > 0
}

// AtLevel returns the node without the fields that a cluster at the given level cannot store. The leader registers
// newer agents in this form, and they register again once the level is raised.
func (n *Node) AtLevel(level int) *Node {
	if level < feature.Conditions && (len(n.Conditions) > 0 || n.StatusCause != "") {
		old := *n
		old.Conditions, old.StatusCause = nil, ""
		return old.AtLevel(level)
	}
	if level < feature.CSI && len(n.CSIPlugins) > 0 {
		old := *n
		old.CSIPlugins = nil
		return old.AtLevel(level)
	}
	if level < feature.VolumeOwners && (len(n.NamedVolumes) > 0 || n.Resources.PoolMB != 0) {
		old := *n
		old.NamedVolumes, old.Resources.PoolMB = nil, 0
		return old.AtLevel(level)
	}
	if level >= 3 || !n.needsLevel3() && (level == 2 || !n.Resources.needsLevel2()) {
		return n
	}
	old := *n
	old.HostVolumes = nil
	old.HostNetworks = nil
	old.MTU = 0
	old.NetKey = ""
	if level < 2 {
		old.Resources.Cores = nil
		old.Resources.MHzPerCore = 0
		old.Resources.Devices = nil
	}
	return &old
}
