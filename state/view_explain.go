package state

import "slices"

// Explanation answers why allocations of a group can or cannot be placed: what each filter excludes, the nearest miss,
// and what would help. It is computed on demand by package sched and never stored.
type Explanation struct {
	Namespace string
	JobID     string
	Groups    []GroupExplanation
	Warnings  []string `json:",omitempty"` // what the job asks for and does not get, in sentences
}

// GroupExplanation explains one task group.
type GroupExplanation struct {
	TaskGroup      string
	Wanted         int // allocations the job asks for
	Placed         int // live allocations
	Unplaced       int // allocations that cannot be placed now
	NodesEvaluated int
	NodesFeasible  int          // nodes that could take one more allocation now
	Reasons        []Reason     // most nodes first
	NearestMiss    *Miss        `json:",omitempty"`
	Suggestions    []Suggestion `json:",omitempty"` // most nodes first
	// the group's affinities and spreads, and how far they are fulfilled
	Wishes []Wish `json:",omitempty"`

	// Why wanted allocations are not there although nodes could take them.
	Delayed  int   `json:",omitempty"` // failed, and are placed again after the delay of the reschedule policy
	RetryAt  int64 `json:",omitempty"` // when the first of these is, nanoseconds since the Unix epoch
	GivenUp  int   `json:",omitempty"` // failed, and the reschedule policy allows no more attempts
	Awaiting int   `json:",omitempty"` // wait for the place of an allocation that is ending

	// of a job that runs on every node: allocations that stay on nodes that get no new ones; Wanted does not count them
	Left []string `json:",omitempty"`
	// what holds allocations back: "waits for job db to be healthy: 0 of 1"
	Waits []string `json:",omitempty"`
	// wait for others of the group to end: only so many run at once
	Queued int `json:",omitempty"`
	// Allocations that ended for others and are not back: "web.web[0] was preempted by db.db[0], which has priority 80"
	Preempted []string `json:",omitempty"`
}

// Reason is one filter that said no.
type Reason struct {
	// "constraint", "driver", "datacenter", "node pool", "status", "eligibility", "memory", "cpu", "cores", "device",
	// "disk", "port", "distinct_hosts", "distinct_property", "flapping", "volume", "quota", "one per node"
	Filter string
	Detail string // a sentence: `constraint "${attr.kernel.name} = plan9" is false`
	Nodes  int    // nodes it excludes
}

// Miss is the node that failed the fewest filters.
type Miss struct {
	NodeID   string
	NodeName string
	Failed   []string // sentences: "memory: asks 4096 MiB, 1024 MiB free of 2048 MiB"
}

// Suggestion is a change that would make nodes fit.
type Suggestion struct {
	Change string // "lower memory of group web to 1024 MiB or less"
	Nodes  int    // nodes that would fit then
}

// PlanView is what a job's registration would do: the answer of a dry run, one row per task group.
type PlanView struct {
	JobModifyIndex uint64 // what to pass to --check-index
	Diff           []DiffLine
	Groups         []GroupPlan
	Placements     []PlannedCopy
	Stops          []PlannedCopy
	Explanation    *Explanation `json:",omitempty"` // set when something could not be placed

	Later []PlannedCopy `json:",omitempty"` // allocations that the next steps of the roll-out replace

	Preemptions []PreemptedCopy `json:",omitempty"` // allocations of other jobs that make room for those placed
}

// PreemptedCopy is an allocation of a job of lower priority that would end to make room.
type PreemptedCopy struct {
	Namespace string
	JobID     string
	JobType   string
	TaskGroup string
	Name      string
	AllocID   string
	NodeID    string
	NodeName  string
	Priority  int            // of its job
	Resources AllocResources // that it frees
	For       string         // the name of the allocation that is placed there
}

// Changes reports whether allocations would be placed or stopped, now or in later steps, or would be if they fitted.
func (v *PlanView) Changes() bool {
	return slices.ContainsFunc(v.Groups, func(g GroupPlan) bool {
		return g.Place+g.Stop+g.Replace+g.Unplaced+g.Held > 0
	})
}

