package health

import (
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/volumes/pool/poolplan"
)

// Input is the state that an overview derives from.
type Input struct {
	Snap      *state.Snapshot
	Now       int64 // cluster time
	Scheduler Scheduler
}

// Scheduler provides the scheduler's decisions for the same snapshot and time.
type Scheduler interface {
	// Explain returns why the groups of a job cannot be placed. It evaluates every node, and names only visible jobs.
	Explain(j *state.Job, visible func(namespace string) bool) []state.GroupExplanation
	// Admits returns a test of whether a node satisfies a group's constraints, regardless of its status and load.
	Admits(j *state.Job, g *state.TaskGroup) func(*state.Node) bool
	// UpToDate returns a test of whether an allocation runs the job's version or an equivalent one.
	UpToDate(j *state.Job) func(*state.Alloc) bool
	// CannotWake returns the reason for each sleeping group that has no node to wake on, by group name.
	CannotWake(j *state.Job) map[string]string
	// PoolVolumes returns the problems of pool volumes and storage pools.
	PoolVolumes(visible func(namespace string) bool) poolplan.Findings
}
