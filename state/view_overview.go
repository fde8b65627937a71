package state

// Overview says in one answer whether a cluster is well, and what is not.
type Overview struct {
	Index    uint64 // Raft index of the state that it was made from
	Now      int64  // date of that, nanoseconds since the Unix epoch; so are the other times
	Cluster  ClusterHealth
	Nodes    NodeCounts
	Jobs     int // that are not stopped
	Allocs   AllocCounts
	Room     RoomCounts
	Problems []Problem // what needs a person, or did until it heals, worst first
	More     int       `json:",omitempty"` // problems left out
	Rollouts []JobRef  // jobs of which a version is being rolled out
	// Namespaces are those that have jobs, in order.
	Namespaces []string
	// Warnings are risks that an operator should know of while everything works. They do not make a cluster unhealthy.
	Warnings []Problem `json:",omitempty"`
}

// ClusterHealth is how the servers stand, as one of them sees it.
type ClusterHealth struct {
	Name    string         // of the cluster's region
	Leader  string         // name of the leader; "" while there is none
	Servers []ServerHealth // by name
	Voters  int            // that make decisions together
	MayFail int            // voters that may fail before no decision is possible
	Held    []string       `json:",omitempty"` // why no node is declared down, while much of a pool is silent
	// WantedServers is the number of voters that the cluster keeps.
	WantedServers int `json:",omitempty"`
}

// ServerHealth is one server.
type ServerHealth struct {
	ID       string
	Name     string
	Alive    bool
	Voter    bool
	Leader   bool
	HTTPAddr string // of its API
	Full     string `json:",omitempty"` // its data directory, while the disk of that is nearly full
	// GossipAddr is where a new agent of an open cluster joins it.
	GossipAddr string `json:",omitempty"`
}

// NodeCounts counts nodes.
type NodeCounts struct {
	Total      int
	Ready      int // also those that get no new work
	Silent     int // that do not answer, and may come back
	Down       int
	Draining   int
	Ineligible int // get no new work
}

// AllocCounts counts the allocations that are wanted.
type AllocCounts struct {
	Wanted  int
	Running int // ready; of a batch job, running
	Pending int // starting
	Failed  int // failed, crash looping, or not ready after the start-up grace period
	Missing int // without a place, or on a node that does not answer
}

// RoomCounts is what the ready nodes have, and what of it is taken.
type RoomCounts struct {
	CPU      Amount // MHz
	MemoryMB Amount // MiB
	DiskMB   Amount // MiB
	// MayFail is how many more nodes may fail, the largest first, so that the others have the memory for what runs.
	// Constraints and large allocations may ask for more.
	MayFail int
}

// Amount is an amount of something.
type Amount struct {
	Total int
	Used  int
}

// JobRef names a job.
type JobRef struct {
	Namespace string
	ID        string
}

// Kinds of problems.
const (
	ProblemNoLeader    = "no-leader"   // no decision is possible
	ProblemServer      = "server"      // a server does not answer, or its disk is nearly full
	ProblemVoters      = "voters"      // the cluster has two voters, or fewer than it wants
	ProblemHeld        = "held"        // much of a pool is silent: nothing moves until it returns or somebody decides
	ProblemUnplaced    = "unplaced"    // allocations have no place
	ProblemFailing     = "failing"     // allocations crash, have failed or are not ready
	ProblemRollout     = "rollout"     // a deployment failed or is paused
	ProblemPromote     = "promote"     // canaries wait for a person's word
	ProblemCertificate = "certificate" // an order failed
	ProblemNode        = "node"        // a node is down or does not answer
	ProblemService     = "service"     // a service has no endpoint, or a route or port is not served
	ProblemStop        = "stop"        // allocations were told to stop and are still running
	ProblemVariable    = "variable"    // a changed variable is not reaching allocations
	ProblemDriver      = "driver"      // a node's task driver is unhealthy
	ProblemEncryption  = "encryption"  // traffic between allocations is unencrypted, or blocked because it would be
	ProblemMTU         = "mtu"         // a path between nodes drops full-size packets
	ProblemNetwork     = "network"     // a node's pod network has failed, entirely or in part
	ProblemDNS         = "dns"         // a node's DNS server does not resolve service names
)

// Problem is something that is not well.
type Problem struct {
	Kind        string // a Problem constant
	Subject     Subject
	What        string      // goes on after the subject's name: "4 of 12 allocations have no place"
	Count       int         `json:",omitempty"` // allocations that it is about
	Why         string      // sentences
	Since       int64       `json:",omitempty"`
	Tail        []string    `json:",omitempty"` // what a failed task wrote last
	AllocID     string      `json:",omitempty"` // an allocation that shows it
	Suggestions []Suggested `json:",omitempty"`
}

// Subject is what a problem is about.
type Subject struct {
	Type      string // "job", "service", "node", "server", "certificate" or "cluster"
	ID        string
	Name      string
	Namespace string `json:",omitempty"`
}

// Suggested is something that would help.
type Suggested struct {
	Text    string
	Command string // that does or explains it
}

// NameMeaning is what the nodes' resolvers say about a name.
type NameMeaning struct {
	Name      string
	Addresses []string
	Places    []string // addresses with ports: the answer to a question for SRV records
	Namespace string   `json:"-"` // of the service
}
