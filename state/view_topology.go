package state

// Topology lists all nodes and their allocations in columns, which is compact enough to draw thousands of nodes.
type Topology struct {
	Index  uint64         // Raft index of the underlying snapshot
	Words  []string       // string table for datacenters, pools, classes and states
	Jobs   []JobRef       // the jobs that have allocations
	Nodes  TopologyNodes  // entry i of each column describes node i, in ID order
	Allocs TopologyAllocs // entry i of each column describes allocation i, grouped by node
}

// TopologyNodes holds the node columns of a Topology.
type TopologyNodes struct {
	ID         []string
	Name       []string
	Datacenter []int // index into Words
	Pool       []int // index into Words
	Class      []int // index into Words
	State      []int // index into Words; see Node.Stands
	CPU        []int // MHz available to jobs
	FreeCPU    []int
	MemoryMB   []int // available to jobs
	FreeMB     []int
	Allocs     []int // number of entries in TopologyAllocs that belong to the node

	Site []int `json:",omitempty"` // index into Words; absent if all nodes are in the default site
}

// TopologyAllocs holds the allocation columns of a Topology.
type TopologyAllocs struct {
	Job      []int // index into Jobs
	State    []int // index into Words; an AllocIs constant
	MemoryMB []int // reserved memory
}

// Display states of a node that is ready but accepts no new allocations.
const (
	NodeIsDraining   = "draining"
	NodeIsIneligible = "ineligible"
)

// Stands returns the node's display state: a NodeStatus or NodeIs constant.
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

// Display states of an allocation.
const (
	AllocIsRunning  = "running"
	AllocIsStarting = "starting"
	AllocIsFailing  = "failing" // failed, crash looping or unhealthy
	AllocIsSilent   = "silent"  // its node is unreachable
	AllocIsStopping = "stopping"
)
