package state

// Topology is every node with what is on it, in columns: small enough for thousands of nodes to be drawn at once.
type Topology struct {
	Index  uint64         // Raft index of the state that it was made from
	Words  []string       // datacenters, pools, classes and states: columns have their places here
	Jobs   []JobRef       // that have allocations; so these are known
	Nodes  TopologyNodes  // item i of each column is about the same node; in the order of their IDs
	Allocs TopologyAllocs // item i of each column is about the same allocation; those of a node follow each other
}

// TopologyNodes are the columns of the nodes.
type TopologyNodes struct {
	ID         []string
	Name       []string
	Datacenter []int // place in Words
	Pool       []int // place in Words
	Class      []int // place in Words
	State      []int // place in Words: a NodeIs constant
	CPU        []int // MHz that jobs may use
	FreeCPU    []int
	MemoryMB   []int // that jobs may use
	FreeMB     []int
	Allocs     []int // that hold resources on the node: so many items of the other columns are its own
}

// TopologyAllocs are the columns of the allocations.
type TopologyAllocs struct {
	Job      []int // place in Jobs
	State    []int // place in Words: an AllocIs constant
	MemoryMB []int // that it holds
}

// How a node stands, in a word: its status, or why it takes no new work although it is ready.
const (
	NodeIsDraining   = "draining"
	NodeIsIneligible = "ineligible"
)

// Stands is how a node stands, in a word: a NodeStatus or NodeIs constant.
func (n *Node) Stands() string {
	switch {
	case n.Status != NodeStatusReady:
		return n.Status
	case n.Drain != nil:
		return NodeIsDraining
	case n.Eligibility != NodeEligible:
		return NodeIsIneligible
	}
	return n.Status
}

// How an allocation is, in a word.
const (
	AllocIsRunning  = "running"
	AllocIsStarting = "starting"
	AllocIsFailing  = "failing" // failed, crashes again and again, or is not healthy
	AllocIsSilent   = "silent"  // its node does not answer
	AllocIsStopping = "stopping"
)
