package verdict

import (
	"slices"

	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/status"
	"github.com/drover-io/drover/status/failfast"
)

// Goal is the state in which a job's verdict is state.VerdictSucceeded.
type Goal string

// Values of Goal.
const (
	// Deployed is the goal of `drover job run`. A new job must be ready, and an update must have been deployed.
	Deployed Goal = "deployed"
	// Verified is the goal of a region that others wait for. Even a new job must be healthy and have been deployed.
	Verified Goal = "verified"

	// These are the goals of `drover job wait`, which keeps waiting while allocations fail or cannot be placed.
	Running  Goal = "running"
	Complete Goal = "complete"
	Healthy  Goal = "healthy"
	Dead     Goal = "dead"
	Stopped  Goal = "stopped"
)

// Goals returns the names of all goals, the default first.
func Goals() []string {
	return []string{
		string(Deployed), string(Verified), string(Running), string(Complete), string(Healthy), string(Dead),
		string(Stopped),
	}
}

// FollowsChange reports whether a goal is that of a command that has changed the job.
func (g Goal) FollowsChange() bool { return g == Deployed || g == Verified }

// Query says what a verdict is about.
type Query struct {
	Goal     Goal
	FailFast bool // judge all groups as with update.fail_fast
}

// Explainer is the type of sched.Explain. Only the scheduler knows the target nodes of a system or sysbatch job, and
// what fits.
type Explainer func(snap *state.Snapshot, namespace, jobID string, now int64) *state.Explanation

// Of returns the verdict on the current version of a job at the cluster time now.
func Of(snap *state.Snapshot, j *state.Job, now int64, explain Explainer, q Query) state.Verdict {
	in := Input{
		Job: j, Now: now, Status: snap.JobStatus(j), Condition: status.OfJob(snap, j),
		Version: func(v uint64) *state.Job { return snap.JobVersion(j.Namespace, j.ID, v) },
	}
	in.Reschedules = func(id string) bool {
		a := snap.Alloc(id)
		return !snap.Exited(a) && Reschedules(j, a, in.Version(a.JobVersion))
	}
	if NeedsTargets(j) {
		in.Targets = explain(snap, j.Namespace, j.ID, now)
	}

	outcomeOf := snap.Outcomes()
	for a := range snap.AllocsByJob(j.Namespace, j.ID) {
		o := outcomeOf(a)
		x := Alloc{
			ID: a.ID, Name: a.Name, TaskGroup: a.TaskGroup, Index: a.Index, JobVersion: a.JobVersion,
			CreateIndex: a.CreateIndex, DesiredStatus: a.DesiredStatus, ClientStatus: snap.ClientStatus(a),
			Canary: a.Canary, Health: a.Health, Ready: o.NotReady == "", Healthy: o.Healthy,
			CreateTime: a.CreateTime, ClientModifyTime: a.ClientModifyTime,
			OnProbation: o.Healthy && failfast.OnProbation(snap, j, a, now),
		}
		if a.DesiredStatus == state.DesiredRun {
			x.TaskStates = a.TaskStates.Map()
		}
		if a.IsToRun() {
			x.Resizing, x.ResizeError = a.Resizing(), a.ResizeError()
		}
		in.Allocs = append(in.Allocs, x)
	}

	// A batch allocation that finishes makes room for the next one, but Job.Blocked says so only after the next pass.
	v := in.Verdict(q)
	givesUp := v.Code == state.VerdictFailed && q.FailFast && v.Total.Unplaced > 0
	if (v.Code == state.VerdictUnplaced || givesUp) && state.RunsToEnd(j.Type) {
		if slices.ContainsFunc(explain(snap, j.Namespace, j.ID, now).Groups, placesMore) {
			v.Code, v.Reason = state.VerdictInProgress, Summary(j, v.Total)
		}
	}
	return v
}

// placesMore reports whether the scheduler would now place an allocation of a group.
func placesMore(g state.GroupExplanation) bool {
	empty := g.Wanted - g.Placed - g.Complete - g.GivenUp
	onlyQueueWaits := len(g.Waits) <= min(g.Queued, 1) // a queue is one of the waits
	return onlyQueueWaits && empty > g.Unplaced+g.Queued+g.Delayed
}

// Input is everything that a verdict depends on. Of reads it from a snapshot.
type Input struct {
	Job       *state.Job
	Now       int64  // cluster time
	Status    string // see state.Snapshot.JobStatus
	Condition state.JobCondition
	Allocs    []Alloc
	Targets   *state.Explanation // set if NeedsTargets

	Version     func(uint64) *state.Job   // returns nil for a version that is no longer stored
	Reschedules func(allocID string) bool // see Reschedules
}

// NeedsTargets reports whether the number of a job's allocations depends on the nodes.
func NeedsTargets(j *state.Job) bool { return state.OnEveryNode(j.Type) && !j.Stop }

// Reschedules reports whether the limited reschedule policy of job j allows another attempt after allocation a. own is
// the version of a, and may be nil.
func Reschedules(j *state.Job, a *state.Alloc, own *state.Job) bool {
	group := a.TaskGroup
	wasLast := own != nil && own.IsBatchPod(group) && own.Group(group).ReschedulePolicy.Exhausted(a)
	return !wasLast && !j.Group(group).ReschedulePolicy.Exhausted(a)
}

// Alloc is an allocation. Its fields mean the same as those of api.AllocListItem.
type Alloc struct {
	ID, Name, TaskGroup string
	Index               int
	JobVersion          uint64
	CreateIndex         uint64
	Canary              bool

	CreateTime, ClientModifyTime int64 // cluster time

	DesiredStatus, ClientStatus string
	TaskStates                  map[string]state.TaskState // needed only if it should run

	Health                      state.Health
	Ready, Healthy, OnProbation bool
	Resizing                    bool
	ResizeError                 string
}

// active reports whether an allocation is pending or running on a reachable node.
func (x *Alloc) active() bool {
	return x.ClientStatus == state.ClientPending || x.ClientStatus == state.ClientRunning
}

func (x *Alloc) shouldRun() bool { return x.active() && x.DesiredStatus == state.DesiredRun }

func (x *Alloc) terminal() bool { return x.finished() || x.ClientStatus == state.ClientLost }

func (x *Alloc) finished() bool {
	return x.ClientStatus == state.ClientComplete || x.ClientStatus == state.ClientFailed
}
