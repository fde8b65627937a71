package apply

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/cmd/drover/internal/job"
	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/internal/wording"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/state/varref"
)

// secretsPoll is the time between two looks at a job that is to deploy a changed Secret.
const secretsPoll = 500 * time.Millisecond

func replacesAny(groups []state.GroupPlan) bool {
	return slices.ContainsFunc(groups, func(g state.GroupPlan) bool { return g.Replace > 0 })
}

// secretChange is a Secret that an apply has written.
type secretChange struct {
	api.PlannedSecret
	writtenIndex uint64
}

func (s *secretChange) String() string { return describeVariable(s.Namespace, s.Path) }

// awaitPods monitors the deployments that the written Secrets cause in other jobs than the applied ones.
func awaitPods(ctx context.Context, a *cli.App, c *api.Client, resp *api.ApplyResponse, timeout time.Duration) error {
	started, done := time.Now(), map[state.JobKey]bool{}
	for _, j := range resp.Jobs {
		done[state.JobKey{Namespace: j.Namespace, ID: j.ID}] = true
	}

	var renewed []api.JobRegisterResponse
	for _, planned := range resp.Plan.Secrets {
		if planned.Path == "" || planned.Action == api.PlanKeep {
			continue
		}
		s := &secretChange{PlannedSecret: planned, writtenIndex: resp.Index}
		info, err := s.readUsers(ctx, c)
		if err != nil {
			return err
		}
		if info.JobsHidden {
			a.Warnf("cannot wait for the jobs that use %s: the token may not read them.", s)
		}

		for _, user := range info.Jobs {
			key := state.JobKey{Namespace: s.Namespace, ID: user.JobID}
			if done[key] {
				continue
			}
			j, err := s.awaitRenewal(ctx, a, c, user.JobID, timeout)
			if err != nil && !cli.IsNotFound(err) {
				return err
			}
			done[key] = j != nil
			if j != nil {
				renewed = append(renewed, *j)
			}
		}
	}
	return job.MonitorAll(ctx, a, c, &job.MonitorOptions{Timeout: timeout}, renewed, started)
}

// readUsers returns the jobs that use the variable. It also corrects writtenIndex, because an apply without jobs writes
// each variable at another index.
func (s *secretChange) readUsers(ctx context.Context, c *api.Client) (*api.VariableInfo, error) {
	q := api.QueryOptions{Namespace: s.Namespace}
	history, _, err := c.VariableHistory(ctx, s.Path, q)
	if err != nil {
		return nil, err
	}
	isWritten := func(v api.VariableMetadata) bool { return v.ModifyIndex <= s.writtenIndex }
	if i := slices.IndexFunc(history, isWritten); i >= 0 {
		s.writtenIndex = history[i].ModifyIndex
	}

	info, _, err := c.VariableInfo(ctx, s.Path, q)
	return info, err
}

// awaitRenewal returns the version of a job that has the written values, or nil if the job's pods need none.
func (s *secretChange) awaitRenewal(
	ctx context.Context, a *cli.App, c *api.Client, id string, timeout time.Duration,
) (*api.JobRegisterResponse, error) {
	q, deadline := api.QueryOptions{Namespace: s.Namespace}, time.Now().Add(timeout)
	stale := func(x api.AllocListItem) bool { return slices.Contains(x.StaleVariables, s.Path) }
	for first := true; ; first = false {
		allocs, _, err := api.All(ctx, cli.JobAllocs(c, id), q)
		if err != nil {
			return nil, err
		}
		j, _, err := c.Job(ctx, id, q)
		if err != nil || j.Stop || state.RunsToEnd(j.Type) || !s.affectsPods(j.Job) {
			return nil, err
		}

		if s.isIn(j.Job) {
			return &api.JobRegisterResponse{
				Namespace: j.Namespace, ID: j.ID, Version: j.Version, JobModifyIndex: j.JobModifyIndex,
				Changed: true, Reason: j.Reason, Index: j.JobModifyIndex,
			}, nil
		}
		idle := !slices.ContainsFunc(j.TaskGroups, func(g state.TaskGroup) bool { return g.Count > 0 })
		healthy := func(x api.AllocListItem) bool { return x.Healthy }
		if !slices.ContainsFunc(allocs, stale) && (idle || slices.ContainsFunc(allocs, healthy)) {
			return nil, nil // no version follows a write that undoes a change before its deployment
		}

		if first && j.Rollout != nil && j.Rollout.Status == state.RolloutPaused {
			fmt.Fprintf(a.Out, "The deployment of job %q is paused. Waiting for %s.\n", id,
				wording.InlineCommand("deployment resume", s.Namespace, id))
		}
		if timeout > 0 && time.Now().After(deadline) {
			return nil, fmt.Errorf("job %q has not begun to deploy %s after %s; see %s", id, s, timeout,
				wording.InlineCommand("job status", s.Namespace, id))
		}
		if err := pause.For(ctx, secretsPoll); err != nil {
			return nil, err
		}
	}
}

// isIn reports whether a version of a job has the written values, or later ones.
func (s *secretChange) isIn(j *state.Job) bool {
	return slices.ContainsFunc(j.TaskGroups, func(g state.TaskGroup) bool {
		used := j.PodVariable(g.Name, s.Path)
		return used != nil && used.Index >= s.writtenIndex
	})
}

// affectsPods reports whether the pods of a job use a key that the change adds, changes or removes.
func (s *secretChange) affectsPods(j *state.Job) bool {
	return slices.ContainsFunc(slices.Concat(s.Added, s.Changed, s.Removed), func(name string) bool {
		key := strings.TrimSuffix(name, varref.BinarySuffix)
		return slices.ContainsFunc(j.TaskGroups, func(g state.TaskGroup) bool {
			used := j.PodVariable(g.Name, s.Path)
			return used != nil && (slices.Contains(used.Keys, key) || slices.Contains(used.Keys, varref.AllKeys))
		})
	})
}
