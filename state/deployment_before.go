package state

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/drover-io/drover/state/feature"
)

// BeforeDeploy is a command that must succeed before a deployment starts or replaces allocations. From level 6 on.
type BeforeDeploy struct {
	Command string        // a script for sh -c
	Timeout time.Duration // includes placement and the download of the image
}

// BeforeRun is the progress of a deployment's BeforeDeploy command.
type BeforeRun struct {
	JobID string `json:",omitempty"` // the one-off job; "" until the leader has started it
	Done  bool   `json:",omitempty"` // it has succeeded
	// Waiting says why it cannot start yet.
	Waiting string `json:",omitempty"`
}

// Limits of BeforeDeploy.
const (
	maxBeforeBytes   = 64 << 10
	maxBeforeTimeout = 7 * 24 * time.Hour
)

// BeforeTask returns the task that has a BeforeDeploy command and its group, or nil.
func (j *Job) BeforeTask() (*TaskGroup, *Task) {
	for i := range j.TaskGroups {
		g := &j.TaskGroups[i]
		for k := range g.Tasks {
			if g.Tasks[k].BeforeDeploy != nil {
				return g, &g.Tasks[k]
			}
		}
	}
	return nil, nil
}

func (j *Job) hasBefore() bool {
	g, _ := j.BeforeTask()
	return g != nil
}

// AwaitsBefore reports whether the version must not run, because its command has not succeeded. r may be nil.
func (r *Rollout) AwaitsBefore() bool { return r != nil && r.Before != nil && !r.Before.Done }

// planBefore decides whether the rollout of the new version j, which was submitted as spec, runs the command.
func (t *tx) planBefore(old, spec, j *Job, scales bool) {
	r := j.Rollout
	if r == nil || !j.hasBefore() {
		return
	}

	unchanged := old != nil && !old.Purge && old.Rollout != nil && sameRelease(old, j)
	switch {
	case unchanged && old.Rollout.AwaitsBefore() && (scales || !old.Rollout.Ended()):
		r.Before, r.Status, r.Description = old.Rollout.Before, old.Rollout.Status, old.Rollout.Description
	case unchanged && (scales || !old.Rollout.unsuccessful()), t.next.restoresRelease(old, spec):
	default:
		r.Before, r.Overdue = &BeforeRun{}, false
		if r.Ended() { // only the command has changed
			r.Status, r.Description, r.Fresh = RolloutRunning, "", false
		}
		for name, g := range r.Groups { // see CountInForce
			if !r.Fresh && old.Group(name) != nil {
				g.Count = old.CountInForce(old.Group(name))
				r.Groups[name] = g
			}
		}
	}
}

// sameRelease reports whether a has the command and all tasks of b, which must have a command.
func sameRelease(a, b *Job) bool {
	a, b = a.spec(), b.spec()
	_, from := a.BeforeTask()
	_, to := b.BeforeTask()
	differs := func(g TaskGroup) bool { return !SameWork(a, b, g.Name) }
	return from != nil && from.BeforeDeploy.Command == to.BeforeDeploy.Command &&
		!slices.ContainsFunc(b.TaskGroups, differs)
}

// restoresRelease reports whether spec is a copy of a stored version that was allowed to run, as in a rollback.
func (s *Snapshot) restoresRelease(old, spec *Job) bool {
	if old == nil || old.Purge || spec.CreateIndex != old.CreateIndex {
		return false
	}

	// A later version has the result if the job was scaled during the command.
	allowed := func(v *Job) bool {
		migrated := v.Rollout != nil && !v.Rollout.AwaitsBefore() && !v.Rollout.Undone
		return v.Version >= spec.Version && migrated && sameRelease(v, spec)
	}
	return allowed(old) || slices.ContainsFunc(s.JobVersions(old.Namespace, old.ID), allowed)
}

