package state

import (
	"slices"
	"strings"
)

// RoomAsk is a capacity query for a number of identical allocations. Unset fields impose no requirement.
type RoomAsk struct {
	Count       int               `json:",omitempty"` // allocations; 0 means 1
	CPU         int               `json:",omitempty"` // MHz per allocation
	Cores       int               `json:",omitempty"` // reserved cores per allocation
	MemoryMB    int               `json:",omitempty"`
	DiskMB      int               `json:",omitempty"`
	Devices     []RequestedDevice `json:",omitempty"`
	Driver      string            `json:",omitempty"`
	Datacenters []string          `json:",omitempty"` // globs
	NodePool    string            `json:",omitempty"` // "" is "default", as for jobs
	Constraints []Constraint      `json:",omitempty"`
	MaxNodes    int               `json:",omitempty"` // maximum number of nodes to list; 0 means 20
}

// Room is the result of a capacity query: how many allocations fit now, and where. It is computed on demand and never
// stored.
type Room struct {
	Index          uint64
	Count          int      // allocations requested
	Fit            int      // allocations that would fit in total
	NodesEvaluated int      // all nodes
	NodesFeasible  int      // nodes that fit at least one
	Nodes          []RoomOn // feasible nodes, highest Fit first

	// If fewer allocations fit than were requested, the remaining fields explain why the next one does not.
	Reasons     []Reason     `json:",omitempty"` // most nodes first
	NearestMiss *Miss        `json:",omitempty"`
	Suggestions []Suggestion `json:",omitempty"` // most nodes first
}

// RoomOn is the free capacity of one node, in allocations.
type RoomOn struct {
	NodeID    string
	NodeName  string
	Fit       int
	LimitedBy string // the limiting filter, such as "memory"
}

// DrainPlan describes what a drain would do to a node's allocations. It is computed on demand and never stored.
type DrainPlan struct {
	NodeID   string
	NodeName string
	Allocs   []DrainStep // those that cannot be placed come first

	// Left is what a complete drain would leave behind. The drain succeeds only if there is nothing.
	Left []DrainLeftover `json:",omitempty"`
	// Remaining is what the node holds back now, whether or not a drain could move it. After a drain, it is the result.
	Remaining []DrainLeftover `json:",omitempty"`

	// Moves lists what services lose by leaving the node. A drain with any needs api.DrainRequest.AllowMoves.
	Moves []DrainMove `json:",omitempty"`
}

// DrainMove describes a Compose service that stays on its node through an outage, but that a drain would move.
type DrainMove struct {
	Namespace string
	JobID     string
	TaskGroup string

	Addresses    []string `json:",omitempty"` // its published ports as HOST:PORT, which stop answering
	HostNetwork  bool     `json:",omitempty"` // it uses the node's network, so it may listen on further ports
	ImageVolumes bool     `json:",omitempty"` // it has data in its image's VOLUME that no volume holds
}

// Loss describes what the service loses, as in "stops answering at 127.0.0.1:5432".
func (m DrainMove) Loss() string {
	var losses []string
	switch {
	case len(m.Addresses) > 0:
		losses = append(losses, "stops answering at "+strings.Join(m.Addresses, ", "))
	case m.HostNetwork:
		losses = append(losses, "stops answering at the node's addresses")
	case !m.ImageVolumes: // the details are hidden from the caller
		losses = append(losses, "loses its address or data")
	}
	if m.ImageVolumes {
		losses = append(losses, "loses the data in its image's VOLUME")
	}
	return strings.Join(losses, ", and ")
}

// Values of DrainLeftover.Kind.
const (
	LeftService = "service" // a group of a service has no allocation, and can get none on another node
	LeftVolume  = "volume"  // the node has the only current copy of a volume
)

// DrainLeftover is a reason why a drained node is still needed.
type DrainLeftover struct {
	Kind      string // a Left constant
	Namespace string
	Name      string // of the job or the volume
	TaskGroup string `json:",omitempty"`
	Why       string `json:",omitempty"`
	Remedy    string `json:",omitempty"`
}

// Effects of a drain on an allocation.
const (
	DrainMoves  = "moves"   // replaced on another node
	DrainNoRoom = "no room" // cannot be placed elsewhere; runs until the deadline
	DrainEnds   = "ends"    // runs to completion or until the deadline
	DrainStops  = "stops"   // a system job: stops last and is not replaced
	DrainStays  = "stays"   // not affected
)

// DrainStep describes the effect of a drain on one allocation.
type DrainStep struct {
	AllocID   string // "" for the allocation that a sleeping group needs in order to wake
	Name      string
	Namespace string
	JobID     string
	Does      string // a Drain constant
	ToID      string `json:",omitempty"` // the node that would get the replacement now
	ToName    string `json:",omitempty"`
	Why       string `json:",omitempty"` // why the replacement cannot be placed
	TaskGroup string `json:",omitempty"`
}

// Standing is a one-word summary of a job's status.
type Standing string

// Values of Standing, most urgent first.
const (
	StandingUnplaced  Standing = "unplaced"  // allocations cannot be placed
	StandingFailing   Standing = "failing"   // allocations are failing or unhealthy, or a deployment failed
	StandingMissing   Standing = "missing"   // allocations are on unreachable nodes
	StandingPromote   Standing = "promote"   // canaries are waiting for manual promotion
	StandingRollout   Standing = "rollout"   // a new version is rolling out
	StandingStarting  Standing = "starting"  // allocations are starting
	StandingRunning   Standing = "running"   // all allocations are running
	StandingScheduled Standing = "scheduled" // a periodic or parameterized job
	StandingComplete  Standing = "complete"  // all allocations finished successfully
	StandingStopped   Standing = "stopped"   // stopped by a user
)

// Standings returns all values of Standing, most urgent first.
func Standings() []Standing {
	return []Standing{StandingUnplaced, StandingFailing, StandingMissing, StandingPromote, StandingRollout,
		StandingStarting, StandingRunning, StandingScheduled, StandingComplete, StandingStopped}
}

// Rank returns the position of s in Standings, for sorting.
func (s Standing) Rank() int { return slices.Index(Standings(), s) }

// RebalancePlan lists the allocations that would be better placed on another node. It is computed on demand and never
// stored.
type RebalancePlan struct {
	Moves   []RebalanceMove
	Skipped []RebalanceSkip // groups that were not considered
	// BinPacked is set if a group is placed by bin packing, which does not even out the load of nodes.
	BinPacked bool `json:",omitempty"`
	Truncated bool `json:",omitempty"` // more moves may follow after these
}

// RebalanceMove is the move of one allocation.
type RebalanceMove struct {
	AllocID   string
	Name      string
	Namespace string
	JobID     string
	TaskGroup string
	Index     int
	FromID    string
	FromName  string
	ToID      string // the node that would get the replacement now
	ToName    string
	Reason    string // what improves
}

// RebalanceSkip is a group whose allocations are not moved.
type RebalanceSkip struct {
	Namespace string
	JobID     string
	TaskGroup string
	Reason    string
}