// GroupPlan counts what happens to one group.
type GroupPlan struct {
	TaskGroup string
	Place     int
	Stop      int
	Replace   int // destructive updates, now and by later steps of the roll-out
	Ignore    int
	Unplaced  int
	Rollout   string `json:",omitempty"` // how those to replace are replaced, in words
	InPlace   int    `json:",omitempty"` // take over the new version without a restart
	// allocations that are placed later, and what they wait for: what the group depends on, or others of it to end
	Held  int      `json:",omitempty"`
	Waits []string `json:",omitempty"`

	Preempt int `json:",omitempty"` // allocations of other jobs that end for it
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

// Kinds of wishes.
const (
	WishAffinity = "affinity"
	WishSpread   = "spread"
)

// Wish is an affinity or a spread of a group and how far it is fulfilled.
type Wish struct {
	Kind   string        // a Wish constant
	Text   string        // "${meta.disk} = ssd", or the spread's attribute
	Weight int           // as the job has it
	Nodes  int           // of an affinity: nodes that fulfil it, of those that may run the group
	Copies int           // of an affinity: live allocations on such nodes
	Values []SpreadValue `json:",omitempty"` // of a spread: those with the most allocations wanted first
	More   int           `json:",omitempty"` // values that are not listed
}

// SpreadValue is how the allocations of a group are spread on nodes with one value.
type SpreadValue struct {
	Value  string  // "" for nodes that do not have the attribute
	Nodes  int     // that may run the group
	Wanted float64 // allocations that should be there
	Copies int     // live allocations that are
}

// Score is what one of the placement's scorers says of a node.
type Score struct {
	// "binpack" or "spread", "job-anti-affinity", "node-affinity", "allocation-spread", "devices",
	// "node-reschedule-penalty"
	Name   string
	Score  float64 // from -1, as bad as can be, to 1; the penalty is -2
	Detail string  // a few words: "2 of 5 allocations are there"
}

// NodeScore is how good a node is for one more allocation of a group.
type NodeScore struct {
	NodeID   string
	NodeName string
	Rank     int      `json:",omitempty"` // 1 for the best of those that fit, 0 for one that does not
	Score    float64  // the mean of Scores
	Scores   []Score  `json:",omitempty"`
	Failed   []string `json:",omitempty"` // why it does not fit, in sentences
}

// AllocExplanation answers why an allocation is on its node: how the nodes score for it now, as if it were to be
// placed.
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
	RunnersUp   []NodeScore `json:",omitempty"` // the best others, best first
	Notes       []string    `json:",omitempty"` // what has changed since it was placed, in sentences

	NodesEvaluated int
	NodesFeasible  int
	Reasons        []Reason `json:",omitempty"` // why the others cannot have it, most nodes first
}

// NodeExplanation answers what could still fit on a node.
type NodeExplanation struct {
	NodeID                string
	NodeName              string
	Status                string
	SchedulingEligibility string
	Problems              []string `json:",omitempty"` // why it takes no new work at all, in sentences
	Total                 NodeRoom
	Free                  NodeRoom
	// groups with allocations that cannot be placed, most important first
	Blocked []NodeFit `json:",omitempty"`
	Groups  []NodeFit `json:",omitempty"` // all other groups
	// groups that were not looked at: the work of one answer is bounded
	LeftOut int `json:",omitempty"`
}

// NodeRoom is an amount of everything that placement counts.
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
	Instances int    // healthy ones; of shared devices any number of allocations may have one
	Shared    bool   `json:",omitempty"`
}

// NodeFit is how one group fits on a node.
type NodeFit struct {
	Namespace string
	JobID     string
	TaskGroup string
	Unplaced  int      `json:",omitempty"` // allocations that cannot be placed anywhere
	Here      int      // live allocations on the node
	More      int      // allocations that would fit beside what is there, whatever the group's count
	LimitedBy string   `json:",omitempty"` // the filter that ends it: "memory"
	Failed    []string `json:",omitempty"` // why not one more fits, in sentences
}
