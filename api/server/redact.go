package server

import (
	"encoding/json"
	"io"
	"maps"
	"slices"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
)

// Responses about nodes and plans involve the jobs of every namespace. This file removes the names of those that the
// caller may not see.

// hiddenName replaces the name of an allocation that the caller may not see.
const hiddenName = "(other namespace)"

// maxStatsBytes bounds the statistics that a server reads from a node.
const maxStatsBytes = 32 << 20

// seesJobs reports whether the caller may know the jobs of a namespace, whatever the route's capability is.
func (c *call) seesJobs(namespace string) bool {
	return c.grant.Rights != nil &&
		(c.grant.Allows(api.CapReadJob, namespace) || c.grant.Allows(api.CapListJobs, namespace))
}

func (c *call) hideInPlan(v *state.PlanView) {
	for i := range v.Preemptions {
		if p := &v.Preemptions[i]; !c.seesJobs(p.Namespace) && !c.sees(p.Namespace) {
			p.Namespace = ""
			p.JobID = ""
			p.TaskGroup = ""
			p.Name = hiddenName
		}
	}
}

func (c *call) hideInDrainPlan(p *state.DrainPlan) {
	if c.grant.node == p.NodeID { // a node knows its own allocations
		return
	}
	for i := range p.Allocs {
		if a := &p.Allocs[i]; !c.seesJobs(a.Namespace) {
			a.Namespace = ""
			a.JobID = ""
			a.Name = hiddenName
			a.Why = ""
		}
	}
}

func (c *call) hideInNodeExplanation(e *state.NodeExplanation) {
	hidden := func(f state.NodeFit) bool {
		return !c.seesJobs(f.Namespace) && (c.grant.node != e.NodeID || f.Here == 0)
	}
	e.Blocked = slices.DeleteFunc(e.Blocked, hidden)
	e.Groups = slices.DeleteFunc(e.Groups, hidden)
}

// filtersStats reports whether this server must filter a node's statistics: the node does not know the caller's rights.
func (c *call) filtersStats() bool { return c.rt.Name == "client.allocations.stats" && !c.seesAll() }

func (c *call) hideInStats(stats *api.MachineStats) {
	snap := c.s.b.State.Snapshot()
	maps.DeleteFunc(stats.Allocs, func(id string, _ api.AllocStats) bool {
		a := snap.Alloc(id)
		return a == nil || !c.seesAlloc(a)
	})
}

// passStats responds with what the caller may see of another node's statistics.
func (c *call) passStats(body io.Reader) error {
	stats := new(api.MachineStats)
	if err := json.NewDecoder(io.LimitReader(body, maxStatsBytes)).Decode(stats); err != nil {
		return api.NewError(api.CodeUnavailable, "try again", "read the statistics of the node: %s", err)
	}
	c.hideInStats(stats)
	return c.reply(stats)
}
