package snaprestore

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"github.com/drover-io/drover/internal/suggest"
	"github.com/drover-io/drover/state"
)

var errUndone = errors.New("has already been reverted with its data")

// DefaultTarget returns the version that served before a job's latest update. Failed attempts count as one update, and
// rollbacks without the data as none. next is the first version after the target.
func DefaultTarget(snap *state.Snapshot, j *state.Job) (target, next *state.Job, err error) {
	all := slices.Collect(snap.Deployments(j))
	history := suggest.Inline("job history", j.Namespace, j.ID)

	// firstOf returns the position of the oldest version that has the tasks of the one at a position.
	firstOf := func(i int) (first int) {
		for k := i; k < len(all); k++ {
			if SameTasks(all[k].Job, all[i].Job) {
				first = k
			}
		}
		return first
	}

	var update *state.Deployment
	for i, d := range all {
		stepsBack := d.Job.AutoReverted() || (i+1 < len(all) && firstOf(i) > firstOf(i+1))
		switch {
		case update != nil && served(d.Rollout):
			return d.Job, all[i-1].Job, nil
		case update != nil || stepsBack || !slices.ContainsFunc(d.Rollout.Snapshots, used):
		case d.Rollout.Undone: // a repeated command must not discard more
			return nil, nil, fmt.Errorf("revert job %q: version %d %w; to restore again, name the version to return "+
				"to: %w", j.ID, d.Job.Version, errUndone, state.ErrConflict)
		default:
			update = d
		}
	}

	if update == nil {
		return nil, nil, ErrNoSnapshot("job", j.ID)
	}
	return nil, nil, fmt.Errorf("revert job %q: no version before %d is known to have served; name one of the "+
		"versions that %s lists: %w", j.ID, update.Job.Version, history, state.ErrConflict)
}

// DefaultStackTarget is like DefaultTarget for the latest update of any job of a stack. The data returns to what it was
// before the Raft index until, which differs from the time of the stack version if a rollback has served since.
func DefaultStackTarget(snap *state.Snapshot, k *state.Stack) (version, until uint64, err error) {
	var base *state.Job
	var refusal error
	for j := range snap.JobsOfStack(k.Namespace, k.Name) {
		switch target, next, err := DefaultTarget(snap, j); {
		case errors.Is(err, errUndone): // the older updates of other jobs must stay
			return 0, 0, err
		case err != nil:
			refusal = err
		case next.JobModifyIndex > until:
			base, until = target, next.JobModifyIndex
		}
	}
	if base == nil {
		return 0, 0, cmp.Or(refusal, ErrNoSnapshot("stack", k.Name))
	}

	matches := func(member state.StackJob) bool {
		v := snap.JobVersion(k.Namespace, member.ID, member.Version)
		return member.ID == base.ID && member.Version <= base.Version && v != nil && SameTasks(v, base)
	}
	for _, v := range k.Versions {
		later := slices.ContainsFunc(v.Jobs, func(member state.StackJob) bool {
			v := snap.JobVersion(k.Namespace, member.ID, member.Version)
			return v != nil && v.JobModifyIndex >= until
		})
		if !later && slices.ContainsFunc(v.Jobs, matches) {
			return v.Version, until, nil
		}
	}
	return 0, 0, fmt.Errorf("revert stack %q: none of its versions has version %d of job %q, which served before the "+
		"latest update; name one with --to: %w", k.Name, base.Version, base.ID, state.ErrConflict)
}

// ErrNoSnapshot returns the error for a job or stack that has no data to revert.
func ErrNoSnapshot(kind, name string) error {
	return fmt.Errorf("revert %s %q: it has no snapshot to return to, because no later version has run with pool "+
		"volumes in update.snapshot; revert it without --data: %w", kind, name, state.ErrConflict)
}

func used(u state.UpdateSnapshot) bool { return u.Used }

func served(r *state.Rollout) bool {
	for _, g := range r.Groups {
		if g.Best > 0 && (r.Status == state.RolloutSuccessful || r.Proven) {
			return true
		}
	}
	return r.Worked
}

// SameTasks reports whether two versions of a job have the same groups and tasks, apart from their sizes.
func SameTasks(a, b *state.Job) bool {
	differs := func(g state.TaskGroup) bool { return !state.SameWork(a, b, g.Name) && !state.Resizable(a, b, g.Name) }
	return len(a.TaskGroups) == len(b.TaskGroups) && !slices.ContainsFunc(a.TaskGroups, differs)
}
