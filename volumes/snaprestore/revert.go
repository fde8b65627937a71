package snaprestore

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/drover-io/drover/internal/wording"
	"github.com/drover-io/drover/state"
)

// Revert is the part of one job in a revert with data.
type Revert struct {
	Job    *state.Job
	Target *state.Job // nil if the revert of its stack stops it
	// Base is the version whose data returns. It is nil if the job did not exist then.
	Base *state.Job
	// First is the first version whose changes to the data are undone. If it is 0, that is the one after Base.
	First uint64
}

func (r Revert) first() uint64 {
	if r.Base == nil {
		return 0
	}
	return cmp.Or(r.First, r.Base.Version+1)
}

// StackReverts returns the jobs that take part in reverting a stack to a version. after is the state that results from
// the revert without data. until is that of DefaultStackTarget, or 0.
func StackReverts(snap, after *state.Snapshot, k *state.Stack, version, until uint64) (reverts []Revert) {
	to := k.Version(version)
	for next := range after.JobsOfStack(k.Namespace, k.Name) {
		r := Revert{Job: cmp.Or(snap.Job(k.Namespace, next.ID), next)}
		if i := slices.IndexFunc(to.Jobs, func(j state.StackJob) bool { return j.ID == next.ID }); i >= 0 {
			r.Target = snap.JobVersion(k.Namespace, next.ID, to.Jobs[i].Version)
		}

		r.Base = r.Target
		for d := range snap.Deployments(r.Job) {
			beforeUpdate := d.Job.JobModifyIndex < until
			if beforeUpdate || (until == 0 && r.Target == nil && d.Job.SubmitTime <= to.Time) {
				r.Base = d.Job
				break
			}
			if until != 0 {
				r.First = d.Job.Version
			}
		}

		changes := next.JobModifyIndex == after.Index()
		if next.ScheduleOf == "" && (changes || len(r.snapshots(snap)) > 0) {
			reverts = append(reverts, r)
		}
	}
	return reverts
}

// snapshots returns the snapshots that have the volumes as r.Base left them.
func (r Revert) snapshots(snap *state.Snapshot) (all []state.UpdateSnapshot) {
	if r.Base != nil {
		all = snap.SnapshotsAfter(r.Job, r.first()-1)
	} else if known := slices.Collect(snap.Deployments(r.Job)); len(known) > 0 {
		first := known[len(known)-1]
		all = slices.Concat(first.Rollout.Snapshots, snap.SnapshotsAfter(r.Job, first.Job.Version))
	}
	return slices.DeleteFunc(all, func(u state.UpdateSnapshot) bool { return !u.Used })
}

// Plan returns the restore for reverting jobs. It has no volumes if none of them has a snapshot.
func Plan(snap *state.Snapshot, reverts []Revert) (*state.SnapshotRestore, error) {
	plan := &state.SnapshotRestore{}
	for _, r := range reverts {
		plan.Jobs = append(plan.Jobs, r.job(snap))
		for _, u := range r.snapshots(snap) {
			if err := r.check(snap, u); err != nil {
				return nil, err
			}

			// Of the snapshots that several jobs have of a volume, the first has none of their changes.
			i := slices.IndexFunc(plan.Volumes, func(v state.RestoredSnapshot) bool { return v.Volume == u.Volume })
			if i < 0 {
				plan.Volumes = append(plan.Volumes, restored(u))
			} else if u.Time < plan.Volumes[i].Time {
				plan.Volumes[i] = restored(u)
			}
		}
	}
	return plan, nil
}

func restored(u state.UpdateSnapshot) state.RestoredSnapshot {
	return state.RestoredSnapshot{Volume: u.Volume, PoolID: u.PoolID, Name: u.Name, ID: u.ID, Time: u.Time}
}

