package state

import "time"

// Job types. The type decides what happens when a task ends well: a service is restarted, a batch job is complete.
const (
	JobTypeService = "service"
	JobTypeBatch   = "batch"
)

// Job statuses, derived from the job and its allocations by Snapshot.JobStatus.
const (
	JobStatusPending = "pending"
	JobStatusRunning = "running"
	JobStatusDead    = "dead"
)

// Job is what the user wants, at one version. JSON names are those of Nomad's API. Everything that has a default is
// resolved by package jobspecs before a Job exists; apply fills in nothing but the indexes, Version and SubmitTime.
type Job struct {
	Namespace   string
	ID          string
	Name        string
	Type        string // a JobType constant
	Region      string
	Datacenters []string // globs; ["*"] means any
	NodePool    string
	Priority    int               // 1..100, higher first
	AllAtOnce   bool              // place all allocations of a group or none
	Constraints []Constraint      `json:",omitempty"`
	Affinities  []Affinity        `json:",omitempty"`
	Spreads     []Spread          `json:",omitempty"`
	Meta        map[string]string `json:",omitempty"`
	TaskGroups  []TaskGroup

	Stop           bool   // the user asked for it to stop; kept until garbage collected or purged
	Purge          bool   `json:",omitempty"` // the row goes as soon as nothing of it is alive
	Version        uint64 // 0 for the first registration; raised when the specification changes
	SubmitTime     int64  // cluster time of the registration, nanoseconds since the Unix epoch
	CreateIndex    uint64 // Raft index of the first registration
	ModifyIndex    uint64 // Raft index of the last change of this row
	JobModifyIndex uint64 // Raft index of the last change by a user; what --check-index compares

	Blocked *Blocked `json:",omitempty"` // set by the leader while allocations cannot be placed

	// From level 3 on.
	Rollout *Rollout `json:",omitempty"` // how the replacement of older versions stands, or ended
	Reason  string   `json:",omitempty"` // why this version was registered, where it was not simply registered
	// VersionTag is the name that a user gave this version. It stands in the version's row only.
	VersionTag *VersionTag `json:",omitempty"`

	// From level 3 on: see job_periodic.go.
	Periodic                 *Periodic         `json:",omitempty"`
	ParameterizedJob         *ParameterizedJob `json:",omitempty"`
	ParentID                 string            `json:",omitempty"` // the job that started this one as a run
	Payload                  string            `json:",omitempty"` // of the dispatch, in base64
	DispatchIdempotencyToken string            `json:",omitempty"`
	Runs                     *Runs             `json:",omitempty"` // set by the cluster

	DependsOn []Dependency `json:",omitempty"` // what all groups wait for before they start
	// StartIndex is the Raft index at which it was last started; 0 for jobs that waited for nothing then.
	StartIndex uint64 `json:",omitempty"`

	// From level 3 on: the Stack that it belongs to, until it is purged or another one applies it. Set by the cluster.
	Stack string `json:",omitempty"`

	// KeepFor is how long it is kept once it is over; 0 for DefaultKeepFor; from level 3 on.
	KeepFor time.Duration `json:",omitempty"`

	// SubmittedBy is who registered this version, see By; from level 3 on. Set by the cluster.
	SubmittedBy string `json:",omitempty"`
}

// Blocked says since when allocations of a job cannot be placed and the first reason. It is written when it changes,
// not per pass.
type Blocked struct {
	Since  int64          // cluster time, nanoseconds since the Unix epoch
	Groups map[string]int // task group → allocations that could not be placed
	Reason string         // the first reason in one sentence; the whole explanation is computed on demand
}

