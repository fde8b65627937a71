package apiserver

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/images"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/status"
	"github.com/drover-io/drover/status/failfast"
)

// Summarize counts the allocations of a job by task group.
func Summarize(snap *state.Snapshot, j *state.Job) api.JobSummary {
	groups := map[string]api.GroupSummary{}
	progress := snap.Progress(j)
	for i := range j.TaskGroups {
		var g api.GroupSummary
		if p, ok := progress[j.TaskGroups[i].Name]; ok {
			g.Progress = &p
		}
		if j.Blocked != nil && !j.Stop {
			g.Queued = j.Blocked.Groups[j.TaskGroups[i].Name]
		}
		if !j.Stop && !j.StartsRuns() {
			g.Wanted = j.CountInForce(&j.TaskGroups[i])
			if state.OnEveryNode(j.Type) {
				g.Wanted = snap.Wanted(j, &j.TaskGroups[i])
			}
		}
		g.Sleeping = snap.AwaitsRequest(j, &j.TaskGroups[i])
		groups[j.TaskGroups[i].Name] = g
	}
	outcome := snap.Outcomes()
	for a := range snap.AllocsByJob(j.Namespace, j.ID) {
		g := groups[a.TaskGroup] // allocations of removed task groups count too
		countStatus(&g, snap.ClientStatus(a))
		if a.RanOutOfTime() {
			g.OutOfTime++
		}
		if a.DesiredStatus == state.DesiredRun {
			g.Restarts += a.TaskStates.Restarts()
		}
		if a.IsToRun() && !a.Canary && outcome(a).NotReady == "" {
			g.Ready++
		}
		if a.DesiredStatus == state.DesiredRun && !state.RunsToEnd(j.Type) && snap.Completed(a) {
			g.Wanted = max(0, g.Wanted-1)
		}
		groups[a.TaskGroup] = g
	}
	return api.JobSummary{Namespace: j.Namespace, JobID: j.ID, Summary: groups, Children: countRuns(snap, j)}
}

// summaryWithCondition is like Summarize, but also derives the job's condition.
func summaryWithCondition(snap *state.Snapshot, j *state.Job) api.JobSummary {
	s := Summarize(snap, j)
	s.Condition = status.OfJob(snap, j)
	return s
}

// countStatus counts one allocation.
func countStatus(g *api.GroupSummary, status string) {
	switch status {
	case state.ClientPending:
		g.Starting++
	case state.ClientRunning:
		g.Running++
	case state.ClientComplete:
		g.Complete++
	case state.ClientFailed:
		g.Failed++
	case state.ClientLost:
		g.Lost++
	case state.ClientUnknown:
		g.Unknown++
	}
}

// statusDescription explains the status of a job.
func statusDescription(j *state.Job) string {
	switch {
	case j.Stop:
		return "stopped by a user"
	case j.Blocked != nil:
		return j.Blocked.Reason
	}
	for _, p := range j.Predecessors() {
		if p.Retained() {
			return fmt.Sprintf("group %q of version %d is retained until a deployment succeeds", p.Group, p.Version)
		}
	}
	return ""
}

// jobItem returns a function that converts a job into a list item.
func (c *call) jobItem(snap *state.Snapshot) func(*state.Job) api.JobListItem {
	standing := c.s.b.Decider.Standings(snap, c.clusterNow(snap))
	return func(j *state.Job) api.JobListItem { return jobListItem(snap, j, standing(j)) }
}

