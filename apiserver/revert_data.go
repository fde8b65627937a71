package apiserver

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/internal/errs"
	"github.com/drover-io/drover/internal/wording"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/volumes/snaprestore"
)

func revertDataHandlers() handlers {
	return handlers{
		"job.revert.data":       withBody(revertJobData),
		"stack.revert.data":     withBody(revertStackData),
		"volume.restore.read":   respond(readSnapshotRestore),
		"volume.restore.cancel": respond(cancelSnapshotRestore),
	}
}

// dataRevert is a revert with data whose jobs have passed their checks.
type dataRevert struct {
	version uint64
	jobs    []snaprestore.Revert
	command func(*state.SnapshotRestore) state.Command
	applied func() *api.ApplyResponse // describes the write at call.index
}

func revertJobData(c *call, req *api.DataRevertRequest) (*api.DataRevertResponse, error) {
	return c.revertData(req, "job", func(snap *state.Snapshot, version *uint64) (*dataRevert, error) {
		old, err := c.job(snap)
		if err != nil {
			return nil, err
		}

		revert := snaprestore.Revert{Job: old}
		if version == nil {
			if revert, err = snaprestore.Default(snap, old); err != nil {
				return nil, err
			}
			version = &revert.Target.Version
		}

		spec, warnings, err := revertedSpec(snap, old, *version)
		if err != nil {
			return nil, err
		}
		cmd, err := c.updateCommand(snap, old, spec, nil)
		cmd.PausesSource = snap.PausedByRevert(old.Namespace, old.Stack) != nil
		warnings = append(warnings, sourceNotices(snap, old.Namespace, old.Stack)...)

		target := snap.JobVersion(old.Namespace, old.ID, *version)
		revert.Target, revert.Base = target, target
		if target.CreateIndex != old.CreateIndex {
			err = api.NewError(api.CodeConflict, "restore a snapshot with `drover volume restore`",
				"version %d is from before job %s was purged, so its data is unknown", *version, old.ID)
		}

		return &dataRevert{
			version: *version, jobs: []snaprestore.Revert{revert},
			command: func(r *state.SnapshotRestore) state.Command {
				cmd.Restore = r
				return cmd
			},
			applied: func() *api.ApplyResponse {
				out := c.applyResponse([]state.JobKey{{Namespace: old.Namespace, ID: old.ID}})
				out.Warnings = warnings
				return out
			},
		}, err
	})
}

func revertStackData(c *call, req *api.DataRevertRequest) (*api.DataRevertResponse, error) {
	return c.revertData(req, "stack", func(snap *state.Snapshot, to *uint64) (_ *dataRevert, err error) {
		k := snap.Stack(c.opts.namespace, c.id())
		if k == nil {
			return nil, errStackNotFound(c.opts.namespace, c.id())
		}

		var version, until uint64
		if to != nil {
			version = *to
		} else if version, until, err = snaprestore.DefaultStackTarget(snap, k); err != nil {
			return nil, err
		}

		plan, err := c.planStackRevert(snap, &api.StackRevertRequest{Version: version, SkipJobs: true})
		if err != nil {
			return nil, err
		}
		after, err := tryCommand(snap, plan.cmd)
		if err != nil {
			return nil, err
		}

		return &dataRevert{
			version: version, jobs: snaprestore.StackReverts(snap, after, k, version, until),
			command: func(r *state.SnapshotRestore) state.Command {
				plan.cmd.Restore = r
				return plan.cmd
			},
			applied: func() *api.ApplyResponse { return c.stackRevertResponse(plan) },
		}, nil
	})
}

// revertPlanner returns the revert to a version, or the default one if that is nil.
type revertPlanner func(snap *state.Snapshot, version *uint64) (*dataRevert, error)

// revertData checks the revert of a "job" or a "stack", and commits it unless the request is a dry run.
func (c *call) revertData(req *api.DataRevertRequest, kind string,
	plan revertPlanner) (*api.DataRevertResponse, error) {
	snap := c.s.b.State.Snapshot()
	if err := c.checkVolumeWrite(c.opts.namespace); err != nil {
		return nil, err
	}
	if first := c.repeatedRevert(snap); first != nil {
		return first, nil
	}

	revert, err := plan(snap, req.Version)
	if why, ok := errors.AsType[snaprestore.NoDefault](err); ok {
		choices := c.revertChoices(snap, kind, plan)
		return nil, api.NewError(api.CodeConflict, choices, "revert %s %q: %s", kind, c.id(), why)
	} else if err != nil {
		return nil, err
	}
	r, err := snaprestore.Plan(snap, revert.jobs)
	if err != nil {
		return nil, err
	}
	if len(r.Volumes) == 0 {
		return nil, snaprestore.ErrNoSnapshot(kind, c.id())
	}

	r.RequestID, r.Version, r.Repeat = c.requestID, revert.version, c.revertCommand(kind, req.Version)
	out := &api.DataRevertResponse{Version: revert.version, Restore: *restoreView(snap, r)}
	out.Notes = snaprestore.Notes(snap, revert.jobs, r)
	if out.Stops, err = c.checkRestore(snap, r); err != nil {
		return nil, err
	}

	if err := c.checkRevertFits(snap, revert, r); err != nil {
		return nil, err
	}

	out.Digest = revert.digest(r, out.Stops)
	if req.Digest != "" && req.Digest != out.Digest {
		return nil, api.NewError(api.CodeConflict, "run the command again to see what it would do now",
			"nothing was reverted, because %s %s, its snapshots or the users of its volumes have changed", kind, c.id())
	}

	cmd := revert.command(r)
	if req.DryRun {
		_, err := tryCommand(snap, cmd)
		return out, errs.First(c.admit(cmd), err)
	}
	if _, err := c.commit(cmd); err != nil {
		return nil, err
	}

	snap = c.s.b.State.Snapshot()
	if started := restoreAt(snap, c.index); started != nil {
		out.Restore = *restoreView(snap, started)
	}
	out.Applied = revert.applied()
	return out, nil
}

