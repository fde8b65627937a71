package sched

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/status"
	"github.com/drover-io/drover/status/failfast"
)

// A user's new version needs a database migration, which is its before_deploy command. The version runs nowhere until a
// one-off job has run that command successfully. Only the groups that the command depends on are deployed earlier.

// beforePlacementGrace is how long a deployment with fail_fast waits for a node that can run its command.
const beforePlacementGrace = 30 * time.Second

// gateBeforeDeploy delays the groups that follow the command.
func gateBeforeDeploy(d *jobDiff) {
	if !d.job.Rollout.AwaitsBefore() || d.job.Stop {
		return
	}

	d.beforeWait = d.beforeObstacle()
	w := wait{reason: "waits for the before_deploy command", progress: cmp.Or(d.beforeWait, "it has not succeeded")}
	needed := neededByBefore(d.job)
	for _, g := range d.groups {
		switch name, from := g.spec.group.Name, d.snap.FallbackVersion(d.job, g.spec.group.Name); {
		case g.retained || slices.Contains(needed, name):
		case from != nil && d.equivalent(from, d.job, name):
			g.waits.add(waitToFinish, wait{})
		default:
			g.waits.add(waitToRun, w)
		}
	}
}

// startsNothingYet reports whether all new groups wait for the command or a snapshot, so that those they replace can
// keep running.
func (d *jobDiff) startsNothingYet() bool {
	isNew := func(group string) bool { return d.snap.FallbackVersion(d.job, group) == nil }
	r := d.job.Rollout
	return r.AwaitsSnapshots() || (r.AwaitsBefore() && !slices.ContainsFunc(neededByBefore(d.job), isNew))
}

// neededByBefore returns the job's groups that the group with the command depends on, even indirectly.
func neededByBefore(j *state.Job) []string {
	own, _ := j.BeforeTask()
	names := []string{own.Name}
	for i := 0; i < len(names); i++ {
		for _, on := range j.Group(names[i]).DependsOn {
			if on.On(j) == j.ID && j.Group(on.Group) != nil && !slices.Contains(names, on.Group) {
				names = append(names, on.Group)
			}
		}
	}
	return names[1:]
}

// beforeObstacle returns why the command cannot start yet, or "". It records the jobs that the deployment waits for.
func (d *jobDiff) beforeObstacle() string {
	await := func(id string) { d.awaited = append(d.awaited, state.JobKey{Namespace: d.job.Namespace, ID: id}) }
	switch r := d.job.Rollout; {
	case r.Ended():
		return ""
	case r.Before.JobID != "":
		await(r.Before.JobID)
		return ""
	}

	if due := d.snap.DueSnapshots(d.job); len(due) > 0 {
		d.retryAlways = true // the writers of the volume may belong to other jobs
		return d.snapshotWait(due[0]).reason
	}
	if a := d.snap.RunningBefore(d.job); a != nil {
		await(a.JobID)
		return status.DescribeEarlierCommand(d.snap, a)
	}

	own, _ := d.job.BeforeTask()
	for _, on := range d.job.Dependencies(own) {
		await(on.On(d.job))
		on.Ordered = on.Ordered || on.On(d.job) == d.job.ID // its update would interrupt the command
		if progress := dependencyProgress(d.snap, d.job, on); progress != "" {
			return dependencyWait(d.job, on, progress).String()
		}
	}
	return ""
}

// advanceBefore starts the command or records its result, and reports whether it has changed the rollout.
func (d *jobDiff) advanceBefore() bool {
	next := *d.job.Rollout
	if !next.AwaitsBefore() || next.Ended() {
		return false
	}

	before := *next.Before
	start := before.JobID == "" && d.beforeWait == "" && next.Status == state.RolloutRunning
	before.Waiting = d.beforeWait
	if before.JobID != "" {
		var failure string
		if before.Done, failure = d.beforeResult(d.snap.Job(d.job.Namespace, before.JobID)); failure != "" {
			next.Status, next.Description = state.RolloutFailed, "the before_deploy command "+failure
		}
	}

	// Nothing has changed: the command still waits for the same reason, or is still running.
	if !start && !next.Ended() && before == *next.Before {
		return false
	}

	next.Before = &before
	d.rollout = d.rolloutChange(next)
	d.rollout.StartBefore = start
	return true
}

