package job

import (
	"context"
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/jobspecs/compose"
	"github.com/drover-io/drover/state"
)

// planVolumeDeletion returns the volumes that `job delete --volumes` deletes, after the user has confirmed them. As
// with `docker compose down -v`, external volumes and those that stand for directories are kept.
func planVolumeDeletion(ctx context.Context, a *cli.App, c *api.Client, job api.JobListItem,
	yes bool) ([]string, error) {
	if startsRuns(&job) {
		return nil, errors.New("the job's runs may still use its volumes; delete those with `drover volume delete`")
	}

	q := api.QueryOptions{Namespace: job.Namespace}
	stored, _, err := c.Job(ctx, job.ID, q)
	if err != nil {
		return nil, err
	}
	others, err := otherJobs(ctx, c, job)
	if err != nil {
		return nil, err
	}
	existing, _, err := api.All(ctx, c.Volumes, q)
	if err != nil {
		return nil, err
	}

	var names []string
	for _, v := range existing {
		if v.Volume == nil || v.Deleted {
			continue
		}
		if !mountsVolume(stored.Job, v.Name) && !isCopyOf(stored.Job, v) {
			continue
		}
		if reason := whyKept(v, stored.Job, others); reason != "" {
			fmt.Fprintf(a.Out, "Volume %q is kept, because %s.\n", v.Name, reason)
		} else {
			names = append(names, v.Name)
		}
	}

	switch {
	case len(names) == 0:
		fmt.Fprintln(a.Out, "No volumes to delete.")
	case !yes:
		question := fmt.Sprintf("Delete job %q and the data of %s?", job.ID, strings.Join(names, ", "))
		if err := a.Confirm(question); err != nil {
			return nil, fmt.Errorf("%w; nothing was deleted", err)
		}
	}
	return names, nil
}

// otherJobs reads the other jobs of a job's namespace, including the stopped ones.
func otherJobs(ctx context.Context, c *api.Client, job api.JobListItem) (jobs []*state.Job, err error) {
	q := api.QueryOptions{Namespace: job.Namespace}
	list, _, err := api.All(ctx, c.Jobs, q)
	if err != nil {
		return nil, err
	}

	for _, item := range list {
		if item.ID == job.ID || item.ParentID != "" { // a run has the volumes of its parent
			continue
		}
		view, _, err := c.Job(ctx, item.ID, q)
		if err == nil {
			jobs = append(jobs, view.Job)
		} else if !cli.IsNotFound(err) {
			return nil, err
		}
	}
	return jobs, nil
}

func mountsVolume(j *state.Job, name string) bool {
	return slices.ContainsFunc(j.VolumeUses(), func(u state.VolumeUse) bool {
		matches, _ := path.Match(u.Name, name) // an invalid pattern matches nothing
		return u.Name == name || (u.Dynamic && matches)
	})
}

// isCopyOf reports whether a volume holds read-only files of a Compose project, for any version of its job.
func isCopyOf(j *state.Job, v api.VolumeView) bool {
	return strings.HasPrefix(v.Name, compose.CopyPrefix(j.ID))
}

// whyKept returns why a volume of a job is not deleted with it, or "".
func whyKept(v api.VolumeView, j *state.Job, others []*state.Job) string {
	creates := isCopyOf(j, v)
	for _, g := range j.TaskGroups {
		for _, r := range g.Volumes {
			if !slices.Contains(r.Names(g.MaxCount()), v.Name) {
				continue
			}
			if r.Origin != "" || r.FormerSources != nil {
				return "it holds a mounted directory"
			}
			creates = creates || r.Create
		}
	}

	other := slices.IndexFunc(others, func(o *state.Job) bool { return mountsVolume(o, v.Name) })
	switch {
	case !creates || v.Network != nil:
		return "the job does not create it"
	case other >= 0:
		return fmt.Sprintf("job %q uses it too", others[other].ID)
	case len(v.SharedWith) > 0 || v.Namespace != j.Namespace:
		return "it is shared between namespaces"
	}
	return ""
}

func deleteVolumes(ctx context.Context, a *cli.App, c *api.Client, namespace string, names []string) error {
	var errs []error
	for _, name := range names {
		if _, err := c.DeleteVolume(ctx, name, false, api.WriteOptions{Namespace: namespace}); err != nil {
			errs = append(errs, fmt.Errorf("volume %q was not deleted: %w", name, err))
		} else {
			fmt.Fprintf(a.Out, "Deleting volume %q.\n", name)
		}
	}
	return errors.Join(errs...)
}