// checkRevertFits refuses to stop a service whose reverted version would find no node.
func (c *call) checkRevertFits(snap *state.Snapshot, revert *dataRevert, r *state.SnapshotRestore) error {
	// No job may use a volume that a canceled restore has left undecided, and only this restore ends that.
	undecided := func(v state.RestoredSnapshot) bool { return !snap.VolumeOwner(v.Volume).Pending.IsZero() }
	if slices.ContainsFunc(r.Volumes, undecided) {
		return nil
	}

	after, err := tryCommand(snap, revert.command(nil))
	if err != nil || c.s.b.Decider.Forecast == nil {
		return err
	}

	for _, job := range revert.jobs {
		old, next := job.Job, after.Job(job.Job.Namespace, job.Job.ID)
		if old.Type != state.JobTypeService || old.Stop || next == nil || next.Stop {
			continue
		}

		outcome := c.s.b.Decider.Forecast(after, next, old, c.s.b.Now())
		if outcome != nil && len(outcome.Unplaced) > 0 {
			why := strings.TrimSuffix(describeUnplaced(outcome.Unplaced[0]), ".")
			return api.NewError(api.CodeConflict, "make room for it or, to revert anyway, first run "+
				wording.InlineCommand("job stop", old.Namespace, old.ID),
				"nothing was reverted, because job %s could not start again. %s", old.ID, why)
		}
	}
	return nil
}

// revertCommand returns the command line of a revert with data. version may be nil.
func (c *call) revertCommand(kind string, version *uint64) string {
	verb, args := kind+" revert --data", []string{c.id()}
	if version != nil && kind == "stack" {
		verb += fmt.Sprint(" --to ", *version)
	} else if version != nil {
		args = append(args, fmt.Sprint(*version))
	}
	return wording.Command(verb, c.opts.namespace, args...)
}

// maxRevertChoices limits the commands in a refusal.
const maxRevertChoices = 10

// revertChoices returns the commands that name a version to revert to, each with the age of its data. It leaves out
// the versions that have failed, and those that would be refused.
func (c *call) revertChoices(snap *state.Snapshot, kind string, plan revertPlanner) string {
	var versions []uint64
	if kind == "stack" {
		for _, v := range snap.Stack(c.opts.namespace, c.id()).Versions {
			versions = append(versions, v.Version)
		}
	} else {
		for _, v := range snap.JobVersions(c.opts.namespace, c.id()) {
			versions = append(versions, v.Version)
		}
	}

	var lines []string
	listed := map[string]bool{}
	failed := func(r snaprestore.Revert) bool { return r.Target != nil && r.Target.Rollout.Failed() }
	for _, version := range versions {
		revert, err := plan(snap, &version)
		if err != nil || slices.ContainsFunc(revert.jobs, failed) {
			continue
		}
		r, err := snaprestore.Plan(snap, revert.jobs)
		if err != nil || len(r.Volumes) == 0 || listed[r.Volumes[0].ID] {
			continue
		}

		v := r.Volumes[0]
		listed[v.ID] = true
		if c.checkRestorable(snap, r) != nil { // retention may have deleted the snapshot
			continue
		}

		age := describeSnapshotAge(time.Duration(snap.Date(c.s.b.Now()) - v.Time))
		lines = append(lines, fmt.Sprintf("\n  %s  # snapshot %s, %s old", c.revertCommand(kind, &version),
			v.Name, age))
		if len(lines) == maxRevertChoices {
			break
		}
	}

	if len(lines) == 0 {
		return "name a version, or revert it without --data"
	}
	return "to restore other data, name its version:" + strings.Join(lines, "")
}

func describeSnapshotAge(age time.Duration) string {
	switch day := 24 * time.Hour; {
	case age < time.Minute:
		return "less than 1m"
	case age < 2*day:
		return wording.Duration(age.Truncate(time.Minute))
	default:
		return fmt.Sprintf("%d days", age/day)
	}
}

// digest identifies what a user has confirmed.
func (d *dataRevert) digest(r *state.SnapshotRestore, stops []state.JobKey) string {
	h := sha256.New()
	fmt.Fprintln(h, d.version, r.Volumes, stops)
	for _, job := range d.jobs {
		fmt.Fprintln(h, job.Job.ID, job.Job.Version, job.Job.Stop)
	}
	return fmt.Sprintf("%.12x", h.Sum(nil))
}

// repeatedRevert returns the response for a request that has been committed before, or nil.
func (c *call) repeatedRevert(snap *state.Snapshot) *api.DataRevertResponse {
	r := findRestore(snap, func(r *state.SnapshotRestore) bool {
		return r.RequestID == c.requestID && len(r.Jobs) > 0 && r.Jobs[0].Namespace == c.opts.namespace
	})
	if r == nil {
		return nil
	}

	var jobs []state.JobKey
	for _, job := range r.Jobs {
		if !job.Removed {
			jobs = append(jobs, state.JobKey{Namespace: job.Namespace, ID: job.ID})
		}
	}
	c.index, c.audited = r.CreateIndex, true
	return &api.DataRevertResponse{Version: r.Version, Restore: *restoreView(snap, r), Applied: c.applyResponse(jobs)}
}
