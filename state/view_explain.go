package state

import "slices"

// Explanation describes why a job's allocations can or cannot be placed: which filters exclude nodes, the closest fit,
// and what would help. Package sched computes it on demand; it is never stored.
type Explanation struct {
	Namespace string
	JobID     string
	Groups    []GroupExplanation
	Warnings  []string `json:",omitempty"` // requested features that the job does not get
}

// GroupExplanation explains one task group.
type GroupExplanation struct {
	TaskGroup      string
	Wanted         int // desired allocations
	Placed         int // live allocations
	Unplaced       int // allocations that cannot be placed now
	NodesEvaluated int
	NodesFeasible  int          // nodes that can fit another allocation now
	Reasons        []Reason     // most nodes first
	NearestMiss    *Miss        `json:",omitempty"`
	Suggestions    []Suggestion `json:",omitempty"` // most nodes first
	// Wishes lists the group's affinities and spreads, and how well they are satisfied.
	Wishes []Wish `json:",omitempty"`

	// The next fields count allocations that are missing although nodes could fit them.
	Delayed  int   `json:",omitempty"` // failed and waiting for the reschedule delay
	RetryAt  int64 `json:",omitempty"` // time of the first reschedule, nanoseconds since the Unix epoch
	GivenUp  int   `json:",omitempty"` // failed with no reschedule attempts left
	Awaiting int   `json:",omitempty"` // waiting for another allocation to stop
	Complete int   `json:",omitempty"` // finished successfully

	// RetryCommand is the command that replaces the failed allocations now, if there is one.
	RetryCommand string `json:",omitempty"`
	// Left lists the allocations of a system job that remain on nodes that get no new ones. Wanted does not count them.
	Left []string `json:",omitempty"`
	// Waits lists what holds allocations back, such as unmet dependencies, as sentences.
	Waits []string `json:",omitempty"`
	// Queued counts the allocations that are waiting because of the group's limit on concurrent allocations.
	Queued int `json:",omitempty"`
	// Preempted describes the allocations that were preempted and have not been replaced, as sentences.
	Preempted []string `json:",omitempty"`
}

// Reason describes a filter that excluded nodes.
type Reason struct {
	// Filter is one of "constraint", "driver", "datacenter", "node pool", "status", "eligibility", "memory", "cpu",
	// "cores", "device", "disk", "port", "distinct_hosts", "distinct_property", "flapping", "volume", "quota" and "one
	// per node".
	Filter string
	Detail string // a sentence: `constraint "${attr.kernel.name} = plan9" is false`
	Nodes  int    // number of nodes excluded
}

// Miss is the closest fit: the node that failed the fewest filters.
type Miss struct {
	NodeID   string
	NodeName string
	Failed   []string // one sentence per failed filter
}

// Suggestion is a change that would make nodes fit.
type Suggestion struct {
	Change string // "lower memory of group web to 1024 MiB or less"
	Nodes  int    // nodes that would fit then
}

// PlanView is the result of a dry run of a job registration, with one GroupPlan per task group.
type PlanView struct {
	JobModifyIndex uint64 // the value for --check-index
	Diff           []DiffLine
	Groups         []GroupPlan
	Placements     []PlannedCopy
	Stops          []PlannedCopy
	Explanation    *Explanation `json:",omitempty"` // set when something could not be placed

	Later []PlannedCopy `json:",omitempty"` // allocations that later steps of the rollout replace

	Preemptions []PreemptedCopy `json:",omitempty"` // allocations of other jobs that would be preempted

	// NewVolumes has the ID of the node on which each volume would be created empty, by name, or "" if no node fits.
	// It is set for jobs that use volume.create, and omits per_alloc volumes.
	NewVolumes map[string]string `json:",omitempty"`

	// Outcome is set in the plan of an apply that creates or changes a service job with docker_defaults.
	Outcome *PlanOutcome `json:",omitempty"`
}

