package snaprestore

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/drover-io/drover/internal/wording"
	"github.com/drover-io/drover/state"
)

// NoDefault is the reason why a revert with data needs an explicit version.
type NoDefault string

// Error returns the reason.
func (e NoDefault) Error() string { return string(e) }

func noDefault(format string, args ...any) NoDefault { return NoDefault(fmt.Sprintf(format, args...)) }

const errNoUpdate NoDefault = "it has no snapshot to return to, because no update has run on a pool volume"

// latestUpdate returns the update that a revert with data undoes by default, or a NoDefault.
func latestUpdate(j *state.Job) (*state.LatestUpdate, error) {
	if j.Rollout == nil || j.Rollout.Latest == nil {
		return nil, errNoUpdate
	}

	switch u := j.Rollout.Latest; {
	case u.Restored: // a repeated command must not discard more, or bring back what another job's revert has undone
		return nil, noDefault("the data of job %q has already been restored since its latest update", j.ID)
	case !j.Rollout.UpdateRan():
		return nil, noDefault("the latest update, version %d of job %q, has not run or took no snapshot", u.Version,
			j.ID)
	case u.Target == nil:
		return nil, noDefault("no version of job %q before %d is known to have served", j.ID, u.First)
	case u.Ambiguous && u.First != u.Version:
		return nil, noDefault("parts of job %q have served between its versions %d and %d, so it is unclear which "+
			"of them to undo", j.ID, u.First, u.Version)
	case u.Ambiguous:
		return nil, noDefault("version %d of job %q has returned to earlier tasks, so it is unclear which update to "+
			"undo", u.Version, j.ID)
	default:
		return u, nil
	}
}

// Default returns the revert that undoes the latest update of a job, or a NoDefault.
func Default(snap *state.Snapshot, j *state.Job) (Revert, error) {
	u, err := latestUpdate(j)
	if err != nil {
		return Revert{}, err
	}

	target := snap.JobVersion(j.Namespace, j.ID, *u.Target) // the state retains it
	return Revert{Job: j, Target: target, Base: target, First: u.First}, nil
}

