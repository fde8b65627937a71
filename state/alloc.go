package state

import "github.com/drover-io/drover/state/cause"

// Desired statuses of an allocation. The leader sets them.
const (
	DesiredRun   = "run"
	DesiredStop  = "stop"
	DesiredEvict = "evict" // preempted by a job of higher priority
)

// Client statuses of an allocation. The node reports pending, running, complete and failed. Lost and unknown are never
// stored; Snapshot.ClientStatus derives them from the status of the node.
const (
	ClientPending  = "pending"
	ClientRunning  = "running"
	ClientComplete = "complete"
	ClientFailed   = "failed"
	ClientLost     = "lost"    // derived: a live allocation on a node that is down, or a fenced one
	ClientUnknown  = "unknown" // derived: a live allocation on a node that is disconnected
)

// Alloc is an allocation: one instance of a task group, placed on one node. A cluster may have a million of them, so
// they share their AllocGroup and AllocNode. Both are always set and must not be modified.
type Alloc struct {
	ID string // UUIDv8 derived from the plan's seed and the allocation's ordinal, see AllocID
	*AllocGroup
	*AllocNode
	Index int    // 0 ≤ Index < Count
	Name  string // "job.group[index]"

	Ports []AllocPort `json:",omitempty"`

	DesiredStatus      string
	DesiredDescription string `json:",omitempty"`
	Migrate            bool   `json:",omitempty"` // a user requested that the allocation be replaced
	Health             Health `json:",omitempty"` // set by the node or a user; fits in padding here
	// NoShutdownDelay is set if a user requested a stop that skips shutdown_delay. From level 3 on.
	NoShutdownDelay bool `json:",omitempty"`
	// Slot selects the allocation's IP address in its node's pod prefix, see PodAddr. It is 0 if the allocation has no
	// address. From level 3 on.
	Slot uint16 `json:",omitempty"`
	// Fenced is set by the leader once the lease of a singleton has expired, see Snapshot.Fenced. From level 4 on.
	Fenced bool `json:",omitempty"`
	// PrepareFirst makes Migrate wait for a Preparation of the replacement. From level 6 on.
	PrepareFirst bool `json:",omitempty"`

	ClientStatus      string
	ClientDescription string     `json:",omitempty"`
	TaskStates        TaskStates `json:",omitzero"`
	ReportBoot        uint64     `json:",omitempty"` // boot counter and sequence of the last report applied
	ReportSeq         uint64     `json:",omitempty"`
	ClientModifyTime  int64      `json:",omitempty"` // cluster time of the last applied report, nanoseconds

	PreviousAllocation string            `json:",omitempty"`
	NextAllocation     string            `json:",omitempty"`
	RescheduleEvents   []RescheduleEvent `json:",omitempty"` // oldest first, at most 8

	CreateTime  int64 // cluster time, nanoseconds since the Unix epoch
	CreateIndex uint64
	ModifyIndex uint64

	*Preemption // nil unless involved in a preemption

	// DesiredTime is the cluster time at which the allocation was marked for stopping or last updated in place.
	// RestartTime is the cluster time at which its node last reported a restart. Status reports measure grace periods
	// from them. From level 4 on.
	DesiredTime int64 `json:",omitempty"`
	RestartTime int64 `json:",omitempty"`

	// DesiredCause is the code for DesiredDescription, if it has one. Read it with StopCause. From level 5 on.
	DesiredCause *StopCause `json:",omitempty"`
}

// StopCause identifies why an allocation is stopped.
type StopCause struct {
	Code    cause.Code
	Version uint64 `json:",omitempty"` // the job version that replaces the allocation
}

// StopCause returns why the allocation was marked for stopping, or the zero value if the reason has no code.
func (a *Alloc) StopCause() (c StopCause) {
	if a.DesiredCause != nil {
		return *a.DesiredCause
	}
	if a.TerminalDesired() {
		c.Code, c.Version = cause.OfStop(a.DesiredDescription, a.TaskGroup)
	}
	return c
}

// AllocGroup describes the task group of an allocation and the resources that it uses. Allocations that were placed
// together share one AllocGroup, unless they reserve cores or devices.
type AllocGroup struct {
	Namespace  string
	JobID      string
	JobVersion uint64 // see Snapshot.JobVersion
	JobType    string
	TaskGroup  string
	Priority   int
	Resources  AllocResources
	// Canary marks an allocation that runs alongside the old ones until its version is promoted. From level 3 on.
	Canary bool `json:",omitempty"`
	// InPlace is the Raft index of the allocation's last in-place update, or 0 if it had none. From level 3 on.
	InPlace uint64 `json:",omitempty"`
	// VariablesIndex is the Raft index as of which the allocation reads variables; 0 means its CreateIndex. From level
	// 3 on. From level 4 on, the leader also raises it to permit pending restarts, see RenewVariables.
	VariablesIndex uint64 `json:",omitempty"`
	// Size is set if the allocation was resized in place or vertical scaling determines its size. From level 4 on.
	Size *AllocSize `json:",omitempty"`
	// Singleton is set if the allocation runs only while its node holds a lease for it. From level 4 on.
	Singleton bool `json:",omitempty"`
}

