package state

// Desired statuses of an allocation: the leader's word.
const (
	DesiredRun   = "run"
	DesiredStop  = "stop"
	DesiredEvict = "evict" // stopped for a job of higher priority
)

// Client statuses of an allocation. Pending to failed are the owning node's word; lost and unknown are never stored,
// they are derived from the node's status by Snapshot.ClientStatus.
const (
	ClientPending  = "pending"
	ClientRunning  = "running"
	ClientComplete = "complete"
	ClientFailed   = "failed"
	ClientLost     = "lost"    // derived: a live allocation on a node that is down
	ClientUnknown  = "unknown" // derived: a live allocation on a node that is disconnected
)

// Alloc is one promise: allocation Index of a task group on one node. There may be a million: what many have in common
// they share, and neither part may be changed through one of them. Every row has both parts.
type Alloc struct {
	ID string // UUIDv8 derived from the plan's seed and the allocation's ordinal, see AllocID
	*AllocGroup
	*AllocNode
	Index int    // 0 ≤ Index < Count
	Name  string // "job.group[index]"

	Ports []AllocPort `json:",omitempty"`

	DesiredStatus      string
	DesiredDescription string `json:",omitempty"`
	Migrate            bool   `json:",omitempty"` // a user asked for this allocation to be stopped and placed again
	Health             Health `json:",omitempty"` // its node's word, or a user's; here it costs a million rows nothing
	// a user wants its end to wait for no shutdown_delay; from level 3 on
	NoShutdownDelay bool `json:",omitempty"`
	// which address of its node it has for itself, see PodAddr; 0 for none; from level 3 on
	Slot uint16 `json:",omitempty"`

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

	*Preemption // nil for nearly all

	// DesiredTime is the cluster time at which the allocation was told to stop or last updated in place, and
	// RestartTime the one at which its node last reported a restart. Status reports measure grace periods from them.
	// From level 4 on.
	DesiredTime int64 `json:",omitempty"`
	RestartTime int64 `json:",omitempty"`
}

// AllocGroup is what an allocation is a copy of, and what it holds on its node: the same for the copies of one group
// that were placed together, unless they hold something by name.
type AllocGroup struct {
	Namespace  string
	JobID      string
	JobVersion uint64 // the job's specification is JobVersions[Namespace, JobID, JobVersion]
	JobType    string
	TaskGroup  string
	Priority   int
	Resources  AllocResources
	// an allocation of a new version beside the old ones, until that is promoted; from level 3 on
	Canary bool `json:",omitempty"`
	// Raft index at which it took over JobVersion while it ran; 0 where it was placed with it. From level 3 on.
	InPlace uint64 `json:",omitempty"`
	// Raft index as of which it reads variables; 0 where that is its CreateIndex. From level 3 on. From level 4 on,
	// raising it is also the leader's grant for the restarts that are pending, see RenewVariables.
	VariablesIndex uint64 `json:",omitempty"`
}

// ReadsAt is the Raft index as of which an allocation reads variables.
func (a *Alloc) ReadsAt() uint64 { return max(a.CreateIndex, a.VariablesIndex) }

// Told is the Raft index of what its node has to know of the row: when it was created, or last changed in place.
func (a *Alloc) Told() uint64 { return max(a.CreateIndex, a.InPlace) }

// AllocNode is where an allocation is.
type AllocNode struct {
	NodeID   string
	NodeName string
}

// Whole reports whether a row has all its parts: one that was read from outside may not.
func (a *Alloc) Whole() bool { return a != nil && a.AllocGroup != nil && a.AllocNode != nil }

// AllocPort is one port given to an allocation.
type AllocPort struct {
	Label    string
	HostIP   string
	HostPort int
	AllocIP  string `json:",omitempty"` // the allocation's own address, when the port leads there
	// the port to bind inside the allocation; equals HostPort unless the job says otherwise
	To int
}

// RescheduleEvent remembers one replacement of a failed allocation.
type RescheduleEvent struct {
	Time        int64 // cluster time, nanoseconds since the Unix epoch
	PrevAllocID string
	PrevNodeID  string
	Delay       int64 // nanoseconds waited before it
}

// Task states.
const (
	TaskPending = "pending"
	TaskRunning = "running"
	TaskDead    = "dead"
)

// TaskState is how one task of an allocation stands, by its node's word.
type TaskState struct {
	State      string // TaskPending, TaskRunning or TaskDead
	Failed     bool
	Restarts   int
	StartedAt  int64       `json:",omitempty"` // the node's wall clock, nanoseconds; shown, never compared
	FinishedAt int64       `json:",omitempty"` // the node's wall clock, nanoseconds; shown, never compared
	Events     []TaskEvent `json:",omitempty"` // oldest first, at most MaxTaskEvents
	// of its last run that failed, from level 2 on; of the tasks that failed last only
	Crash *CrashTail `json:",omitempty"`
	// how the checks of its services stand, from level 3 on; those of a group's service that names no task are the
	// first task's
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
}

// MaxTaskEvents bounds TaskState.Events.
const MaxTaskEvents = 10

// TaskEvent is one thing that happened to a task.
type TaskEvent struct {
	// Received, Task Setup, Downloading Image, Started, Terminated, Restarting, Not Restarting, Killing, Killed, Driver
	// Failure, Setup Failure, Re-attached, Rebooted, Leader Task Dead …
	Type     string
	Time     int64 // the node's wall clock, nanoseconds
	Message  string
	ExitCode int  `json:",omitempty"` // of a Terminated event
	Signal   int  `json:",omitempty"`
	OOM      bool `json:",omitempty"`
	Unknown  bool `json:",omitempty"` // the exit code was lost
}

// TerminalClient reports whether the owning node says that the allocation has ended. It absorbs.
func (a *Alloc) TerminalClient() bool {
	return a.ClientStatus == ClientComplete || a.ClientStatus == ClientFailed
}

// TerminalDesired reports whether the leader wants the allocation ended.
func (a *Alloc) TerminalDesired() bool { return a.DesiredStatus != DesiredRun }