// PlanOutcome predicts the end of a deployment: all dependencies are satisfied, and the replaced allocations have
// released their resources.
type PlanOutcome struct {
	Unplaced []GroupExplanation `json:",omitempty"` // the groups whose new version has a node for no allocation
	Moves    []PlannedMove      `json:",omitempty"`
}

// PlannedMove is an allocation whose replacement runs on another node.
type PlannedMove struct {
	TaskGroup    string
	From, To     string // names of nodes
	ImageVolumes bool   `json:",omitempty"` // it has data in a VOLUME of its image, which is lost
}

// PreemptedCopy is a lower-priority allocation that would be preempted.
type PreemptedCopy struct {
	Namespace string
	JobID     string
	JobType   string
	TaskGroup string
	Name      string
	AllocID   string
	NodeID    string
	NodeName  string
	Priority  int            // its job's priority
	Resources AllocResources // the resources freed
	For       string         // name of the preempting allocation
}

// Changes reports whether the plan would place or stop allocations, now or later, including ones that do not fit yet.
func (v *PlanView) Changes() bool {
	return slices.ContainsFunc(v.Groups, func(g GroupPlan) bool {
		return g.Place+g.Stop+g.Replace+g.Unplaced+g.Held > 0
	})
}

// GroupPlan counts the planned changes to one group.
type GroupPlan struct {
	TaskGroup string
	Place     int
	Stop      int
	Replace   int // destructive updates, including later steps of the rollout
	Ignore    int
	Unplaced  int
	Rollout   string `json:",omitempty"` // description of the update strategy
	InPlace   int    `json:",omitempty"` // updated without a restart
	// Held counts the allocations that will be placed later. Waits lists what they are waiting for: a dependency, or
	// other allocations of the group to finish.
	Held  int      `json:",omitempty"`
	Waits []string `json:",omitempty"`

	Preempt int `json:",omitempty"` // allocations of other jobs that are preempted
	// Scaling explains a count that differs from the one in the job file.
	Scaling string `json:",omitempty"`
	// Resizing explains how new amounts of CPU and memory take effect, and those that vertical scaling has set.
	Resizing []string `json:",omitempty"`
	// Downtime is set if all allocations of a service or system group stop before a replacement is ready.
	Downtime bool `json:",omitempty"`
}

// PlannedCopy is one allocation that would be placed or stopped.
type PlannedCopy struct {
	Name     string
	AllocID  string `json:",omitempty"` // the allocation stopped or replaced
	NodeID   string
	NodeName string
	Reason   string
}

// DiffLine is one changed field of a job.
type DiffLine struct {
	Path string // "group.web.task.server.resources.memory"
	Old  string // "" when added
	New  string // "" when removed
}

// Kinds of placement preferences.
const (
	WishAffinity = "affinity"
	WishSpread   = "spread"
)

// Wish is a placement preference of a group, an affinity or a spread, and how well it is satisfied.
type Wish struct {
	Kind   string        // a Wish constant
	Text   string        // "${meta.disk} = ssd", or the spread's attribute
	Weight int           // as specified in the job
	Nodes  int           // affinity: feasible nodes that match
	Copies int           // affinity: live allocations on matching nodes
	Values []SpreadValue `json:",omitempty"` // spread: sorted by Wanted, highest first
	More   int           `json:",omitempty"` // number of values omitted
}

// SpreadValue describes a group's allocations on the nodes that have one value of the spread attribute.
type SpreadValue struct {
	Value  string  // "" for nodes that do not have the attribute
	Nodes  int     // feasible nodes
	Wanted float64 // target number of allocations
	Copies int     // live allocations
}

// Score is the result of one scorer for a node.
type Score struct {
	// Name is one of "binpack", "spread", "job-anti-affinity", "node-affinity", "allocation-spread", "devices" and
	// "node-reschedule-penalty".
	Name   string
	Score  float64 // from -1 (worst) to 1 (best); the reschedule penalty is -2
	Detail string  // a short explanation
}

