package nomad

import (
	"strconv"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/apiserver/internal/evaluation"
	"github.com/drover-io/drover/state"
)

// allocSource decodes an allocation from a list, a single read or an event, which use the same field names.
type allocSource struct {
	api.AllocListItem
	Job              *state.Job
	RescheduleEvents []state.RescheduleEvent
	ClientModifyTime int64 // instead of ModifyTime, in events
}

// alloc is an allocation in Nomad's format, for both lists and single reads.
type alloc struct {
	allocSource
	Job                job
	Resources          resources
	TaskResources      map[string]resources
	AllocatedResources allocated
	TaskStates         map[string]taskState
	RescheduleTracker  struct{ Events []rescheduleEvent }
	ModifyTime         int64
	NetworkStatus      *networkStatus `json:",omitempty"`
	Metrics            struct{}       // Nomad's command line requires it; `drover alloc why` explains a placement
	EvalID             string         `json:",omitempty"` // set in single reads, like DeploymentID
	DeploymentID       string         `json:",omitempty"`
	DeploymentStatus   *allocHealth   `json:",omitempty"`
}

// allocHealth is the health of an allocation. Healthy is nil until it is known.
type allocHealth struct {
	Healthy *bool
	Canary  bool
}

func allocHealthOf(a *api.AllocListItem) *allocHealth {
	switch {
	case a.Health == state.HealthUnhealthy:
		return &allocHealth{Healthy: new(false), Canary: a.Canary}
	case a.Health == state.HealthHealthy:
		return &allocHealth{Healthy: new(true), Canary: a.Canary}
	case a.Health != state.HealthUnsaid || a.Canary:
		return &allocHealth{Canary: a.Canary}
	}
	return nil
}

// resources holds the resources of a task, an allocation or a node.
type resources struct {
	CPU         int
	Cores       int
	MemoryMB    int
	MemoryMaxMB int
	DiskMB      int
}

func resourcesOf(r state.AllocResources) resources {
	return resources{CPU: r.CPU, Cores: len(r.Cores), MemoryMB: r.MemoryMB, MemoryMaxMB: r.MemoryMaxMB,
		DiskMB: r.DiskMB}
}

type (
	allocated struct {
		Tasks  map[string]allocatedTask
		Shared allocatedShared
	}
	allocatedTask struct {
		Cpu struct { // Nomad's name
			CpuShares     int
			ReservedCores []int
		}
		Memory  struct{ MemoryMB, MemoryMaxMB int }
		Devices []allocatedDevice
	}
	allocatedDevice struct {
		Vendor, Type, Name string
		DeviceIDs          []string
	}
	allocatedShared struct {
		DiskMB int
		Ports  []portMapping
	}
	portMapping struct {
		Label     string
		Value, To int
		HostIP    string
	}
	networkStatus struct{ InterfaceName, Address string }
)

// taskState is a task's state, with times in RFC 3339 format.
type taskState struct {
	State                              string
	Failed                             bool
	Restarts                           int
	LastRestart, StartedAt, FinishedAt time.Time
	Events                             []taskEvent
}

type taskEvent struct {
	state.TaskEvent
	DisplayMessage string
	Details        map[string]string
}

// rescheduleEvent is one replacement of a failed allocation.
type rescheduleEvent struct {
	RescheduleTime int64
	PrevAllocID    string
	PrevNodeID     string
	Delay          int64
}

