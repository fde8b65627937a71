package state

import "github.com/drover-io/drover/state/feature"

// FailsFast reports whether the job's deployment fails at a fault of a group that waiting does not fix. A rollback
// never does, because it has no version left to return to.
func (j *Job) FailsFast(g *TaskGroup) bool {
	return (g.Update.FailFast || j.FailFastRequested) && !j.AutoReverted()
}

// FailsAtPreparation reports whether the job's deployment fails as soon as a preparation of a group has failed.
// Otherwise the node retries until the progress deadline.
func (j *Job) FailsAtPreparation(g *TaskGroup) bool {
	hasDeadline := g.Update.ProgressDeadline > 0 || g.Pod != nil
	return !hasDeadline || j.FailsFast(g)
}

// RequestFailFast sets Job.FailFastRequested, if the job has this version and is being deployed.
type RequestFailFast struct {
	Namespace string
	JobID     string
	Version   uint64
	Time      int64
}

func (c RequestFailFast) info() commandInfo {
	return commandInfo{kind: "RequestFailFast", level: feature.FailFastRequests, at: c.Time}
}

func (c RequestFailFast) apply(t *tx) (any, error) {
	old := t.next.Job(c.Namespace, c.JobID)
	if old != nil && old.Version == c.Version && old.Rollout != nil && !old.Rollout.Ended() {
		j := *old
		j.FailFastRequested = true
		t.putJob(&j)
	}
	return Done{Index: t.index}, nil
}
