package state

import (
	"time"

	"github.com/drover-io/drover/state/cause"
)

// Job types. The type determines what happens when a task exits successfully: a service is restarted, and a batch job
// is complete.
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

// Job is one version of a job specification. JSON names are those of Nomad's API. Package jobspecs fills in the
// defaults of the job file. Apply sets the fields that ClearClusterFields lists, including Defaults, which selects the
// defaults that depend on when the job was first registered.
//
// The diff tags of Job and its nested types give the fields' names in a job file, see DiffJobs.
type Job struct {
	Namespace   string
	ID          string `diff:"id"`
	Name        string
	Type        string // a JobType constant
	Region      string
	Datacenters []string // globs; ["*"] means any
	NodePool    string
	Priority    int               // 1..100, higher first
	AllAtOnce   bool              // place all allocations of a group or none
	Constraints []Constraint      `json:",omitempty" diff:"constraint"`
	Affinities  []Affinity        `json:",omitempty" diff:"affinity"`
	Spreads     []Spread          `json:",omitempty" diff:"spread"`
	Meta        map[string]string `json:",omitempty"`
	TaskGroups  []TaskGroup       `diff:"group"`

	Stop           bool   // the job was stopped; the row remains until it is garbage collected or purged
	Purge          bool   `json:",omitempty"` // delete the row as soon as no allocation is live
	Version        uint64 // starts at 0 and increases when the specification changes
	SubmitTime     int64  // cluster time of the registration, nanoseconds since the Unix epoch
	CreateIndex    uint64 // Raft index of the first registration
	ModifyIndex    uint64 // Raft index of the last change of this row
	JobModifyIndex uint64 // Raft index of the last change by a user; what --check-index compares

	Blocked *Blocked `json:",omitempty"` // set by the leader while allocations cannot be placed

	// From level 3 on.
	Rollout *Rollout `json:",omitempty"` // progress or result of replacing older versions
	Reason  string   `json:",omitempty"` // why the version was created, unless by a plain registration
	// VersionTag is the name that a user gave this version. It is set only in the version's row.
	VersionTag *VersionTag `json:",omitempty"`

	// From level 3 on: see job_periodic.go.
	Periodic                 *Periodic         `json:",omitempty"`
	ParameterizedJob         *ParameterizedJob `json:",omitempty" diff:"parameterized"`
	ParentID                 string            `json:",omitempty" diff:"parent_id"` // the periodic or parameterized job that launched this run
	Payload                  string            `json:",omitempty"`                  // dispatch payload in base64
	DispatchIdempotencyToken string            `json:",omitempty"`
	Runs                     *Runs             `json:",omitempty"` // set by the cluster

	DependsOn []Dependency `json:",omitempty"` // dependencies of all groups
	// StartIndex is the Raft index at which the job was last started, or 0 if it had no dependencies then. From level
	// 6 on, a start after its allocations were stopped always sets it.
	StartIndex uint64 `json:",omitempty"`

	// Stack names the job's stack, until the job is purged or another stack applies it. Set by the cluster. From level
	// 3 on.
	Stack string `json:",omitempty"`

	// KeepFor is how long a finished job is retained; 0 means DefaultKeepFor. From level 3 on.
	KeepFor time.Duration `json:",omitempty"`

	// SubmittedBy identifies who registered this version, see By. Set by the cluster. From level 3 on.
	SubmittedBy string `json:",omitempty"`

	// Scaled records, by group, how counts have changed. Set by the cluster, and only in the job's row. From level 4
	// on.
	Scaled map[string]GroupScale `json:",omitempty"`

	// Replaces lists the pruned jobs whose work this job takes over. Set by the cluster. From level 5 on.
	Replaces []string `json:",omitempty"`

	// Cause is the code for Reason, if it has one, or for the stop of a run. Set by the cluster. From level 5 on.
	Cause cause.Code `json:",omitempty"`

	// PurgeIndex is set if the job was started again before its purge had finished: the allocations that were created
	// before this index belong to the purged job. Set by the cluster. From level 5 on.
	PurgeIndex uint64 `json:",omitempty"`

	// Multiregion is set only until the CLI has expanded the job, which sets RegionalCopy instead.
	Multiregion  *Multiregion  `json:",omitempty"`
	RegionalCopy *RegionalCopy `json:",omitempty" diff:"regional_copy"`

	// ReplacedBy lists the jobs that take over from this pruned job. Although it is stopped, its allocations run until
	// those jobs are prepared. Set by the cluster, and cleared once none is left. From level 6 on.
	ReplacedBy []string `json:",omitempty"`

	// Defaults is the feature level whose defaults the job's containers use, or 0 for those before level 6. Set by the
	// cluster for a new job, and kept by its later versions and runs. From level 6 on.
	Defaults int `json:",omitempty"`

	// Origin is set by the cluster when it applies Kubernetes manifests. From level 6 on.
	Origin *Origin `json:",omitempty"`

	// PodVariables lists, by group, the variables that pods use. Set by the cluster. From level 6 on.
	PodVariables map[string][]PodVariable `json:",omitempty"`

	// PolicyChanged is set once a version has changed the network policy of a pod, which replaces no allocation. Nodes
	// keep the policy that an allocation started with, so NetAccess overrides it from then on. Set by the cluster. From
	// level 6 on.
	PolicyChanged bool `json:",omitempty"`

	// AdoptedPods identifies the pod blocks that groups have gained in place; see IsAdopted. Set by the cluster. From
	// level 6 on.
	AdoptedPods []string `json:",omitempty"`

	// OneOff is set by the cluster. From level 6 on.
	OneOff *OneOff `json:",omitempty"`
	// Hold is set by the cluster.
	Hold *HookHold `json:",omitempty"`

	// ImagePlatforms has an entry for each pinned image whose platforms are known. Set by the cluster. From level 7 on.
	ImagePlatforms []ImagePlatforms `json:",omitempty"`
	// ScheduleOf is the job whose GroupSchedule this periodic job or run is for. Set by the cluster. From level 7 on.
	ScheduleOf string `json:",omitempty"`
	// TriedImages lists the digests that the job's tags have had as TAG@DIGEST, newest first, once it has set
	// NewerImagesAuto. No automatic update repeats one. Set by the cluster. From level 7 on.
	TriedImages []string `json:",omitempty"`
	// FailFastRequested applies update.fail_fast to all groups in this version's deployment. Set by the cluster. From
	// level 8 on.
	FailFastRequested bool `json:",omitempty"`
	// DeclaredCounts has the count in the job's file for each group without a scaling block that a user has scaled to
	// another count. Set by the cluster. From level 8 on.
	DeclaredCounts map[string]int `json:",omitempty"`
	// Paused keeps releases from starting a GroupSchedule's job that a user has stopped. From level 8 on.
	Paused bool `json:",omitempty"`
	// ClosesRoutedPorts enables NetTable.ClosedPorts. Set by the cluster. From level 8 on.
	ClosesRoutedPorts bool `json:",omitempty"`
	// NetworksClosed makes the networks of a Compose project block traffic. Set by the cluster for a new project and by
	// CloseNetworks, and kept by its later versions and runs. From level 8 on.
	NetworksClosed bool `json:",omitempty"`
	// PortsOnAllAddresses publishes the ports without a host network on all addresses of the node, and not only on its
	// main one. Set by the cluster for a Compose project, unless an earlier version had such a port without it. From
	// level 8 on.
	PortsOnAllAddresses bool `json:",omitempty"`
	// KeptInternal lists the networks that stay internal after a revert to a version that does not record which are.
	// Set by the cluster. From level 8 on.
	KeptInternal []string `json:",omitempty"`
}

