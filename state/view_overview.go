package state

// Overview summarizes the health of a cluster and lists its problems.
type Overview struct {
	Index    uint64 // Raft index of the underlying snapshot
	Now      int64  // wall-clock time in Unix nanoseconds, like all times here
	Cluster  ClusterHealth
	Nodes    NodeCounts
	Jobs     int // jobs that are not stopped
	Allocs   AllocCounts
	Room     RoomCounts
	Problems []Problem // most severe first, each followed by its consequences
	More     int       `json:",omitempty"` // number of problems omitted
	Rollouts []JobRef  // jobs with a rollout in progress
	// Namespaces lists the namespaces that have jobs, sorted by name.
	Namespaces []string
	// Warnings are risks that an operator should know about. They do not make the cluster unhealthy.
	Warnings []Problem `json:",omitempty"`
	// Omitted holds the problems that More counts, for alerts. The API does not return them.
	Omitted []Problem `json:"-"`
}

// ClusterHealth is the state of the servers, as seen by one of them.
type ClusterHealth struct {
	Name    string         // the cluster's region
	Leader  string         // name of the leader; "" while there is none
	Servers []ServerHealth // sorted by name
	Voters  int            // number of Raft voters
	MayFail int            // failure tolerance: voters that can fail without losing quorum
	Held    []string       `json:",omitempty"` // why the eviction guard is not marking unreachable nodes down
	// WantedServers is the target number of voters.
	WantedServers int `json:",omitempty"`
	// Conditions lists the work that is failing on each server, by its ID.
	Conditions map[string][]Condition `json:",omitempty"`
	// Passive is set in a restored cluster until a user says that it replaces the original.
	Passive bool `json:",omitempty"`
}

// ServerHealth is the state of one server.
type ServerHealth struct {
	ID       string
	Name     string
	Alive    bool
	Voter    bool
	Leader   bool
	HTTPAddr string // API address
	Full     string `json:",omitempty"` // the data directory, if its disk is nearly full
	// GossipAddr is where a new agent of an open cluster joins it.
	GossipAddr string `json:",omitempty"`
	// ACME is a digest of the server's ACME settings. It is empty if there are none.
	ACME string `json:",omitempty"`

	Site          string `json:",omitempty"` // empty for the default site
	PublicAddress string `json:",omitempty"`
}

// NodeCounts counts nodes.
type NodeCounts struct {
	Total      int
	Ready      int // includes ineligible nodes
	Silent     int // unreachable, but not yet down
	Down       int
	Draining   int
	Ineligible int // accept no new allocations
}

// AllocCounts counts the desired allocations by state.
type AllocCounts struct {
	Wanted  int
	Running int // ready, or running for a batch job
	Pending int // starting
	Failed  int // failed, crash looping, or not ready after the start-up grace period
	Missing int // cannot be placed, or on an unreachable node
}

// RoomCounts is the total and used capacity of the ready nodes.
type RoomCounts struct {
	CPU      Amount // MHz
	MemoryMB Amount // MiB
	DiskMB   Amount // MiB
	// MayFail is the number of nodes, largest first, that can fail while the rest still have enough memory for the
	// running allocations. Constraints and large allocations may lower the real number.
	MayFail int
}

// Amount is the total and used quantity of a resource.
type Amount struct {
	Total int
	Used  int
}

// JobRef identifies a job.
type JobRef struct {
	Namespace string
	ID        string
}

// Kinds of problems.
const (
	ProblemNoLeader    = "no-leader"   // the cluster has no leader
	ProblemServer      = "server"      // a server is unreachable, or its disk is nearly full
	ProblemVoters      = "voters"      // the cluster has two voters, or fewer than its target
	ProblemHeld        = "held"        // many nodes of a pool are unreachable, so rescheduling is paused
	ProblemUnplaced    = "unplaced"    // allocations cannot be placed
	ProblemFailing     = "failing"     // allocations crash, have failed or are not ready
	ProblemRollout     = "rollout"     // a deployment failed or is paused
	ProblemPromote     = "promote"     // canaries are waiting for manual promotion
	ProblemCertificate = "certificate" // an ACME order failed
	ProblemNode        = "node"        // a node is down or unreachable
	ProblemService     = "service"     // a service has no endpoint, or a route or port is not served
	ProblemStop        = "stop"        // allocations were stopped but are still running
	ProblemVariable    = "variable"    // a changed variable is not reaching allocations
	ProblemScaling     = "scaling"     // the autoscaler cannot follow a group's load
	ProblemResize      = "resize"      // running tasks do not get their new CPU or memory limits
	ProblemRestart     = "restart"     // running tasks are not restarted, because they could not start again
	ProblemRegistry    = "registry"    // a registry login cannot be decrypted, or does not reach all nodes
	ProblemSource      = "source"      // a stack does not run the newest commit of its Git repository
	ProblemQuota       = "quota"       // a namespace has no effective quota, or no space for snapshots
	ProblemPlugin      = "plugin"      // a CSI plugin is unhealthy or is not running
	ProblemBackup      = "backup"      // off-site backups are overdue, partial or damaged
	ProblemUpgrade     = "upgrade"     // an upgrade has failed or is unfinished, or the agents' versions differ
	ProblemDriver      = "driver"      // a node's task driver is unhealthy
	ProblemEncryption  = "encryption"  // traffic between allocations is unencrypted, or blocked because it would be
	ProblemMTU         = "mtu"         // a path between nodes drops full-size packets
	ProblemNetwork     = "network"     // a node's pod network has failed, entirely or in part
	ProblemSite        = "site"        // a site is unreachable, or other sites cannot reach its pods or a server
	ProblemRegion      = "region"      // a paired region is unreachable, or nodes cannot fail over to it
	ProblemFailover    = "failover"    // the traffic of a service goes to another region
	// a volume is unavailable, full or short of replicas, or its storage has failed
	ProblemVolume = "volume"
	ProblemDNS    = "dns" // a node's DNS server does not resolve service names
)