// startBefore starts the command of a job, which must be a private copy with a private rollout.
func (t *tx) startBefore(j *Job) {
	g, task := j.BeforeTask()
	if g == nil || t.next.RunningBefore(j) != nil || len(t.next.DueSnapshots(j)) > 0 {
		return
	}

	id := fmt.Sprintf("%s/%s-%d", j.ID, OneOffBefore, j.Version)
	for n := t.index; len(t.next.JobVersions(j.Namespace, id)) > 0; n++ {
		id = fmt.Sprintf("%s/%s-%d-%d", j.ID, OneOffBefore, j.Version, n)
	}

	run := t.next.oneOffOf(j, g.Name, task.Name, id, OneOffBefore)
	run.OneOffTask().setCommand("sh", "-c", task.BeforeDeploy.Command)
	own := &run.TaskGroups[0]
	own.MaxRunDuration, own.FailOnTimeout = task.BeforeDeploy.Timeout, true
	own.Singleton = g.Singleton || t.next.mayLease(run)
	t.startOneOff(run)
	t.useSnapshotsForBefore(j, g)
	j.Rollout.Before = &BeforeRun{JobID: id}
}

// mayLease reports whether a one-off job can be a singleton without excluding nodes, or other writers of its volumes.
func (s *Snapshot) mayLease(run *Job) bool {
	for n := range s.Nodes() {
		if n.Status == NodeStatusReady && n.Attributes[AttrNoFencing] != "" {
			return false
		}
	}
	return !slices.ContainsFunc(s.VolumeRequests(run, &run.TaskGroups[0]), func(r VolumeRequest) bool {
		return s.SingletonExcludes(s.Volume(s.VolumeKey(run.Namespace, r.SourceOf(0), r.Named())), &r)
	})
}

// RunningBefore returns an allocation that may be running a BeforeDeploy command of the job, or of a purged job with
// its ID, or nil. It scans the keys of all jobs.
func (s *Snapshot) RunningBefore(j *Job) *Alloc {
	prefix := j.ID + "/" + OneOffBefore + "-"
	for k := range s.JobsOfAllocs() {
		if k.Namespace != j.Namespace || !strings.HasPrefix(k.ID, prefix) {
			continue
		}
		for a := range s.AllocsByJob(k.Namespace, k.ID) {
			if s.mayRunBefore(a) {
				return a
			}
		}
	}
	return nil
}

func (s *Snapshot) mayRunBefore(a *Alloc) bool {
	run := s.JobVersion(a.Namespace, a.JobID, a.JobVersion)
	return run != nil && run.OneOff != nil && run.OneOff.Kind == OneOffBefore && s.mayRun(a)
}

// isObsoleteBefore reports whether run is an unfinished command that no deployment waits for. The next deployment
// waits for one that has started, because a migration may not survive an interruption.
func (s *Snapshot) isObsoleteBefore(parent, run *Job) bool {
	if run.OneOff.Kind != OneOffBefore || s.JobStatus(run) == JobStatusDead {
		return false
	}

	r := parent.Rollout
	precedesSnapshot := r.AwaitsSnapshots() && s.meta.Level >= feature.DefaultSnapshots
	if !(r.AwaitsBefore() || precedesSnapshot) || r.Ended() {
		return true
	}
	for a := range s.AllocsByJob(run.Namespace, run.ID) {
		if s.ClientStatus(a) == ClientRunning {
			return false
		}
	}
	return !r.AwaitsBefore() || r.Before.JobID != run.ID
}

func (v validation) beforeDeploy(j *Job, g *TaskGroup) {
	const at = "before_deploy"
	for i := range g.Tasks {
		t := &g.Tasks[i]
		if t.BeforeDeploy == nil {
			continue
		}

		v.task = t.Name
		switch _, first := j.BeforeTask(); {
		case j.Type != JobTypeService:
			v.errorf(at, "is only valid for service jobs, not %s jobs; use a prestart task", j.Type)
		case first != t:
			v.errorf(at, "is already set in task %q, and a job has only one; join the commands with &&", first.Name)
		case !g.RollsOut():
			v.errorf(at, "requires deployments; set update.max_parallel to 1 or more")
		case len(j.ID) > maxParentBytes:
			v.errorf(at, "requires a job ID of at most %d bytes", maxParentBytes)
		}

		b := t.BeforeDeploy
		v.commandLine(at, strings.TrimSpace(b.Command), nil)
		if len(b.Command) > maxBeforeBytes {
			v.errorf(at+".command", "must be at most %d bytes; move the script into the image", maxBeforeBytes)
		}
		if b.Timeout < minRunDuration || b.Timeout > maxBeforeTimeout {
			v.errorf(at+".timeout", "must be between 1s and 168h, got %s", b.Timeout)
		}
	}
}
