package state

import "slices"

// RoomAsk says what room is wanted for: allocations that are all alike. What is left out is not asked for.
type RoomAsk struct {
	Count       int               `json:",omitempty"` // allocations; 0 means 1
	CPU         int               `json:",omitempty"` // MHz that each holds
	Cores       int               `json:",omitempty"` // whole cores that each has for itself
	MemoryMB    int               `json:",omitempty"`
	DiskMB      int               `json:",omitempty"`
	Devices     []RequestedDevice `json:",omitempty"`
	Driver      string            `json:",omitempty"`
	Datacenters []string          `json:",omitempty"` // globs
	NodePool    string            `json:",omitempty"` // "" is "default", as for jobs
	Constraints []Constraint      `json:",omitempty"`
	MaxNodes    int               `json:",omitempty"` // that the answer names; 0 means 20
}

// Room says how many allocations fit now beside what is there, and where. It is computed on demand and never stored.
type Room struct {
	Index          uint64
	Count          int      // that were asked for
	Fit            int      // that would fit in all
	NodesEvaluated int      // all there are
	NodesFeasible  int      // with room for one or more
	Nodes          []RoomOn // of these, those with room for the most first

	// Where fewer fit than were asked for: why there is no room for one more once the others are there.
	Reasons     []Reason     `json:",omitempty"` // most nodes first
	NearestMiss *Miss        `json:",omitempty"`
	Suggestions []Suggestion `json:",omitempty"` // most nodes first
}

// RoomOn is the room on one node.
type RoomOn struct {
	NodeID    string
	NodeName  string
	Fit       int
	LimitedBy string // the filter that ends it: "memory"
}

// DrainPlan says what a drain would do to the allocations of a node. It is computed on demand and never stored.
type DrainPlan struct {
	NodeID   string
	NodeName string
	Allocs   []DrainStep // those without a place first, then as they are
}

// What a drain does to an allocation.
const (
	DrainMoves  = "moves"   // another one takes over on another node
	DrainNoRoom = "no room" // no other node can take it: it stays until the deadline
	DrainEnds   = "ends"    // it runs to its end, or until the deadline
	DrainStops  = "stops"   // of a job on every node: it stops last, and nothing replaces it
	DrainStays  = "stays"   // it is spared
)

// DrainStep is what happens to one allocation.
type DrainStep struct {
	AllocID   string
	Name      string
	Namespace string
	JobID     string
	Does      string // a Drain constant
	ToID      string `json:",omitempty"` // the node that would take over now
	ToName    string `json:",omitempty"`
	Why       string `json:",omitempty"` // no node can take it, in a sentence
}

// Standing is how a job stands, in a word.
type Standing string

// Standings, those that need a person first.
const (
	StandingUnplaced  Standing = "unplaced"  // allocations have no place
	StandingFailing   Standing = "failing"   // allocations fail or are not healthy, or a roll-out failed
	StandingMissing   Standing = "missing"   // allocations are on nodes that do not answer
	StandingPromote   Standing = "promote"   // canaries wait for a person's word
	StandingRollout   Standing = "rollout"   // a new version is rolled out
	StandingStarting  Standing = "starting"  // allocations are starting
	StandingRunning   Standing = "running"   // everything runs
	StandingScheduled Standing = "scheduled" // it starts runs, at times or when dispatched
	StandingComplete  Standing = "complete"  // everything has ended well
	StandingStopped   Standing = "stopped"   // by a person
)

// Standings are all of them, in order.
func Standings() []Standing {
	return []Standing{StandingUnplaced, StandingFailing, StandingMissing, StandingPromote, StandingRollout,
		StandingStarting, StandingRunning, StandingScheduled, StandingComplete, StandingStopped}
}

// Rank sorts those that need a person first.
func (s Standing) Rank() int { return slices.Index(Standings(), s) }
