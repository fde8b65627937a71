package state

// Verdict says whether the current version of a job has reached a goal, and what its allocations are doing. It is
// derived on reads and never stored.
type Verdict struct {
	Version uint64
	Code    VerdictCode
	Reason  string // for people
	// Deployment is empty if the version has none. Code can differ from it: a new job succeeds as soon as it runs, and
	// an update only once the old allocations have stopped.
	Deployment  DeploymentVerdict `json:",omitzero"`
	Total       VerdictCounts
	Groups      map[string]VerdictCounts // includes removed groups that have allocations
	Allocations []VerdictAlloc           `json:",omitempty"`
}

// DeploymentVerdict says how a deployment stands or ended.
type DeploymentVerdict struct {
	Code   VerdictCode
	Reason string `json:",omitempty"` // for people
}

// VerdictCode classifies a Verdict or a DeploymentVerdict.
type VerdictCode string

// Values of VerdictCode.
const (
	VerdictInProgress        VerdictCode = "in_progress"
	VerdictAwaitingPromotion VerdictCode = "awaiting_promotion" // the canaries of all groups are healthy
	VerdictSucceeded         VerdictCode = "succeeded"
	VerdictFailed            VerdictCode = "failed"
	VerdictCancelled         VerdictCode = "cancelled" // the job was stopped, or a newer version was registered

	// Deployments only.
	VerdictPaused    VerdictCode = "paused"
	VerdictOverdue   VerdictCode = "overdue"   // it has missed its progress deadline, but continues
	VerdictRecovered VerdictCode = "recovered" // it failed, but all its allocations became healthy later

	// Jobs only.
	VerdictAwaitingNodes VerdictCode = "awaiting_nodes" // a sysbatch job has work left only on unavailable nodes
	VerdictUnplaced      VerdictCode = "unplaced"
	VerdictCannotStart   VerdictCode = "cannot_start" // the old allocations keep running while a node retries
	VerdictNotReady      VerdictCode = "not_ready"
	VerdictAllocsFailed  VerdictCode = "allocations_failed"
	VerdictInterrupted   VerdictCode = "interrupted" // a sysbatch job has ended without finishing on every node
)

// VerdictCounts counts allocations by state. Each wanted allocation is in exactly one of the fields from Running to
// Unknown. The later fields overlap with those.
type VerdictCounts struct {
	Wanted      int
	Running     int // running, and as ready as the goal requires
	Stabilizing int // running, but not yet counted in Running
	Starting    int
	Complete    int // completed successfully
	Failed      int
	NotReady    int // not expected to become ready
	Outdated    int // of a version that is being replaced
	Missing     int // not placed yet
	Unknown     int // on an unreachable node

	Stopping   int // no longer wanted, but not yet stopped
	Surplus    int // the part of Stopping that has not been told to stop
	Superseded int // outdated and not told to stop, including canaries and those that run beside their replacement
	Unplaced   int // the part of Outdated, Missing, Failed and Retained that cannot be placed
	Retained   int // of an older version, but up to date
	Queued     int // the part of Missing that waits because of the group's max_parallel
}

// VerdictAlloc is an allocation that a Verdict counts as running, stabilizing, starting, not ready or failed.
type VerdictAlloc struct {
	ID        string
	TaskGroup string
	State     string // running, stabilizing, starting, not_ready or failed
	// Awaits is "checks" if healthy_deadline limits how long its checks may take to pass, and "image_check" if the
	// HEALTHCHECK of its image has no result yet. It is "uptime" if it has only just started.
	Awaits string `json:",omitempty"`
}