// DefaultStackTarget is like Default for the latest update of any job of a stack. The data returns to what it was
// before the Raft index until, which differs from the time of the stack version if that has served since.
func DefaultStackTarget(snap *state.Snapshot, k *state.Stack) (version, until uint64, err error) {
	base, until, err := stackUpdate(snap, k)
	if err != nil {
		return 0, 0, err
	}

	for j := range snap.JobsOfStack(k.Namespace, k.Name) {
		updated, before := versionBefore(snap, j, base.Job.Rollout.Latest.Index+1), versionBefore(snap, j, until)
		isMember := j.ScheduleOf == "" && !j.Stop && j.ID != base.Job.ID
		if isMember && !state.SameCode(j, updated) && !state.SameCode(j, before) {
			return 0, 0, noDefault("the latest update, version %d of job %q, took no snapshot", j.Version, j.ID)
		}
	}

	matches := func(member state.StackJob) bool {
		v := snap.JobVersion(k.Namespace, member.ID, member.Version)
		return member.ID == base.Job.ID && member.Version <= base.Target.Version && state.SameCode(v, base.Target)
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
	return 0, 0, noDefault("none of its versions has version %d of job %q, which served before the latest update",
		base.Target.Version, base.Job.ID)
}

// stackUpdate returns the default revert of one of the jobs that a stack has updated last, and the Raft index of the
// first attempt. Those of the jobs that have used a snapshot must agree.
func stackUpdate(snap *state.Snapshot, k *state.Stack) (base Revert, until uint64, err error) {
	var newest uint64
	byIndex := map[uint64][]*state.Job{}
	for j := range snap.JobsOfStack(k.Namespace, k.Name) {
		if j.Rollout != nil && j.Rollout.Latest != nil {
			i := j.Rollout.Latest.Index
			newest, byIndex[i] = max(newest, i), append(byIndex[i], j)
		}
	}

	refusal := error(errNoUpdate)
	for _, j := range byIndex[newest] {
		r, err := Default(snap, j)
		if err != nil && (j.Rollout.Latest.Restored || j.Rollout.UpdateRan()) {
			return base, 0, err
		} else if err != nil {
			refusal = err
			continue
		}

		first := snap.JobVersion(j.Namespace, j.ID, r.First).JobModifyIndex
		if until != 0 && first != until {
			return base, 0, noDefault("jobs %q and %q last served before different updates", base.Job.ID, j.ID)
		}
		base, until = r, first
	}

	if until == 0 {
		return base, 0, refusal
	}
	return base, until, nil
}

// versionBefore returns the version that a job had before a Raft index, or nil.
func versionBefore(snap *state.Snapshot, j *state.Job, index uint64) *state.Job {
	for _, v := range snap.JobVersions(j.Namespace, j.ID) {
		if v.JobModifyIndex < index {
			return v
		}
	}
	return nil
}

// ErrNoSnapshot returns the error for a job or stack that has no data to revert.
func ErrNoSnapshot(kind, name string) error {
	return fmt.Errorf("revert %s %q: it has no snapshot to return to, because no later version has run on a pool "+
		"volume; revert it without --data: %w", kind, name, state.ErrConflict)
}

// RevertCommand returns the command that undoes a job's latest update together with its data. See Advice for format.
func RevertCommand(j *state.Job, format func(verb, namespace, id string) string) string {
	if j.Stack != "" {
		return format("stack revert --data", j.Namespace, j.Stack)
	}
	return format("job revert --data", j.Namespace, j.ID)
}

// Command formats a command line for a reader whose settings are unknown.
func Command(verb, namespace, id string) string { return wording.Command(verb, namespace, id) }

// earlierAttempts returns the command that also undoes the attempts after LatestUpdate.Earlier.
func earlierAttempts(j *state.Job, format func(verb, namespace, id string) string) state.Suggested {
	earlier := *j.Rollout.Latest.Earlier
	return state.Suggested{
		Text: fmt.Sprintf("Earlier updates after version %d were rolled back without the data. To undo those as "+
			"well, run", earlier),
		Command: fmt.Sprint(format("job revert --data", j.Namespace, j.ID), " ", earlier),
	}
}

// Notes returns the sentences that tell a user which versions a restore undoes, and which other jobs lose writes.
func Notes(snap *state.Snapshot, reverts []Revert, r *state.SnapshotRestore) (notes []string) {
	for _, revert := range reverts {
		j, first := revert.Job, revert.first()
		switch {
		case len(revert.snapshots(snap)) == 0:
			continue
		case first >= j.Version:
			notes = append(notes, fmt.Sprintf("This undoes version %d of job %q.", j.Version, j.ID))
		default:
			notes = append(notes, fmt.Sprintf("This undoes versions %d to %d of job %q.", first, j.Version, j.ID))
		}

		if u, _ := latestUpdate(j); u != nil && u.Earlier != nil && first > *u.Earlier+1 {
			s := earlierAttempts(j, Command)
			notes = append(notes, s.Text+": "+s.Command)
		}
	}

	stopped := StoppedJobs(snap, r)
	for j := range snap.Jobs() {
		if slices.Contains(stopped, state.JobKey{Namespace: j.Namespace, ID: j.ID}) || !snap.ListsVolumeOf(j, r) {
			continue
		}

		var name string
		if j.Namespace == reverts[0].Job.Namespace { // the user may have no access to the others
			name = fmt.Sprintf("Job %q", j.ID)
		}
		notes = append(notes, cmp.Or(name, "A job of another namespace")+" also takes snapshots of this data. "+
			"It keeps its version, but its later writes and migrations are set aside too.")
	}
	return notes
}

// CheckPrimary returns why the primary node of a pool volume cannot take part in a restore, or nil.
func CheckPrimary(snap *state.Snapshot, v *state.Volume) error {
	if n := snap.Node(v.NodeID); n == nil || n.Status != state.NodeStatusReady {
		return fmt.Errorf("volume %s is unavailable, because %s", v.Name, snap.PrimaryFault(v))
	}
	return nil
}
