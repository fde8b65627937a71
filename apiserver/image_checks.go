package apiserver

import (
	"context"
	"errors"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/images"
	"github.com/drover-io/drover/internal/errs"
	"github.com/drover-io/drover/state"
)

const (
	// checksPerCommit keeps a state.RecordImageChecks below the size limit of a command.
	checksPerCommit = 50
	// readerCheckInterval is the least time between two of the readerChecks of a namespace.
	readerCheckInterval = time.Minute
)

// listOutdated checks the tags of the jobs that the caller may read. It records the results like a scheduled check.
func listOutdated(c *call) ([]state.NewerImage, error) {
	snap := c.s.b.State.Snapshot()
	switch {
	case snap.Passive():
		return nil, api.NewError(api.CodeConflict, "see `drover backup resume --help`",
			"a passive cluster does not check for newer images")
	case !snap.SchedulerConfig().ChecksImages():
		return nil, api.NewError(api.CodeConflict, "an operator can turn them on with `drover operator scheduler "+
			"set-config --image-checks`", "checks for newer images are turned off in this cluster")
	}

	var uses []images.Use
	mayQuery := map[string]bool{} // by namespace
	for j := range c.visibleJobs(snap) {
		if _, known := mayQuery[j.Namespace]; !known {
			mayQuery[j.Namespace] = c.grant.Allows(api.CapSubmitJob, j.Namespace) || c.s.readerChecks.take(j.Namespace)
		}
		if mayQuery[j.Namespace] {
			uses = append(uses, images.Followed(snap, j)...)
		}
	}

	ctx, cancel := context.WithTimeout(c.ctx, pinTimeout)
	defer cancel()
	results := c.s.findNewer(ctx, c.s.ownResolver(ctx, snap), uses)
	if err := c.s.recordResults(c.ctx, results); err != nil {
		return nil, err
	}

	checked, out := c.s.b.State.Snapshot(), []state.NewerImage{}
	for j := range c.visibleJobs(checked) {
		out = append(out, images.NewerOrUnchecked(checked, j)...)
	}
	c.index = checked.Index()
	return withCutOff(out, results), nil
}

// withCutOff adds the results that were not recorded to a list of findings.
func withCutOff(found []state.NewerImage, results []images.CheckResult) []state.NewerImage {
	for _, r := range results {
		if !r.CutOff {
			continue
		}

		i := slices.IndexFunc(found, func(n state.NewerImage) bool {
			return n.Namespace == r.Job.Namespace && n.JobID == r.Job.ID && n.Image == r.Image
		})
		if i < 0 {
			i = len(found)
			found = append(found, state.NewerImage{
				Namespace: r.Job.Namespace, JobID: r.Job.ID, Image: r.Image, Digest: r.Digest,
			})
		}
		found[i].Error = r.Error
	}
	return found
}

// readerChecks limits the checks for callers who may only read, so that they cannot use up the quota of a login.
type readerChecks struct{ recent sync.Map } // a set of namespaces

// take reports whether a namespace may be checked now. Otherwise its rows are at most readerCheckInterval old.
func (r *readerChecks) take(namespace string) bool {
	_, isRecent := r.recent.LoadOrStore(namespace, true)
	if !isRecent {
		time.AfterFunc(readerCheckInterval, func() { r.recent.Delete(namespace) })
	}
	return !isRecent
}

// watchTags implements images.Watcher.
func (s *Server) watchTags(ctx context.Context, schedule *images.CheckSchedule) error {
	snap := s.b.State.Snapshot()
	if snap.Passive() {
		return nil
	}
	if !snap.SchedulerConfig().ChecksImages() {
		return s.recordChecks(ctx, func(snap *state.Snapshot, _ int64) (put, remove []state.ImageCheck) {
			for row := range snap.ImageChecks() {
				remove = append(remove, *row)
			}
			return nil, remove
		})
	}

	var err error
	for _, namespace := range schedule.DueNamespaces(snap, snap.Date(s.b.Now())) {
		err = errs.First(err, s.checkTags(ctx, namespace, func(images.Use) bool { return true }))
	}

	announced := false
	err = errs.First(err, s.recordChecks(ctx, func(snap *state.Snapshot, now int64) (put, _ []state.ImageCheck) {
		put = images.Announce(snap, now)
		announced = len(put) > 0
		return put, nil
	}))
	if announced { // the notification lists the jobs that have not been updated yet
		return err
	}
	return errs.First(err, s.updateNextJob(ctx, schedule))
}