// Blocked records since when, and why, allocations of a job cannot be placed. It is written only when it changes, not
// on every scheduler pass.
type Blocked struct {
	Since  int64          // cluster time, nanoseconds since the Unix epoch
	Groups map[string]int // number of unplaced allocations by task group
	Reason string         // the first reason; the full explanation is computed on demand
}

// TaskGroup is a set of tasks that are placed together on one node, with Count replicas.
type TaskGroup struct {
	Name             string `diff:",label"`
	Count            int
	Constraints      []Constraint      `json:",omitempty" diff:"constraint"`
	Affinities       []Affinity        `json:",omitempty" diff:"affinity"`
	Spreads          []Spread          `json:",omitempty" diff:"spread"` // take precedence over the job's
	Meta             map[string]string `json:",omitempty"`
	Networks         []Network         `json:",omitempty" diff:"network,single"` // at most one
	RestartPolicy    RestartPolicy     `diff:"restart"`
	ReschedulePolicy ReschedulePolicy  `diff:"reschedule"`
	Update           UpdateStrategy
	EphemeralDisk    EphemeralDisk
	Tasks            []Task                   `diff:"task"`
	Volumes          map[string]VolumeRequest `json:",omitempty" diff:"volume"`  // from level 3 on
	Migrate          MigrateStrategy          `json:",omitzero"`                 // from level 3 on
	Services         []Service                `json:",omitempty" diff:"service"` // from level 3 on
	// ShutdownDelay is the time between deregistering the services and signaling the tasks. From level 3 on.
	ShutdownDelay time.Duration `json:",omitempty"`
	DependsOn     []Dependency  `json:",omitempty"` // from level 3 on
	// MaxRunDuration is how long an allocation may run before its node stops it; 0 means no limit. From level 3 on.
	MaxRunDuration time.Duration `json:",omitempty"`
	Disconnect     *Disconnect   `json:",omitempty"` // from level 3 on
	// MaxParallel limits how many allocations of a batch job run concurrently; 0 means no limit. From level 3 on.
	MaxParallel int      `json:",omitempty"`
	Scaling     *Scaling `json:",omitempty"` // from level 4 on
	// Singleton guarantees that at most one allocation of each index runs at any time. From level 4 on.
	Singleton bool `json:",omitempty"`
	// Ordered starts allocations by ascending index, and stops and updates them in reverse. From level 4 on.
	Ordered bool `json:",omitempty"`

	// FailOnTimeout applies the ReschedulePolicy to an allocation that exceeds MaxRunDuration. From level 5 on.
	FailOnTimeout bool `json:",omitempty"`

	Pod      *Pod           `json:",omitempty"` // from level 6 on
	Schedule *GroupSchedule `json:",omitempty"` // from level 7 on
}

