package state

// JobCondition describes what a job is doing, and whether that is what its user requested. It is derived on reads and
// never stored.
type JobCondition struct {
	Code     JobConditionCode
	Severity JobSeverity
	Summary  string // for people, such as "serving v3; v4 failed"
	Version  uint64 // the job's current version
	// Serving lists the versions that have ready allocations other than canaries, in ascending order. Versions with the
	// same tasks and checks count as one.
	Serving []uint64 `json:",omitempty"`
	Failed  *uint64  `json:",omitempty"` // the version whose deployment failed
	Ready   int      // replicas that have a ready allocation; for a batch job, a running one
	Wanted  int
	Fault   AllocFault `json:",omitempty"` // what is wrong with an allocation, if anything
	// Preparation is set while a working allocation waits for a node to prepare the current version.
	Preparation *Preparation `json:",omitempty"`
}

// JobConditionCode classifies a JobCondition.
type JobConditionCode string

// Values of JobConditionCode. A job has the first that applies.
const (
	JobIsStopped        JobConditionCode = "stopped"
	JobDeploymentFailed JobConditionCode = "deployment_failed"
	JobIsPaused         JobConditionCode = "paused"
	JobAwaitsPromotion  JobConditionCode = "awaiting_promotion"
	JobIsUnplaced       JobConditionCode = "unplaced"
	JobIsDown           JobConditionCode = "down"     // a fault leaves a group without a ready allocation
	JobIsDegraded       JobConditionCode = "degraded" // some allocations have a fault
	JobIsRolledBack     JobConditionCode = "rolled_back"
	JobIsDeploying      JobConditionCode = "deploying"
	JobIsStarting       JobConditionCode = "starting"
	JobIsSleeping       JobConditionCode = "sleeping"
	JobIsScaledToZero   JobConditionCode = "scaled_to_zero"
	JobIsServing        JobConditionCode = "serving"

	// Batch jobs only.
	JobHasFailed  JobConditionCode = "failed"
	JobIsComplete JobConditionCode = "complete"
	JobIsRunning  JobConditionCode = "running"

	// Periodic and parameterized jobs only.
	JobRunFailing     JobConditionCode = "run_failing"
	JobIsScheduled    JobConditionCode = "scheduled"
	JobAwaitsDispatch JobConditionCode = "awaiting_dispatch"
)

// JobSeverity states how urgent a JobCondition is.
type JobSeverity string

// Values of JobSeverity.
const (
	JobSeverityOK      JobSeverity = "ok"
	JobSeverityInfo    JobSeverity = "info"    // a change is in progress
	JobSeverityWarning JobSeverity = "warning" // the job needs attention
	JobSeverityError   JobSeverity = "error"   // the job, or one of its groups, does not work
)

// AllocFault identifies what is wrong with an allocation.
type AllocFault string

// Values of AllocFault.
const (
	AllocCheckFailing    AllocFault = "check_failing"
	AllocVariableMissing AllocFault = "variable_missing"
	AllocCannotStart     AllocFault = "cannot_start" // for example, its image cannot be pulled
	AllocTaskFailed      AllocFault = "task_failed"
	AllocUnhealthy       AllocFault = "unhealthy"
	AllocNodeUnreachable AllocFault = "node_unreachable"
	AllocNodeLost        AllocFault = "node_lost"
)