func allocOf(a allocSource) alloc {
	// events omit task resources, but a single task has all of them
	if a.TaskResources == nil && len(a.TaskStates) == 1 {
		for name := range a.TaskStates {
			a.TaskResources = map[string]state.AllocResources{name: a.Resources}
		}
	}
	if a.Job == nil { // lists have only these job fields
		a.Job = &state.Job{ID: a.JobID, Name: a.JobID, Namespace: a.Namespace, Type: a.JobType, Version: a.JobVersion}
	}
	out := alloc{allocSource: a, Job: storedJob(a.Job), Resources: resourcesOf(a.Resources),
		TaskResources: map[string]resources{}, AllocatedResources: allocatedOf(&a.AllocListItem),
		TaskStates: map[string]taskState{}, ModifyTime: max(a.CreateTime, a.ModifyTime, a.ClientModifyTime)}
	out.DesiredStatus = desiredStatusOf(&a)
	if out.DesiredStatus == state.DesiredRun && a.ClientStatus == state.ClientRunning {
		out.NextAllocation = "" // its successor may fail, but Nomad's clients would skip it as replaced
	}
	out.DeploymentStatus = allocHealthOf(&a.AllocListItem)
	if j := a.Job; j.JobModifyIndex > 0 {
		out.EvalID = evaluation.ID(j.Namespace, j.ID, evaluation.Register, j.JobModifyIndex)
	}
	if a.Job.Rollout != nil {
		out.DeploymentID = a.Job.DeploymentID()
	}
	if a.Address != "" {
		out.NetworkStatus = &networkStatus{"eth0", a.Address}
	}
	for name, r := range a.TaskResources {
		out.TaskResources[name] = resourcesOf(r)
	}
	for name, t := range a.TaskStates {
		out.TaskStates[name] = taskStateOf(t)
		if t.RanOutOfTime() {
			out.ClientStatus = state.ClientComplete // as in Nomad
		}
	}
	for _, e := range a.RescheduleEvents {
		out.RescheduleTracker.Events = append(out.RescheduleTracker.Events,
			rescheduleEvent{e.Time, e.PrevAllocID, e.PrevNodeID, e.Delay})
	}
	return out
}

// desiredStatusOf returns "stop" for a failed allocation that is not the result of a batch job. Nomad's scheduler
// stops those that it replaces, and `nomad job restart` tries to restart all others.
func desiredStatusOf(a *allocSource) string {
	ended := a.ClientStatus == state.ClientFailed || a.ClientStatus == state.ClientLost
	isResult := state.RunsToEnd(a.Job.Type) && a.NextAllocation == ""
	if a.DesiredStatus == state.DesiredRun && ended && !isResult {
		return state.DesiredStop
	}
	return a.DesiredStatus
}

func allocatedOf(a *api.AllocListItem) allocated {
	out := allocated{Tasks: map[string]allocatedTask{}}
	out.Shared.DiskMB = a.Resources.DiskMB
	for _, p := range a.Ports {
		out.Shared.Ports = append(out.Shared.Ports, portMapping{p.Label, p.HostPort, p.To, p.HostIP})
	}
	for name, r := range a.TaskResources {
		var t allocatedTask
		t.Cpu.CpuShares, t.Cpu.ReservedCores = r.CPU, r.Cores
		t.Memory.MemoryMB = r.MemoryMB
		t.Memory.MemoryMaxMB = r.MemoryMaxMB
		for _, d := range r.Devices {
			t.Devices = append(t.Devices, allocatedDevice{d.Vendor, d.Type, d.Name, d.IDs})
		}
		out.Tasks[name] = t
	}
	return out
}

// timeOf converts nanoseconds since the Unix epoch to a time. It returns the zero time for 0.
func timeOf(ns int64) time.Time {
	if ns == 0 {
		return time.Time{}
	}
	return time.Unix(0, ns).UTC()
}

func taskStateOf(t state.TaskState) taskState {
	out := taskState{State: t.State, Failed: t.Failed, Restarts: t.Restarts, StartedAt: timeOf(t.StartedAt),
		FinishedAt: timeOf(t.FinishedAt)}
	for _, e := range t.Events {
		details := map[string]string{}
		switch e.Type {
		case state.TaskEventRestarting:
			out.LastRestart = timeOf(e.Time)
		case state.TaskEventTerminated:
			details["exit_code"] = strconv.Itoa(e.ExitCode)
			details["signal"] = strconv.Itoa(e.Signal)
			details["oom_killed"] = strconv.FormatBool(e.OOM)
		}
		out.Events = append(out.Events, taskEvent{TaskEvent: e, DisplayMessage: e.Message, Details: details})
	}
	return out
}

// check is the status of a health check in Nomad's format.
type check struct {
	api.CheckStatus
	Status    string // pending, success or failure
	Timestamp int64  // seconds
}

func checksOf(all api.AllocChecks) map[string]check {
	out := map[string]check{}
	for id, c := range all {
		status := c.Status
		switch status {
		case state.CheckPassing, state.CheckWarning: // the allocation receives traffic
			status = "success"
		case state.CheckCritical:
			status = "failure"
		}
		out[id] = check{c, status, c.Timestamp / int64(time.Second)}
	}
	return out
}