// TaskGroup is a set of tasks that live and die together on one node, Count times.
type TaskGroup struct {
	Name             string
	Count            int
	Constraints      []Constraint      `json:",omitempty"`
	Affinities       []Affinity        `json:",omitempty"`
	Spreads          []Spread          `json:",omitempty"` // stand before the job's
	Meta             map[string]string `json:",omitempty"`
	Networks         []Network         `json:",omitempty"` // at most one
	RestartPolicy    RestartPolicy
	ReschedulePolicy ReschedulePolicy
	Update           UpdateStrategy
	EphemeralDisk    EphemeralDisk
	Tasks            []Task
	Volumes          map[string]VolumeRequest `json:",omitempty"` // from level 3 on
	Migrate          MigrateStrategy          `json:",omitzero"`  // from level 3 on
	Services         []Service                `json:",omitempty"` // from level 3 on
	// between the end of its services and the first signal to its tasks; from level 3 on
	ShutdownDelay time.Duration `json:",omitempty"`
	DependsOn     []Dependency  `json:",omitempty"` // what it waits for before it starts; from level 3 on
	// after which its node ends an allocation that still runs, which then has failed; 0 for never; from level 3 on
	MaxRunDuration time.Duration `json:",omitempty"`
	Disconnect     *Disconnect   `json:",omitempty"` // from level 3 on
	// allocations of a batch job that run at once; 0 for all; from level 3 on
	MaxParallel int `json:",omitempty"`
}

// Task is one container, or one process.
type Task struct {
	Name          string
	Driver        string            // as written in the job: docker, podman, containerd, exec, raw_exec, fake
	User          string            `json:",omitempty"`
	Config        map[string]any    `json:",omitempty"` // the driver's; JSON values only
	Env           map[string]string `json:",omitempty"`
	Meta          map[string]string `json:",omitempty"`
	Constraints   []Constraint      `json:",omitempty"`
	Affinities    []Affinity        `json:",omitempty"`
	Resources     Resources
	RestartPolicy RestartPolicy // inherited from the group where the task has none
	LogConfig     LogConfig
	Leader        bool          // its end stops its siblings
	KillTimeout   time.Duration // between the kill signal and SIGKILL
	KillSignal    string        // "" means the driver's default, SIGTERM
	Templates     []Template    `json:",omitempty"` // from level 3 on
	VolumeMounts  []VolumeMount `json:",omitempty"` // from level 3 on
	Services      []Service     `json:",omitempty"` // from level 3 on
	Lifecycle     *Lifecycle    `json:",omitempty"` // from level 3 on; nil for a main task
	// between the end of its services and the kill signal; from level 3 on
	ShutdownDelay time.Duration `json:",omitempty"`

	DispatchPayload *DispatchPayload `json:",omitempty"` // from level 3 on
	Artifacts       []Artifact       `json:",omitempty"` // from level 3 on
}

// Constraint restricts placement to nodes for which "LTarget Operand RTarget" holds. Targets may be interpolated:
// ${attr.kernel.name}, ${node.datacenter}, ${meta.rack}.
type Constraint struct {
	LTarget string
	RTarget string
	Operand string // one of the Operand constants
}

// Operands of a Constraint.
const (
	OperandEqual            = "="
	OperandNotEqual         = "!="
	OperandLess             = "<"
	OperandLessOrEqual      = "<="
	OperandGreater          = ">"
	OperandGreaterOrEqual   = ">="
	OperandRegexp           = "regexp"
	OperandVersion          = "version"
	OperandSemver           = "semver"
	OperandSetContains      = "set_contains" // also written set_contains_all
	OperandSetContainsAny   = "set_contains_any"
	OperandIsSet            = "is_set"
	OperandIsNotSet         = "is_not_set"
	OperandDistinctHosts    = "distinct_hosts"
	OperandDistinctProperty = "distinct_property" // RTarget is the number allowed per value, "" means 1
)