// Problem describes something that needs an operator's attention.
type Problem struct {
	Kind        string // a Problem constant
	Subject     Subject
	What        string      // short summary, displayed after the subject's name
	Count       int         `json:",omitempty"` // number of affected allocations
	Why         string      // the cause, in sentences
	Since       int64       `json:",omitempty"`
	Tail        []string    `json:",omitempty"` // last output of a failed task
	AllocID     string      `json:",omitempty"` // an affected allocation
	Suggestions []Suggested `json:",omitempty"`
	// Condition is set if the problem is a condition of its subject.
	Condition ConditionCode `json:",omitempty"`
	// JobCondition is set if the subject is a job.
	JobCondition JobCondition `json:",omitzero"`

	// ID is unique among the problems of an overview, and derives from the kind and the subject.
	ID string `json:",omitempty"`
	// Cause is the ID of the problem that this one is a consequence of. That problem has no Cause itself.
	Cause string `json:",omitempty"`
	// NodeIDs lists up to 16 machines on which the problem occurs, if they are known.
	NodeIDs []string `json:",omitempty"`

	// Title joins the subject and What, as in "Node m2 is down".
	Title string `json:",omitempty"`
	// Jobs lists up to 20 of the affected jobs that the reader may see, and MoreJobs counts the rest of those.
	Jobs     []JobRef `json:",omitempty"`
	MoreJobs int      `json:",omitempty"`
}

// Subject identifies the object that has a problem.
type Subject struct {
	// Type is "job", "stack", "service", "node", "server", "certificate", "volume", "site", "region" or "cluster".
	Type      string
	ID        string
	Name      string
	Namespace string `json:",omitempty"`
}

// Suggested is a suggested fix for a problem.
type Suggested struct {
	Text    string
	Command string // a command that applies the fix or shows details
}

// NameMeaning is the result of resolving a name with the cluster's DNS.
type NameMeaning struct {
	Name      string
	Addresses []string
	Places    []string // addresses with ports, as returned for an SRV query
	Namespace string   `json:"-"` // the service's namespace
}

// ScalingLoad is the autoscaler's view of a group. It exists only in the leader's memory.
type ScalingLoad struct {
	Measured int            // allocations with current measurements
	Targets  []TargetStatus `json:",omitempty"` // the targets that have measurements
	Wanted   int            // the count that the load calls for, regardless of bounds; 0 if it is unknown
	// Waiting explains why the count differs from Wanted, if that is expected and temporary.
	Waiting  string           `json:",omitempty"`
	Problems []ScalingProblem `json:",omitempty"`
	// Sleep describes whether and when a group that scales to zero goes to sleep.
	Sleep string `json:",omitempty"`
}

// TargetStatus compares one target of a ScalingPolicy with its measurement.
type TargetStatus struct {
	Name   string  // cpu, memory, requests, latency or the name of a metric
	Unit   string  `json:",omitempty"` // "%", "/s", "ms" or none
	Value  float64 // average per allocation; for latency, the percentage of responses that were slower than the target
	Target float64
	Text   string // such as "CPU 91%, target 60%"
}

// ScalingProblem is a reason why the autoscaler cannot follow a group's load.
type ScalingProblem struct {
	Kind string // a ScalingProblem constant
	What string
	Why  string
}

// Kinds of a ScalingProblem.
const (
	ScalingAtMax      = "max"        // the load needs more allocations than the policy allows
	ScalingOverridden = "override"   // the load needs more allocations than a user has set
	ScalingQuota      = "quota"      // the namespace's quota or limits allow no more allocations
	ScalingUnmeasured = "unmeasured" // a metric or a node's measurements are unavailable
)