func jobListItem(snap *state.Snapshot, j *state.Job, standing state.Standing) api.JobListItem {
	return api.JobListItem{
		ID: j.ID, Name: j.Name, Namespace: j.Namespace, Type: j.Type, Priority: j.Priority, Datacenters: j.Datacenters,
		NodePool: j.NodePool, Stop: j.Stop, Status: snap.JobStatus(j), StatusDescription: statusDescription(j),
		JobSummary: summaryWithCondition(snap, j), Version: j.Version, SubmitTime: snap.Date(j.SubmitTime),
		CreateIndex: j.CreateIndex, ModifyIndex: j.ModifyIndex, JobModifyIndex: j.JobModifyIndex, Meta: j.Meta,
		ParentID: j.ParentID, Periodic: j.Periodic != nil, ParameterizedJob: j.ParameterizedJob != nil,
		Stack: j.Stack, ScheduleOf: j.ScheduleOf, Standing: standing, NewerImages: len(images.Newer(snap, j)),
	}
}

func jobView(snap *state.Snapshot, j *state.Job, date time.Time) *api.JobView {
	return &api.JobView{Job: snap.DatedJob(j), Status: snap.JobStatus(j), StatusDescription: statusDescription(j),
		JobSummary: summaryWithCondition(snap, j), NextRuns: nextRuns(j, date),
		HasSubmission: snap.Submission(j.Namespace, j.ID, j.Version) != nil, NewerImages: images.Newer(snap, j),
		Release: new(snap.Release(j))}
}

func allocListItem(snap *state.Snapshot, a *state.Alloc) api.AllocListItem {
	o := snap.Outcome(a)
	item := api.AllocListItem{
		ID: a.ID, Name: a.Name, Namespace: a.Namespace, JobID: a.JobID, JobType: a.JobType, JobVersion: a.JobVersion,
		TaskGroup: a.TaskGroup, Index: a.Index, NodeID: a.NodeID, NodeName: a.NodeName, Resources: a.Resources,
		Ports:         a.Ports,
		DesiredStatus: a.DesiredStatus, DesiredDescription: a.DesiredDescription,
		ClientStatus: snap.ClientStatus(a), ClientDescription: a.ClientDescription,
		TaskStates:         state.WithoutCrashTails(a.TaskStates.Map()),
		PreviousAllocation: a.PreviousAllocation, NextAllocation: a.NextAllocation,
		CreateTime: snap.Date(a.CreateTime), ModifyTime: snap.Date(max(a.CreateTime, a.ClientModifyTime)),
		CreateIndex: a.CreateIndex, ModifyIndex: a.ModifyIndex, Health: a.Health, Canary: a.Canary,
		Address: snap.AddressOf(a),
		Ready:   o.NotReady == "", NotReady: o.NotReady, Healthy: o.Healthy, StaleVariables: o.StaleVariables,
	}
	if a.IsToRun() {
		item.Resizing, item.ResizeError = a.Resizing(), a.ResizeError()
	}
	if p := a.Preemption; p != nil {
		item.PreemptedAllocations = p.PreemptedAllocations
		item.PreemptedByAllocation = p.PreemptedByAllocation
	}
	return item
}

// allocItem returns a function that converts an allocation into a list item.
func (c *call) allocItem(snap *state.Snapshot) func(*state.Alloc) api.AllocListItem {
	return func(a *state.Alloc) api.AllocListItem {
		item := allocListItem(snap, a)
		if c.opts.resources {
			item.TaskResources = taskResources(snap, a)
		}
		if j := snap.Job(a.Namespace, a.JobID); j != nil && item.Healthy {
			item.OnProbation = failfast.OnProbation(snap, j, a, c.clusterNow(snap))
		}
		return item
	}
}

func allocView(snap *state.Snapshot, a *state.Alloc) *api.AllocView {
	o := snap.Outcome(a)
	return &api.AllocView{
		Ready: o.NotReady == "", NotReady: o.NotReady, Healthy: o.Healthy, StaleVariables: o.StaleVariables,
		Alloc: snap.DatedAlloc(a), ClientStatus: snap.ClientStatus(a), TaskStates: a.TaskStates.Map(),
		ModifyTime: snap.Date(max(a.CreateTime, a.ClientModifyTime)),
		Job:        snap.DatedJob(snap.JobVersion(a.Namespace, a.JobID, a.JobVersion)), Address: snap.AddressOf(a),
	}
}