// check returns an error if a snapshot is missing, or may already have the changes of a version after r.Base.
func (r Revert) check(snap *state.Snapshot, u state.UpdateSnapshot) error {
	o, v := snap.VolumeOwner(u.Volume), snap.Volume(u.Volume)
	refuse := func(why string) error {
		return fmt.Errorf("revert job %q: %s, so its earlier data is unknown; choose a later version, or a "+
			"snapshot from %s: %w", r.Job.ID, why, wording.InlineCommand("volume snapshot list", o.Namespace, o.Name),
			state.ErrConflict)
	}
	if !u.Taken() {
		return refuse(fmt.Sprintf("a version has run without a snapshot of volume %q", o.Name))
	}
	if r.Base == nil || v == nil {
		return nil
	}

	records := func(all []state.UpdateSnapshot) bool {
		return slices.ContainsFunc(all, func(o state.UpdateSnapshot) bool { return o.ID == u.ID })
	}
	for _, d := range slices.Backward(slices.Collect(snap.Deployments(r.Job))) {
		if records(d.Rollout.Snapshots) {
			break
		}

		neverRan := d.Rollout.Unrestored || d.Job.JobModifyIndex < v.CreateIndex
		unguarded := !state.SameCode(d.Job, r.Base) && !r.guards(snap, d, u)
		if d.Job.Version >= r.first() && unguarded && !neverRan {
			return refuse(fmt.Sprintf("version %d took no snapshot of volume %q", d.Job.Version, o.Name))
		}
		if records(d.Rollout.LaterSnapshots) {
			break
		}
	}
	return nil
}

// guards reports whether a version covers a volume of a snapshot's unit. If it has used no snapshot, it has then left
// the volume alone.
func (r Revert) guards(snap *state.Snapshot, d *state.Deployment, u state.UpdateSnapshot) bool {
	return slices.ContainsFunc(r.snapshots(snap), func(other state.UpdateSnapshot) bool {
		isListed := func(use state.VolumeUse) bool {
			return snap.VolumeKey(d.Job.Namespace, use.Name, false) == other.Volume
		}
		isCovered := slices.Contains(d.Rollout.Covered, other.Volume)
		return other.Time == u.Time && (isCovered || slices.ContainsFunc(d.Job.SnapshotUses(), isListed))
	})
}

// job returns the job's entry in the restore. Each changed group is prepared on the node that ran it last.
func (r Revert) job(snap *state.Snapshot) state.RevertedJob {
	job := state.RevertedJob{Namespace: r.Job.Namespace, ID: r.Job.ID, Removed: r.Target == nil, UndoneFrom: r.first()}
	if job.Removed {
		return job
	}
	job.Migrated = !r.Target.Rollout.AwaitsBefore()

	newest := map[string]*state.Alloc{}
	for a := range snap.AllocsByJob(job.Namespace, job.ID) {
		n, other := snap.Node(a.NodeID), newest[a.TaskGroup]
		prepares := n != nil && n.Status == state.NodeStatusReady && n.Attributes[state.AttrPrepares] != ""
		if prepares && !a.TerminalDesired() && (other == nil || a.CreateIndex > other.CreateIndex) {
			newest[a.TaskGroup] = a
		}
	}

	for _, g := range r.Target.TaskGroups {
		if a := newest[g.Name]; a != nil && !state.SameWork(r.Job, r.Target, g.Name) {
			job.Prepare = append(job.Prepare,
				state.Preparation{TaskGroup: g.Name, Index: a.Index, NodeID: a.NodeID, Replaces: a.ID})
		}
	}
	return job
}

// StoppedJobs returns the jobs that a restore stops or keeps from starting, in the order of their keys. A run counts as
// its parent.
func StoppedJobs(snap *state.Snapshot, r *state.SnapshotRestore) (jobs []state.JobKey) {
	stopped := map[state.JobKey]bool{}
	for _, job := range r.Jobs {
		stopped[state.JobKey{Namespace: job.Namespace, ID: job.ID}] = true
	}
	for _, a := range snap.StoppedByRestore(r) {
		k := state.JobKey{Namespace: a.Namespace, ID: a.JobID}
		if j := snap.Job(k.Namespace, k.ID); j != nil && j.ParentID != "" && snap.Job(k.Namespace, j.ParentID) != nil {
			k.ID = j.ParentID
		}
		stopped[k] = true
	}

	for j := range snap.Jobs() {
		k := state.JobKey{Namespace: j.Namespace, ID: j.ID}
		mounts := func(use state.VolumeUse) bool { return r.Covers(snap.VolumeKey(j.Namespace, use.Name, use.Named)) }
		if stopped[k] || (j.StartsRuns() && !j.Stop && slices.ContainsFunc(j.VolumeUses(), mounts)) {
			jobs = append(jobs, k)
		}
	}
	return jobs
}