// Network is what a group asks of its node's network.
type Network struct {
	// NetworkHost, or from level 3 on NetworkBridge or NetworkNone; "" until Snapshot.ResolveNetworks has set it
	Mode          string
	ReservedPorts []Port `json:",omitempty"` // ports with a static number
	DynamicPorts  []Port `json:",omitempty"` // ports that the scheduler picks

	Hostname string     `json:",omitempty"` // of containers in the allocation's own network; from level 3 on
	DNS      *DNSConfig `json:",omitempty"` // for containers, instead of what names services; from level 3 on
	// whose allocations reach the group's: SERVICE, NAMESPACE/SERVICE, AllowIngress; none: everybody's; from level 3 on
	AllowFrom []string `json:",omitempty"`
}

// DNSConfig is what containers find in their resolv.conf.
type DNSConfig struct {
	Servers  []string `json:",omitempty"`
	Searches []string `json:",omitempty"`
	Options  []string `json:",omitempty"`
}

// Port is one port of a Network.
type Port struct {
	Label string
	Value int `json:",omitempty"` // the static host port; 0 for a dynamic one
	To    int `json:",omitempty"` // the port at the allocation's own address; 0 or -1 means the host port
	// which of the node's addresses it is opened on; "" is the node's own; from level 3 on
	HostNetwork string `json:",omitempty"`
}

// Restart modes: what happens when the attempts of an interval are used up.
const (
	RestartModeFail  = "fail"  // the task has failed
	RestartModeDelay = "delay" // wait for the next interval
)

// RestartPolicy restarts a task on its own node.
type RestartPolicy struct {
	Attempts int           // restarts per Interval
	Interval time.Duration // ≥ 5s
	Delay    time.Duration // before each restart, with up to 25 % jitter
	Mode     string        // RestartModeFail or RestartModeDelay
	// RenderTemplates has each restart render the task's templates again. From level 3 on.
	RenderTemplates bool `json:",omitempty"`
}

// Delay functions of a ReschedulePolicy.
const (
	DelayConstant    = "constant"
	DelayExponential = "exponential"
	DelayFibonacci   = "fibonacci"
)

// ReschedulePolicy replaces a failed allocation on another node.
type ReschedulePolicy struct {
	Attempts      int           // per Interval, unless Unlimited
	Interval      time.Duration // ≥ 15s when Attempts > 0
	Delay         time.Duration // ≥ 5s
	DelayFunction string        // DelayConstant, DelayExponential or DelayFibonacci
	MaxDelay      time.Duration // cap of the growing delay functions
	Unlimited     bool
}

// How the health of an allocation is found out.
const (
	HealthChecks     = "checks"      // its tasks run and their checks pass
	HealthTaskStates = "task_states" // its tasks run
	HealthManual     = "manual"      // a user says so
)

// UpdateStrategy says how a changed job replaces its allocations.
type UpdateStrategy struct {
	MaxParallel int // allocations replaced at a time; 0 means all at once, without a roll-out

	// From level 3 on. Where HealthCheck is "" the job was registered before, or is a batch job: what runs counts as
	// healthy, and nothing has a deadline.
	HealthCheck     string        `json:",omitempty"` // HealthChecks, HealthTaskStates or HealthManual
	MinHealthyTime  time.Duration `json:",omitempty"` // for which an allocation must be healthy to count
	HealthyDeadline time.Duration `json:",omitempty"` // within which an allocation must be healthy, or it is unhealthy
	// within which one more allocation must be healthy; 0: none may fail
	ProgressDeadline time.Duration `json:",omitempty"`
	// allocations of the new version beside the old ones, before any goes
	Canary      int           `json:",omitempty"`
	AutoPromote bool          `json:",omitempty"` // go on when all canaries are healthy
	AutoRevert  bool          `json:",omitempty"` // register the last stable version again when the roll-out fails
	Stagger     time.Duration `json:",omitempty"` // of system jobs: at least so long between nodes
	// allocations beyond the count that may start before old ones stop, a promise; nil: as many as there is room for
	MaxSurge *int `json:",omitempty"`
}