// Task is one container or process.
type Task struct {
	Name          string            `diff:",label"`
	Driver        string            // as written in the job: docker, podman, containerd, exec, raw_exec, fake
	User          string            `json:",omitempty"`
	Config        map[string]any    `json:",omitempty"` // driver options; JSON values only
	Env           map[string]string `json:",omitempty"`
	Meta          map[string]string `json:",omitempty"`
	Constraints   []Constraint      `json:",omitempty" diff:"constraint"`
	Affinities    []Affinity        `json:",omitempty" diff:"affinity"`
	Resources     Resources
	RestartPolicy RestartPolicy `diff:"restart"` // inherited from the group by default
	LogConfig     LogConfig     `diff:"logs"`
	Leader        bool          // when this task exits, the group's other tasks are stopped
	KillTimeout   time.Duration // between the kill signal and SIGKILL
	KillSignal    string        // "" means the driver's default, SIGTERM
	Templates     []Template    `json:",omitempty" diff:"template"`     // from level 3 on
	VolumeMounts  []VolumeMount `json:",omitempty" diff:"volume_mount"` // from level 3 on
	Services      []Service     `json:",omitempty" diff:"service"`      // from level 3 on
	Lifecycle     *Lifecycle    `json:",omitempty"`                     // from level 3 on; nil for a main task
	// ShutdownDelay is the time between deregistering the services and sending the kill signal. From level 3 on.
	ShutdownDelay time.Duration `json:",omitempty"`

	DispatchPayload *DispatchPayload   `json:",omitempty"`                                  // from level 3 on
	Artifacts       []Artifact         `json:",omitempty" diff:"artifact"`                  // from level 3 on
	Actions         []Action           `json:",omitempty" diff:"action"`                    // from level 4 on
	ScalingPolicies []TaskScaling      `json:",omitempty" diff:"scaling"`                   // from level 4 on
	CSIPlugin       *CSIPluginConfig   `json:"CSIPluginConfig,omitempty" diff:"csi_plugin"` // from level 4 on
	Identities      []WorkloadIdentity `json:",omitempty" diff:"identity"`                  // from level 4 on

	// From level 5 on.
	Probes  []Probe  `json:",omitempty" diff:"probe"`
	PreStop *PreStop `json:",omitempty"`
	// ExpandEnv is false if ${NAME} stays literal although NAME is an environment variable. nil means true.
	ExpandEnv *bool `json:",omitempty"`

	BeforeDeploy *BeforeDeploy `json:",omitempty"` // from level 6 on
}

