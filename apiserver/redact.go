package apiserver

import (
	"encoding/json"
	"io"
	"maps"
	"slices"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
)

// Responses about nodes and plans involve jobs in every namespace. This file redacts the names of the jobs that the
// caller may not see.

// hiddenName replaces the name of an allocation that the caller may not see.
const hiddenName = "(other namespace)"

// maxStatsBytes limits the size of the statistics that a server reads from a node.
const maxStatsBytes = 32 << 20

// canSeeJobs reports whether the caller may see the jobs of a namespace, regardless of the route's capability.
func (c *call) canSeeJobs(namespace string) bool { return c.grant.canSeeJobs(namespace) }

func (g *grant) canSeeJobs(namespace string) bool {
	return g.Rights != nil && (g.Allows(api.CapReadJob, namespace) || g.Allows(api.CapListJobs, namespace))
}

func (c *call) redactPlugin(p api.CSIPlugin) api.CSIPlugin {
	if !c.canSeeJobs(p.Namespace) {
		p.Namespace = ""
	}
	return p
}

// visibleVolume returns a volume without the namespace of its plugin, if the caller may not see it. v may be nil.
func (g *grant) visibleVolume(v *state.Volume) *state.Volume {
	if v == nil || v.CSI == nil || g.canSeeJobs(v.CSI.PluginNamespace) {
		return v
	}
	shown, csi := *v, *v.CSI
	shown.CSI, csi.PluginNamespace = &csi, ""
	return &shown
}

// canSeeCrashOutput reports whether the caller may read the last output of failed tasks. A failed deployment shows it
// to the job's submitter.
func (g *grant) canSeeCrashOutput(namespace string) bool {
	return g.Allows(api.CapReadLogs, namespace) || g.Allows(api.CapSubmitJob, namespace)
}

// visibleAlloc returns an allocation without the crash output that the caller may not see. a may be nil.
func (g *grant) visibleAlloc(a *state.Alloc) *state.Alloc {
	if a == nil || g.canSeeCrashOutput(a.Namespace) {
		return a
	}

	tasks := a.TaskStates.Map() // also copies the crashes
	for _, t := range tasks {
		if t.Crash != nil {
			t.Crash.Stdout, t.Crash.Stderr = nil, nil
		}
	}

	shown := *a
	shown.TaskStates = state.MakeTaskStates(tasks)
	return &shown
}

// visibleOverview returns a copy of an overview without the crash output that the caller may not see.
func (g *grant) visibleOverview(o *state.Overview) *state.Overview {
	shown := *o
	shown.Problems, shown.Warnings = slices.Clone(o.Problems), slices.Clone(o.Warnings)
	for _, problems := range [][]state.Problem{shown.Problems, shown.Warnings} {
		for i := range problems {
			if p := &problems[i]; !g.canSeeCrashOutput(p.Subject.Namespace) {
				p.Tail = nil
			}
		}
	}
	return &shown
}

func (c *call) redactPlan(v *state.PlanView) {
	for i := range v.Preemptions {
		if p := &v.Preemptions[i]; !c.canSeeJobs(p.Namespace) && !c.canSee(p.Namespace) {
			p.Namespace = ""
			p.JobID = ""
			p.TaskGroup = ""
			p.Name = hiddenName
		}
	}
}

func (c *call) redactDrainPlan(p *state.DrainPlan) {
	if c.grant.node == p.NodeID { // a node knows its own allocations
		return
	}
	for i := range p.Allocs {
		if a := &p.Allocs[i]; !c.canSeeJobs(a.Namespace) {
			a.Namespace = ""
			a.JobID = ""
			a.Name = hiddenName
			a.Why, a.TaskGroup = "", ""
		}
	}

	for i, m := range p.Moves {
		if !c.canSeeJobs(m.Namespace) {
			p.Moves[i] = state.DrainMove{JobID: hiddenName}
		}
	}

	for _, list := range [][]state.DrainLeftover{p.Left, p.Remaining} {
		for i, x := range list {
			visible := c.canSeeJobs(x.Namespace)
			if x.Kind == state.LeftVolume {
				visible = c.grant.Allows(api.CapVolumeRead, x.Namespace)
			}
			if !visible {
				list[i] = state.DrainLeftover{Kind: x.Kind, Name: hiddenName}
			}
		}
	}
}

func (c *call) redactNodeExplanation(e *state.NodeExplanation) {
	hidden := func(f state.NodeFit) bool {
		return !c.canSeeJobs(f.Namespace) && (c.grant.node != e.NodeID || f.Here == 0)
	}
	e.Blocked = slices.DeleteFunc(e.Blocked, hidden)
	e.Groups = slices.DeleteFunc(e.Groups, hidden)
}

// filtersStats reports whether this server must filter a node's statistics, because the node does not know the caller's
// permissions.
func (c *call) filtersStats() bool { return c.rt.Name == "client.allocations.stats" && !c.canSeeAll() }

func (c *call) redactStats(stats *api.MachineStats) {
	snap := c.s.b.State.Snapshot()
	maps.DeleteFunc(stats.Allocs, func(id string, _ api.AllocStats) bool {
		a := snap.Alloc(id)
		return a == nil || !c.canSeeAlloc(a)
	})
}

// passStats responds with the part of another node's statistics that the caller may see.
func (c *call) passStats(body io.Reader) error {
	stats := new(api.MachineStats)
	if err := json.NewDecoder(io.LimitReader(body, maxStatsBytes)).Decode(stats); err != nil {
		return api.NewError(api.CodeUnavailable, "try again", "cannot read the statistics of the node: %s", err)
	}
	c.redactStats(stats)
	return c.reply(stats)
}