// MigrateStrategy says how allocations are moved that have to leave their nodes. Without HealthCheck it is MaxParallel
// 1.
type MigrateStrategy struct {
	MaxParallel     int
	HealthCheck     string        `json:",omitempty"` // HealthChecks or HealthTaskStates
	MinHealthyTime  time.Duration `json:",omitempty"`
	HealthyDeadline time.Duration `json:",omitempty"`
}

// DefaultDiskMB is the SizeMB of a group that asks for none. Nobody is held to it: jobs were written before there was a
// limit.
const DefaultDiskMB = 300

// EphemeralDisk is the disk an allocation's directory may fill.
type EphemeralDisk struct {
	SizeMB int // MiB
	// the next allocation gets the data, on the same node where it can be placed there; from level 3 on
	Sticky  bool `json:",omitempty"`
	Migrate bool `json:",omitempty"` // also on another node, as a copy; from level 3 on
}

// LogConfig bounds what a task's log files keep.
type LogConfig struct {
	MaxFiles      int
	MaxFileSizeMB int // MiB per file
	Disabled      bool
}

// Affinity is a wish: nodes for which "LTarget Operand RTarget" holds are liked more, or less where the weight is
// negative.
type Affinity struct {
	LTarget string
	RTarget string
	Operand string // one of the Operand constants but distinct_hosts and distinct_property
	Weight  int    // -100..100, not 0
}

// Constraint is the affinity's condition without its weight.
func (a *Affinity) Constraint() Constraint {
	return Constraint{LTarget: a.LTarget, RTarget: a.RTarget, Operand: a.Operand}
}

// Spread asks for a group's allocations to be spread over the values that nodes have for an attribute: by the targets'
// percentages, or evenly where there are none.
type Spread struct {
	Attribute string // such as ${node.datacenter}
	// 1..100, against the group's other spreads; together they are one score, whatever their sum
	Weight       int
	SpreadTarget []SpreadTarget `json:",omitempty"`
}

// SpreadTarget is the part of the allocations that nodes with one value are to have. What the targets leave of 100 %
// belongs to the values that no target names.
type SpreadTarget struct {
	Value   string
	Percent int // 0..100, together at most 100
}

// Group returns the group of that name, or nil.
func (j *Job) Group(name string) *TaskGroup {
	for i := range j.TaskGroups {
		if j.TaskGroups[i].Name == name {
			return &j.TaskGroups[i]
		}
	}
	return nil
}

// Task returns the task of that name, or nil.
func (g *TaskGroup) Task(name string) *Task {
	for i := range g.Tasks {
		if g.Tasks[i].Name == name {
			return &g.Tasks[i]
		}
	}
	return nil
}

// spec is the job without what the cluster adds to it.
func (j *Job) spec() *Job {
	s := *j
	s.Stop = false
	s.Purge = false
	s.Blocked = nil
	s.Version, s.SubmitTime = 0, 0
	s.CreateIndex = 0
	s.ModifyIndex = 0
	s.JobModifyIndex = 0
	s.Rollout = nil
	s.Reason = ""
	s.VersionTag = nil
	s.Runs = nil
	s.StartIndex = 0
	s.Stack = ""
	s.SubmittedBy = ""
	return &s
}

// SpecEqual reports whether two jobs ask for the same, whatever the cluster has added to them.
func (j *Job) SpecEqual(o *Job) bool { return sameJSON(j.spec(), o.spec()) }

// DriverOf returns the name of the driver that runs a task, which is its key in Node.Drivers.
func DriverOf(t *Task) string { return CanonicalDriver(t.Driver) }

// CanonicalDriver maps a driver name in a job file to the driver that implements it: docker and podman to containerd,
// and raw_exec to exec. Other names are returned unchanged.
func CanonicalDriver(name string) string {
	switch name {
	case "docker", "podman":
		return "containerd"
	case "raw_exec":
		return "exec"
	}
	return name
}