// beforeResult reports whether the command has succeeded, or else why it has failed. Neither is set while it runs.
func (d *jobDiff) beforeResult(run *state.Job) (done bool, failure string) {
	if run == nil || run.OneOff == nil {
		return false, "was purged"
	}

	own, _ := d.job.BeforeTask()
	a := status.OneOffAlloc(d.snap, run)
	due, late := d.commandDue(run, a), fmt.Sprintf("timed out after %s", run.TaskGroups[0].MaxRunDuration)
	switch {
	case a != nil && status.CommandSucceeded(a, run.OneOff.Task):
		return true, ""
	case run.Stop:
		return false, "was stopped"
	case a == nil && run.Blocked != nil:
		late = "cannot be placed: " + run.Blocked.Reason
		if d.job.FailsFast(own) {
			due = min(due, run.Blocked.Since+int64(beforePlacementGrace))
		}
	case a == nil: // it has not been planned yet
	case d.snap.ClientStatus(a) == state.ClientLost:
		return false, fmt.Sprintf("was lost with node %s, and may have run in part", a.NodeName)
	case a.TerminalDesired():
		return false, "was stopped: " + a.DesiredDescription
	case a.TerminalClient() && d.now < due: // later, the node has ended it for its timeout
		return false, "failed: " + status.DescribeCommandFailure(run, a)
	case a.ClientStatus == state.ClientPending:
		task := a.TaskStates.Map()[run.OneOff.Task]
		late += " without starting" + lastMessage(task)
		if faults := failfast.OfTask(run.OneOff.Task, task, true); d.job.FailsFast(own) && len(faults) > 0 {
			due, late = min(due, a.ClientModifyTime+int64(faults[0].After)), "failed: "+faults[0].Reason
		}
	}

	if d.hasPassed(due) {
		return false, late
	}
	return false, ""
}

func lastMessage(t state.TaskState) string {
	if len(t.Events) == 0 {
		return ""
	}
	return ": " + t.Events[len(t.Events)-1].Message
}

// settleOneOff reports whether the slot belongs to a one-off job and has had its only allocation.
func (g *groupDiff) settleOneOff(d *jobDiff, s *slot) bool {
	if d.job.OneOff == nil || (status.OneOffAlloc(d.snap, d.job) == nil && !d.isPastCommand()) {
		return false
	}

	for _, a := range s.live {
		if a.Migrate {
			d.addStop(a, because("stopped at a user's request"))
		} else {
			d.live = append(d.live, a)
			g.keep++
		}
	}
	if len(s.live) == 0 {
		g.finished++
	}
	return true
}

// isPastCommand reports whether a one-off job is a command that no deployment waits for. Its allocation may have been
// garbage collected.
func (d *jobDiff) isPastCommand() bool {
	parent := d.snap.Job(d.job.Namespace, d.job.ParentID)
	return d.job.OneOff.Kind == state.OneOffBefore && (parent == nil || !parent.Rollout.AwaitsBefore() ||
		parent.Rollout.Ended() || parent.Rollout.Before.JobID != d.job.ID)
}

// afterBefore returns the job as it will be once it has its snapshots and its command has succeeded. A dry run shows
// the steps from then on.
func afterBefore(j *state.Job) *state.Job {
	if !j.Rollout.AwaitsBefore() && !j.Rollout.AwaitsSnapshots() {
		return j
	}

	j = new(*j)
	j.Rollout = new(*j.Rollout)
	j.Rollout.Before, j.Rollout.Snapshots = nil, nil
	return j
}