// ReadsAt returns the Raft index as of which the allocation reads variables.
func (a *Alloc) ReadsAt() uint64 { return max(a.CreateIndex, a.VariablesIndex) }

// Told returns the Raft index of the last change that the node must know about: the allocation's creation or its last
// in-place update.
func (a *Alloc) Told() uint64 { return max(a.CreateIndex, a.InPlace) }

// AllocNode identifies the node of an allocation.
type AllocNode struct {
	NodeID   string
	NodeName string
}

// Whole reports whether the allocation has both shared parts. One decoded from external input may lack them.
func (a *Alloc) Whole() bool { return a != nil && a.AllocGroup != nil && a.AllocNode != nil }

// AllocPort is a port assigned to an allocation.
type AllocPort struct {
	Label    string
	HostIP   string // follows the node from level 6 on, see Alloc.WithAddressesOf
	HostPort int
	AllocIP  string `json:",omitempty"` // the allocation's IP address, if the port is forwarded to it
	// To is the port to bind inside the allocation. It equals HostPort unless the job sets it.
	To int
	// Protocol is that of the Port. From level 6 on.
	Protocol string `json:",omitempty"`
}

// RescheduleEvent records the replacement of a failed allocation.
type RescheduleEvent struct {
	Time        int64 // cluster time, nanoseconds since the Unix epoch
	PrevAllocID string
	PrevNodeID  string
	Delay       int64 // nanoseconds waited before rescheduling
}

// Task states.
const (
	TaskPending = "pending"
	TaskRunning = "running"
	TaskDead    = "dead"
)

// TaskState is the state of one task, as reported by its node.
type TaskState struct {
	State      string // TaskPending, TaskRunning or TaskDead
	Failed     bool
	Restarts   int
	StartedAt  int64       `json:",omitempty"` // node's wall clock in nanoseconds; for display only
	FinishedAt int64       `json:",omitempty"` // node's wall clock in nanoseconds; for display only
	Events     []TaskEvent `json:",omitempty"` // oldest first, at most MaxTaskEvents
	// Crash describes the task's last failed run. Only the most recently failed tasks keep it. From level 2 on.
	Crash *CrashTail `json:",omitempty"`
	// Checks holds the results of the health checks of the task's services. Checks of a group service that names no
	// task are reported with the first task. From level 3 on.
	Checks []CheckState `json:",omitempty"`

	// The remaining fields exist from level 4 on.

	// Variables lists what the task's templates have read.
	Variables []VariableDependency `json:",omitempty"`
	// AppliedIndex is the allocation's VariablesIndex that the task has finished applying.
	AppliedIndex uint64 `json:",omitempty"`
	// RestartPending is the reason for a restart that is waiting for the group's disruption budget.
	RestartPending string `json:",omitempty"`
	// Restarting is set from the moment that a voluntary restart deregisters the task until it runs again.
	Restarting bool `json:",omitempty"`
	// SizeIndex is the AllocSize.Index that the task's limits correspond to.
	SizeIndex uint64 `json:",omitempty"`
	// ResizeError is why the running task does not have the limits of the latest resize.
	ResizeError string `json:",omitempty"`
	// OOMMemoryMB is the memory that the task had reserved when it was last killed for lack of memory.
	OOMMemoryMB int `json:",omitempty"`
	// RestartCause is the code for RestartPending. From level 5 on.
	RestartCause cause.Code `json:",omitempty"`
	// RestartError is why the task keeps running although a user or a template should restart it. From level 6 on.
	RestartError string `json:",omitempty"`
	// ExposedPort is the lowest TCP port that the task's image exposes, or 0. From level 6 on.
	ExposedPort uint16 `json:",omitempty"`
	// ImageVolumes tells whether a started task with docker_defaults keeps directories for a VOLUME of its image. It is
	// empty if that is unknown. From level 7 on.
	ImageVolumes string `json:",omitempty"`
	// Unacknowledged is set if the node knows that the task has acknowledged no write to its volumes: the allocation
	// has sent nothing through its own network, or the task has exited and the volumes have not changed. From level 8
	// on.
	Unacknowledged bool `json:",omitempty"`
}

// Values of TaskState.ImageVolumes.
const (
	ImageVolumesNone = "none"
	ImageVolumesKept = "kept"
)

// MaxTaskEvents limits the length of TaskState.Events.
const MaxTaskEvents = 10

// TaskEvent is an event in the lifecycle of a task.
type TaskEvent struct {
	// Type is one of the TaskEvent constants.
	Type     string
	Time     int64 // the node's wall clock, nanoseconds
	Message  string
	ExitCode int  `json:",omitempty"` // set for TaskEventTerminated
	Signal   int  `json:",omitempty"`
	OOM      bool `json:",omitempty"`
	Unknown  bool `json:",omitempty"` // the exit code was lost
	// Cause is the code for Message, if Type does not imply it. From level 5 on.
	Cause cause.Code `json:",omitempty"`
}

// TerminalClient reports whether the node has reported the allocation as complete or failed. These states are final.
func (a *Alloc) TerminalClient() bool {
	return a.ClientStatus == ClientComplete || a.ClientStatus == ClientFailed
}

// TerminalDesired reports whether the leader has marked the allocation for stopping.
func (a *Alloc) TerminalDesired() bool { return a.DesiredStatus != DesiredRun }