// taskResources returns the resources of each task of an allocation, or nil if its job version no longer exists.
func taskResources(snap *state.Snapshot, a *state.Alloc) map[string]state.AllocResources {
	j := snap.JobVersion(a.Namespace, a.JobID, a.JobVersion)
	n := snap.Node(a.NodeID)
	if j == nil || j.Group(a.TaskGroup) == nil {
		return nil
	}
	if n == nil {
		n = &state.Node{}
	}
	g := j.Group(a.TaskGroup)
	out := make(map[string]state.AllocResources, len(g.Tasks))
	sizes := a.Sizes(g, &n.Resources)
	if a.Resizing() {
		sizes = a.Size.Held
	}
	for _, s := range sizes {
		out[s.Task] = state.AllocResources{CPU: s.CPU, MemoryMB: s.MemoryMB, MemoryMaxMB: s.MemoryMaxMB,
			Cores: g.TaskCores(&a.Resources, s.Task), Devices: g.TaskDevices(&a.Resources, s.Task)}
	}
	return out
}

// allocatedOn returns the total resources and the number of the allocations on a node.
func allocatedOn(snap *state.Snapshot, n *state.Node) (sum state.AllocResources, allocs int) {
	if n.Status == state.NodeStatusDown {
		return sum, 0
	}
	h := snap.HeldOn(n.ID)
	sum = state.AllocResources{CPU: h.CPU, MemoryMB: h.MemoryMB, DiskMB: h.DiskMB, MemoryMaxMB: h.MaxMB}
	if h.Named == 0 {
		return sum, h.Allocs
	}
	for a := range snap.AllocsByNode(n.ID) {
		if snap.Holds(a) {
			sum.Cores = append(sum.Cores, a.Resources.Cores...)
			sum.Devices = addDevices(sum.Devices, a.Resources.Devices)
		}
	}
	slices.Sort(sum.Cores)
	return sum, h.Allocs
}

// addDevices adds the devices of an allocation to a sum, by kind.
func addDevices(sum, devices []state.AllocDevice) []state.AllocDevice {
	for _, d := range devices {
		i := slices.IndexFunc(sum, func(o state.AllocDevice) bool { return o.ID() == d.ID() })
		if i < 0 {
			sum = append(sum, state.AllocDevice{Vendor: d.Vendor, Type: d.Type, Name: d.Name})
			i = len(sum) - 1
		}
		sum[i].IDs = append(sum[i].IDs, d.IDs...)
	}
	return sum
}

func nodeListItem(snap *state.Snapshot, n *state.Node) api.NodeListItem {
	sum, count := allocatedOn(snap, n)
	return api.NodeListItem{
		ID: n.ID, Name: n.Name, Datacenter: n.Datacenter, NodePool: n.NodePool, NodeClass: n.NodeClass,
		Region: n.Region, Site: n.Site, PublicAddress: n.PublicAddress,
		Address: n.HostIP, HTTPAddr: n.HTTPAddr, Version: n.Attributes["drover.version"],
		OS:     strings.TrimSpace(n.Attributes["os.name"] + " " + n.Attributes["os.version"]),
		Status: n.Status, StatusDescription: n.StatusDescription, StatusUpdatedAt: snap.Date(n.StatusUpdatedAt),
		SchedulingEligibility: n.Eligibility, Drivers: n.Drivers, Resources: n.Resources, Allocated: sum, Allocs: count,
		FreeCPU: n.Resources.CPU - sum.CPU, FreeMB: n.Resources.MemoryMB - sum.MemoryMB,
		CreateIndex: n.CreateIndex, ModifyIndex: n.ModifyIndex, Drain: n.Drain != nil,
	}
}

func nodeView(snap *state.Snapshot, n *state.Node) *api.NodeView {
	sum, count := allocatedOn(snap, n)
	return &api.NodeView{Node: snap.DatedNode(n), Drain: n.Drain != nil, Allocated: sum, Allocs: count}
}
