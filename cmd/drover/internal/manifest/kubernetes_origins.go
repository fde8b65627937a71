package manifest

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/internal/convert/origin"
	"github.com/drover-io/drover/internal/feature"
	"github.com/drover-io/drover/internal/suggest"
	"github.com/drover-io/drover/state"
)

// manifestSet returns what the cluster needs to check the manifests. It returns nil if there are none, or if the
// leader is too old for that.
func (o *applyOptions) manifestSet() *api.ManifestSet {
	if o.converted == nil || o.oldLeader {
		return nil
	}
	return (*api.ManifestSet)(&o.converted.Manifests)
}

// rejectsManifests reports whether the leader is too old to check manifests. The next request reports other errors.
func rejectsManifests(ctx context.Context, a *cli.App) bool {
	c, err := a.Client()
	if err != nil {
		return false
	}

	_, err = c.CheckApply(ctx, &api.ApplyRequest{Manifests: &api.ManifestSet{}})
	return errors.Is(err, api.ErrInvalid) || errors.Is(err, api.ErrNotFound)
}

// checkOrigins has the cluster check the manifests of a set and keep their counts, or does both in its place.
func (o *applyOptions) checkOrigins(ctx context.Context, a *cli.App, c *api.Client, s *jobSet) error {
	if o.converted == nil {
		isConversion := func(j api.ApplyJob) bool { return origin.IsConversion(j.Job, j.Submission, nil) }
		if !slices.ContainsFunc(s.Jobs, isConversion) {
			return nil
		}

		level, err := clusterLevel(ctx, a)
		if level >= feature.Origins {
			s.Manifests = &api.ManifestSet{} // a job file is complete, whatever wrote it
		}
		return err
	}
	if s.Manifests = o.manifestSet(); s.Manifests != nil {
		return nil
	}

	change := origin.Apply{Manifests: o.converted.Manifests, Stops: s.Stops, Stack: s.Stack, History: s.history}
	change.Finished = func(j *state.Job) bool {
		return slices.ContainsFunc(s.listed, func(item api.JobListItem) bool {
			return item.Namespace == j.Namespace && item.ID == j.ID && item.Status == state.JobStatusDead
		})
	}

	stored, err := o.readStored(ctx, a, c, s)
	if err != nil {
		return err
	}
	s.stored = stored
	for _, key := range cli.SortedKeys(stored) {
		change.Stored = append(change.Stored, stored[key])
	}
	for _, j := range s.Jobs {
		change.Attach(j.Job, stored[origin.Key(j.Job.Namespace, j.Job.ID)])
		change.Jobs = append(change.Jobs, j.Job)
	}

	result, refusal := origin.Check(change)
	if refusal != nil {
		return fmt.Errorf("nothing was applied because %s\n  %s", refusal.Problem(), refusal.Remedy())
	}
	for _, j := range change.Jobs {
		j.Origin = nil
		for _, text := range result.Warnings[j] {
			fmt.Fprintln(a.Err, "Warning:", text)
		}
	}
	return nil
}

// checkRepeats acts in place of an older leader. It refuses to run a Job again with the same images, which must be
// pinned.
func (o *applyOptions) checkRepeats(ctx context.Context, c *api.Client, s *jobSet) error {
	mayRepeat := func(a api.ApplyJob) bool {
		key := origin.Key(a.Job.Namespace, a.Job.ID)
		old := s.stored[key]
		return old != nil && !old.Stop && old.Type == state.JobTypeBatch && !old.StartsRuns() &&
			o.converted.Manifests.Origins[key] != nil && origin.SameImages(a.Job, old, a.Submission)
	}
	if !slices.ContainsFunc(s.Jobs, mayRepeat) {
		return nil
	}

	plan, err := c.PlanApply(ctx, &s.ApplyRequest)
	if err != nil {
		return err
	}

	starts := func(g state.GroupPlan) bool { return g.Place+g.Replace+g.Unplaced+g.Held > 0 }
	for i, p := range plan.Jobs {
		j := s.Jobs[i].Job
		if mayRepeat(s.Jobs[i]) && len(p.Diff) > 0 && slices.ContainsFunc(p.Groups, starts) {
			return fmt.Errorf("nothing was applied because job %q would run again, and the cluster cannot tell "+
				"whether its template has changed\n  To keep its result, --skip the Job without --prune; to run it "+
				"again, first run %s", j.ID, suggest.Inline("job stop", j.Namespace, j.ID))
		}
	}
	return nil
}

// readStored fetches the jobs of a set, and those in their namespaces that are not stopped, by origin.Key.
func (o *applyOptions) readStored(
	ctx context.Context, a *cli.App, c *api.Client, s *jobSet,
) (map[string]*state.Job, error) {
	stored, unreadable := map[string]*state.Job{}, false
	for _, item := range s.listed {
		key := origin.Key(item.Namespace, item.ID)
		applied := o.converted.Manifests.Origins[key] != nil
		if !applied && (item.Stop || item.ParentID != "") {
			continue
		}

		view, _, err := c.Job(ctx, item.ID, api.QueryOptions{Namespace: item.Namespace})
		switch {
		case err == nil:
			stored[key] = view.Job
		case errors.Is(err, api.ErrForbidden) && (o.prune || !applied):
			unreadable = true
		case !cli.IsNotFound(err):
			return nil, err
		}
	}

	if unreadable {
		fmt.Fprintln(a.Err, "Warning: the token may not read jobs, so counts are not kept, and other jobs may keep "+
			"serving the routes that this command closes.")
	}
	return stored, nil
}

// checkWithoutWorkloads refuses an input without workloads if its other objects would change stored jobs.
func (o *applyOptions) checkWithoutWorkloads(ctx context.Context, c *api.Client) error {
	m := o.manifestSet()
	if m == nil || !slices.ContainsFunc(m.Objects, func(x state.OriginObject) bool { return x.Digest != "" }) {
		return nil
	}

	_, err := c.CheckApply(ctx, &api.ApplyRequest{Manifests: m})
	if errors.Is(err, api.ErrForbidden) { // the token may only write variables, and the notes list what is omitted
		return nil
	}
	return err
}