// NodeScore rates a node for one more allocation of a group.
type NodeScore struct {
	NodeID   string
	NodeName string
	Rank     int      `json:",omitempty"` // 1 for the best feasible node; 0 if the node is infeasible
	Score    float64  // the mean of Scores
	Scores   []Score  `json:",omitempty"`
	Failed   []string `json:",omitempty"` // why the node is infeasible
}

// AllocExplanation describes why an allocation is on its node, by scoring the nodes as if it were being placed now.
type AllocExplanation struct {
	AllocID    string
	Namespace  string
	JobID      string
	JobVersion uint64
	TaskGroup  string
	Name       string

	PlacedAt    int64 // cluster time of the placement
	EvaluatedAt int64 // cluster time of this evaluation
	Algorithm   string
	Chosen      NodeScore
	RunnersUp   []NodeScore `json:",omitempty"` // the next best nodes, best first
	Notes       []string    `json:",omitempty"` // what has changed since the placement

	NodesEvaluated int
	NodesFeasible  int
	Reasons        []Reason `json:",omitempty"` // why other nodes are infeasible, most nodes first
}

// NodeExplanation describes what could still fit on a node.
type NodeExplanation struct {
	NodeID                string
	NodeName              string
	Status                string
	SchedulingEligibility string
	Problems              []string `json:",omitempty"` // why the node accepts no new allocations
	Total                 NodeRoom
	Free                  NodeRoom
	// Blocked lists the groups with allocations that cannot be placed, highest priority first.
	Blocked []NodeFit `json:",omitempty"`
	Groups  []NodeFit `json:",omitempty"` // all other groups
	// LeftOut counts the groups that were skipped to limit the cost of the request.
	LeftOut int `json:",omitempty"`
}

// NodeRoom is an amount of each resource that placement accounts for.
type NodeRoom struct {
	CPU          int // MHz
	MemoryMB     int
	DiskMB       int
	Cores        int // whole cores that can be reserved
	DynamicPorts int
	Devices      []DeviceRoom `json:",omitempty"`
}

// DeviceRoom is a number of instances of one kind of device.
type DeviceRoom struct {
	ID        string // "vendor/type/name"
	Instances int    // healthy instances; a shared one serves any number of allocations
	Shared    bool   `json:",omitempty"`
}

// NodeFit describes how one group fits on a node.
type NodeFit struct {
	Namespace string
	JobID     string
	TaskGroup string
	Unplaced  int      `json:",omitempty"` // allocations that cannot be placed anywhere
	Here      int      // live allocations on the node
	More      int      // additional allocations that would fit, regardless of the group's count
	LimitedBy string   `json:",omitempty"` // the limiting filter, such as "memory"
	Failed    []string `json:",omitempty"` // why no further allocation fits
}

// Kinds of Prerequisite, in the order in which an operator provides them.
const (
	PrerequisiteNodePool      = "node pool"
	PrerequisiteDatacenter    = "datacenter"
	PrerequisiteNodeAttribute = "node attribute"
	PrerequisiteNodeSetting   = "node setting"
	PrerequisiteSetting       = "cluster setting"
	PrerequisiteVolume        = "volume"
	PrerequisitePolicy        = "policy"
	PrerequisiteVariable      = "variable"
	PrerequisiteEntryPoint    = "entry point"
	PrerequisiteMiddleware    = "middleware"
)

// Prerequisite is something that jobs need and the cluster lacks. It is computed on demand and never stored.
type Prerequisite struct {
	Kind    string   // a Prerequisite constant
	Summary string   // what is missing and how to provide it, in sentences
	Command string   `json:",omitempty"` // a command that provides it; words in capitals are placeholders
	Config  string   `json:",omitempty"` // agent configuration that provides it
	Jobs    []JobKey // the jobs that need it

	Blocking bool `json:",omitempty"` // the cluster rejects the jobs until it is provided

	// For PrerequisiteVariable, the variable and those of its items that are read and missing.
	Namespace string   `json:",omitempty"`
	Path      string   `json:",omitempty"`
	Items     []string `json:",omitempty"`
}