// Action is a named command that users run in a task on demand. Only clients read it: they run it with exec.
type Action struct {
	Name    string `diff:",label"`
	Command string
	Args    []string `json:",omitempty"`
}

// Constraint restricts placement to nodes for which "LTarget Operand RTarget" holds. Targets may be interpolated:
// ${attr.kernel.name}, ${node.datacenter}, ${meta.rack}.
type Constraint struct {
	LTarget string `diff:"attribute"`
	RTarget string `diff:"value"`
	Operand string `diff:"operator"` // one of the Operand constants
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

// Network is the network configuration of a task group.
type Network struct {
	// Mode is NetworkHost or, from level 3 on, NetworkBridge or NetworkNone. It may be "" before
	// Snapshot.ResolveNetworks is called.
	Mode          string
	ReservedPorts []Port `json:",omitempty" diff:"port,text=static"`  // ports with a static number
	DynamicPorts  []Port `json:",omitempty" diff:"port,text=dynamic"` // ports that the scheduler picks

	Hostname string     `json:",omitempty"`            // for containers in the allocation's network; from level 3 on
	DNS      *DNSConfig `json:",omitempty" diff:"dns"` // replaces service discovery DNS in containers; from level 3 on
	// AllowFrom is the network policy. Each entry is SERVICE, NAMESPACE/SERVICE or AllowIngress; an empty list allows
	// all traffic. From level 3 on.
	AllowFrom []string `json:",omitempty"`
	// Subdomain makes HOSTNAME.SUBDOMAIN.NAMESPACE.svc.cluster.local the containers' full host name. From level 5 on.
	Subdomain string `json:",omitempty"`
	// DockerDNS makes aliases resolve to a stable address for each replica, and serves DNS at 127.0.0.11 too. From
	// level 6 on.
	DockerDNS bool `json:",omitempty" diff:"docker_dns"`
}

// Restart modes, which apply when the attempts of an interval are exhausted.
const (
	RestartModeFail  = "fail"  // fail the task
	RestartModeDelay = "delay" // wait for the next interval
)

// RestartPolicy controls how a task is restarted on the same node.
type RestartPolicy struct {
	Attempts int           // restarts per Interval
	Interval time.Duration // ≥ 5s
	Delay    time.Duration // before each restart, with up to 25 % jitter
	Mode     string        // RestartModeFail or RestartModeDelay
	// RenderTemplates renders the task's templates again on each restart. From level 3 on.
	RenderTemplates bool `json:",omitempty"`
	// OnFailure restarts a main task only after a failure, and makes its last exit final. From level 6 on.
	OnFailure bool `json:",omitempty"`
}

// Delay functions of a ReschedulePolicy.
const (
	DelayConstant    = "constant"
	DelayExponential = "exponential"
	DelayFibonacci   = "fibonacci"
)

// ReschedulePolicy controls how a failed allocation is replaced on another node.
type ReschedulePolicy struct {
	Attempts      int           // per Interval, unless Unlimited
	Interval      time.Duration // ≥ 15s when Attempts > 0
	Delay         time.Duration // ≥ 5s
	DelayFunction string        // DelayConstant, DelayExponential or DelayFibonacci
	MaxDelay      time.Duration // upper limit for the growing delay functions
	Unlimited     bool
}

// Ways to determine the health of an allocation.
const (
	HealthChecks     = "checks"      // its tasks are running and their checks pass
	HealthTaskStates = "task_states" // its tasks are running
	HealthManual     = "manual"      // a user sets the health
)

// UpdateStrategy controls how allocations are replaced when a job changes.
type UpdateStrategy struct {
	MaxParallel int // allocations replaced at a time; 0 replaces all of them without a rollout

	// From level 3 on. HealthCheck is "" for batch jobs and jobs registered at a lower level. Their running allocations
	// count as healthy, and no deadlines apply.
	HealthCheck     string        `json:",omitempty"` // HealthChecks, HealthTaskStates or HealthManual
	MinHealthyTime  time.Duration `json:",omitempty"` // how long an allocation must stay healthy
	HealthyDeadline time.Duration `json:",omitempty"` // time an allocation has to become healthy
	// ProgressDeadline is the time within which another allocation must become healthy. With 0, the first unhealthy
	// allocation fails the deployment.
	ProgressDeadline time.Duration `json:",omitempty"`
	// Canary is the number of new allocations that run alongside the old ones before any is replaced.
	Canary      int           `json:",omitempty"`
	AutoPromote bool          `json:",omitempty"` // promote when all canaries are healthy
	AutoRevert  bool          `json:",omitempty"` // revert to the last stable version on failure
	Stagger     time.Duration `json:",omitempty"` // minimum time between nodes, for system jobs
	// MaxSurge is the guaranteed number of extra allocations that may start before old ones stop. nil means as many as
	// capacity allows.
	MaxSurge *int `json:",omitempty"`
	// Recreate stops all outdated allocations before any replacement starts. From level 5 on.
	Recreate bool `json:",omitempty"`
	// ImmediateAccess applies the group's routes and network policy to outdated allocations too. From level 5 on.
	ImmediateAccess bool `json:",omitempty"`
	// FailFast fails the deployment at a fault that waiting does not fix. From level 6 on.
	FailFast bool `json:",omitempty"`
	// NoFallback keeps a failed deployment's version where the older one has already stopped. From level 6 on.
	NoFallback bool `json:",omitempty"`
	// FallBackTogether returns even healthy allocations to the older version if any group fails. From level 7 on.
	FallBackTogether bool `json:",omitempty"`
	// Snapshot names further pool volumes of which a snapshot is taken before the group is updated. It is a pointer so
	// that the struct stays comparable; see SnapshotVolumes. From level 7 on.
	Snapshot *[]string `json:",omitempty"`
	// RevertData lets a group with NoFallback return with its data after a crash, as other groups do by default. From
	// level 7 on.
	RevertData bool `json:",omitempty"`
	// NewerImages is what happens when the tag of one of the group's images moves: NewerImagesAuto, NewerImagesNotify
	// or NewerImagesIgnore. "" means NewerImagesNotify. From level 7 on.
	NewerImages string `json:",omitempty"`
	// ImageAge is how long a tag must have kept its new digest before NewerImagesAuto deploys it. From level 7 on.
	ImageAge time.Duration `json:",omitempty"`
}

// MigrateStrategy controls how allocations are moved off a draining node. If HealthCheck is "", they are moved one at a
// time.
type MigrateStrategy struct {
	MaxParallel     int
	HealthCheck     string        `json:",omitempty"` // HealthChecks or HealthTaskStates
	MinHealthyTime  time.Duration `json:",omitempty"`
	HealthyDeadline time.Duration `json:",omitempty"`
}

// DefaultDiskMB is the default EphemeralDisk.SizeMB. It is not enforced, because existing jobs may predate the limit.
const DefaultDiskMB = 300

// EphemeralDisk configures the disk space of an allocation's directory.
type EphemeralDisk struct {
	SizeMB int `diff:"size"` // MiB; 0 neither reserves nor limits space
	// Sticky passes the data to a replacement allocation, which prefers the same node. From level 3 on.
	Sticky  bool `json:",omitempty"`
	Migrate bool `json:",omitempty"` // also copy the data to another node; from level 3 on
}

// LogConfig limits the size of a task's log files.
type LogConfig struct {
	MaxFiles      int
	MaxFileSizeMB int `diff:"max_file_size"` // MiB per file
	Disabled      bool
}

// Affinity is a placement preference. Nodes for which "LTarget Operand RTarget" holds score higher, or lower if the
// weight is negative.
type Affinity struct {
	LTarget string `diff:"attribute"`
	RTarget string `diff:"value"`
	Operand string `diff:"operator"` // any Operand constant except distinct_hosts and distinct_property
	Weight  int    // -100..100, not 0
}

// Constraint returns the affinity's condition without its weight.
func (a *Affinity) Constraint() Constraint {
	return Constraint{LTarget: a.LTarget, RTarget: a.RTarget, Operand: a.Operand}
}

// Spread distributes a group's allocations over the values of a node attribute, according to the targets' percentages
// or, without targets, evenly.
type Spread struct {
	Attribute string `diff:",label,quoted"` // such as ${node.datacenter}
	// Weight is 1..100, relative to the group's other spreads. All spreads together contribute one score.
	Weight       int
	SpreadTarget []SpreadTarget `json:",omitempty" diff:"target"`
}

// SpreadTarget is the desired percentage of allocations on nodes with one attribute value. The remainder goes to the
// values that no target names.
type SpreadTarget struct {
	Value   string `diff:",label,quoted"`
	Percent int    // 0..100, together at most 100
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

// ClearClusterFields resets all fields that the cluster sets, which leaves the job's specification.
// Snapshot.ResolveNetworks reads Version and CreateIndex of a job that was read from the cluster, so call it first.
func (j *Job) ClearClusterFields() {
	j.Stop = false
	j.Purge, j.PurgeIndex = false, 0
	j.Version = 0
	j.SubmitTime = 0
	j.CreateIndex = 0
	j.ModifyIndex = 0
	j.JobModifyIndex = 0
	j.Blocked = nil
	j.Rollout = nil
	j.Reason, j.Cause = "", ""
	j.VersionTag = nil
	j.Runs = nil
	j.StartIndex = 0
	j.Stack = ""
	j.SubmittedBy = ""
	j.restoreDeclaredCounts()
	j.Scaled = nil
	j.Replaces, j.ReplacedBy, j.Hold = nil, nil, nil
	j.Defaults, j.PodVariables, j.PolicyChanged = 0, nil, false
	j.Origin, j.AdoptedPods, j.OneOff = nil, nil, nil
	j.ImagePlatforms, j.ScheduleOf, j.TriedImages = nil, "", nil
	j.FailFastRequested, j.DeclaredCounts, j.Paused = false, nil, false
	j.ClosesRoutedPorts, j.NetworksClosed, j.PortsOnAllAddresses = false, false, false
	j.KeptInternal = nil
}

// spec returns a shallow copy of the job without the fields that the cluster sets.
func (j *Job) spec() *Job {
	s := *j
	s.ClearClusterFields()
	return &s
}

// SpecEqual reports whether two jobs have the same specification, ignoring the fields that the cluster sets.
func (j *Job) SpecEqual(o *Job) bool { return sameJSON(j.spec(), o.spec()) }