// checkTags checks the selected tags of a namespace, and deletes the rows of those that are no longer used.
func (s *Server) checkTags(ctx context.Context, namespace string, selects func(images.Use) bool) error {
	snap := s.b.State.Snapshot()
	uses := images.FollowedIn(snap, namespace)
	selected := slices.Collect(filtered(slices.Values(uses), selects))
	if err := s.recordResults(ctx, s.findNewer(ctx, s.ownResolver(ctx, snap), selected)); err != nil {
		return err
	}

	return s.recordChecks(ctx, func(snap *state.Snapshot, now int64) (_, remove []state.ImageCheck) {
		return nil, images.UnusedChecks(snap, namespace, images.FollowedIn(snap, namespace), now)
	})
}

func (s *Server) recordResults(ctx context.Context, results []images.CheckResult) error {
	if err := ctx.Err(); err != nil { // the registries are not the cause of the failures
		return err
	}
	return s.recordChecks(ctx, func(snap *state.Snapshot, now int64) (put, _ []state.ImageCheck) {
		return images.RecordChecks(snap, results, now), nil
	})
}

// recordChecks stores and deletes the rows that change returns for the current state and cluster time.
func (s *Server) recordChecks(
	ctx context.Context, change func(snap *state.Snapshot, now int64) (put, remove []state.ImageCheck),
) error {
	s.imageChecks.Lock()
	defer s.imageChecks.Unlock()

	var cmds []state.RecordImageChecks
	put, remove := change(s.b.State.Snapshot(), s.b.Now())
	for rows := range slices.Chunk(put, checksPerCommit) {
		cmds = append(cmds, state.RecordImageChecks{Put: rows})
	}
	for rows := range slices.Chunk(remove, checksPerCommit) {
		cmds = append(cmds, state.RecordImageChecks{Delete: rows})
	}

	for _, cmd := range cmds {
		snap := s.b.State.Snapshot()
		cmd.Term, cmd.Time = snap.LeadTerm(), s.b.Now()
		cmd.Jobs = images.AffectedJobs(snap, cmd)
		if err := s.proposeOwn(ctx, cmd); err != nil {
			return err
		}
	}
	return nil
}

// updateNextJob starts the automatic update that is due, if there is one.
func (s *Server) updateNextJob(ctx context.Context, schedule *images.CheckSchedule) error {
	snap := s.b.State.Snapshot()
	job := schedule.NextJob(snap, snap.Date(s.b.Now()))
	if job == nil {
		return nil
	}

	// The last check may be hours old, and the image may have been withdrawn since.
	own := images.Pinned(job)
	err := s.checkTags(ctx, job.Namespace, func(u images.Use) bool {
		return slices.ContainsFunc(own, func(o images.Use) bool { return o.Name == u.Name })
	})
	snap = s.b.State.Snapshot()
	current := snap.Job(job.Namespace, job.ID)
	if err != nil || current == nil || current.JobModifyIndex != job.JobModifyIndex {
		return err
	}

	job, date := current, snap.Date(s.b.Now())
	due := images.DueUpdates(snap, job, date)
	if len(due) == 0 {
		return nil
	}

	refusal := s.updateAutomatically(ctx, snap, job, due)
	if refusal == nil || errors.Is(refusal, state.ErrIndexMismatch) || ctx.Err() != nil {
		return nil
	}
	s.log.Warn("cannot update a job to newer images", "namespace", job.Namespace, "job", job.ID, "error", refusal)
	schedule.Postpone(job, date)
	return s.recordChecks(ctx, func(snap *state.Snapshot, _ int64) (put, _ []state.ImageCheck) {
		return images.RefuseUpdate(snap, due, refusal), nil
	})
}

func (s *Server) updateAutomatically(
	ctx context.Context, snap *state.Snapshot, old *state.Job, due []state.NewerImage,
) error {
	var pins []api.ImagePin
	for _, u := range images.Followed(snap, old) {
		isOwn := func(n state.NewerImage) bool { return n.Image == u.Image && n.Digest == u.Digest }
		if i := slices.IndexFunc(due, isOwn); i >= 0 {
			pins = append(pins, pinOf(u, due[i].Newest))
		}
	}

	cmd := s.imageUpdate(snap, old, pins)
	next := cmd.Jobs[0].Job
	if err := s.ownResolver(ctx, snap).CheckNotOlder(ctx, &s.platforms, time.Now(), old, next); err != nil {
		return err
	}
	if err := s.describeOwn(ctx, snap, next); err != nil {
		return err
	}

	// A refused update is not proposed, so that its retries do not fill the log.
	c := s.ownCall(ctx)
	c.rt, c.r = &route{admission: admitJobs}, new(http.Request).WithContext(ctx)
	_, refusal := tryCommand(snap, cmd)
	if err := errs.First(refusal, c.admit(cmd)); err != nil {
		return err
	}
	return s.proposeOwn(ctx, state.By{Actor: images.UpdateActor, Command: cmd})
}
