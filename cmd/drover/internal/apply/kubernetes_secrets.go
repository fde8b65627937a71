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

func hasPods(j *state.Job) bool {
	return slices.ContainsFunc(j.TaskGroups, func(g state.TaskGroup) bool { return g.Pod != nil })
}

func replacesAny(groups []state.GroupPlan) bool {
	return slices.ContainsFunc(groups, func(g state.GroupPlan) bool { return g.Replace > 0 })
}

// attachSecrets makes the changed Secrets part of a request that updates pods, so that both change in one step.
func (s *jobSet) attachSecrets() {
	if !slices.ContainsFunc(s.Jobs, func(j api.ApplyJob) bool { return j.JobModifyIndex > 0 && hasPods(j.Job) }) {
		return
	}

	for _, v := range s.secrets {
		if v.attached = v.needsWrite() && !v.unreadable && strings.HasPrefix(v.path, "secrets/"); v.attached {
			known := v.patch().Set
			s.Variables = append(s.Variables, api.ApplyVariable{
				Namespace: v.namespace, Path: v.path, Items: known, ModifyIndex: v.readIndex,
				Merge: len(known) < len(v.after),
			})
		}
	}
}

// markAttached records the index of the request that has written the attached Secrets.
func (all secretChanges) markAttached(index uint64) {
	for _, s := range all {
		if s.attached {
			s.writtenIndex = index
		}
	}
}

// awaitPods monitors the deployments that the written Secrets cause in other jobs than the applied ones.
func (all secretChanges) awaitPods(
	ctx context.Context, a *cli.App, c *api.Client, applied []api.ApplyJob, timeout time.Duration,
) error {
	started, done := time.Now(), map[state.JobKey]bool{}
	for _, j := range applied {
		done[state.JobKey{Namespace: j.Job.Namespace, ID: j.Job.ID}] = true
	}

	var renewed []api.JobRegisterResponse
	for _, s := range all {
		if s.writtenIndex == 0 || s.compose {
			continue
		}
		info, _, err := c.VariableInfo(ctx, s.path, api.QueryOptions{Namespace: s.namespace})
		if err != nil {
			return err
		}
		if info.JobsHidden {
			a.Warnf("cannot wait for the jobs that use %s: the token may not read them.", s)
		}

		for _, user := range info.Jobs {
			key := state.JobKey{Namespace: s.namespace, ID: user.JobID}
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

// awaitRenewal returns the version of a job that has the written values, or nil if the job's pods need none.
func (s *secretChange) awaitRenewal(
	ctx context.Context, a *cli.App, c *api.Client, id string, timeout time.Duration,
) (*api.JobRegisterResponse, error) {
	q, deadline := api.QueryOptions{Namespace: s.namespace}, time.Now().Add(timeout)
	stale := func(x api.AllocListItem) bool { return slices.Contains(x.StaleVariables, s.path) }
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
				wording.InlineCommand("deployment resume", s.namespace, id))
		}
		if timeout > 0 && time.Now().After(deadline) {
			return nil, fmt.Errorf("job %q has not begun to deploy %s after %s; see %s", id, s, timeout,
				wording.InlineCommand("job status", s.namespace, id))
		}
		if err := pause.For(ctx, secretsPoll); err != nil {
			return nil, err
		}
	}
}

// isIn reports whether a version of a job has the written values, or later ones.
func (s *secretChange) isIn(j *state.Job) bool {
	return slices.ContainsFunc(j.TaskGroups, func(g state.TaskGroup) bool {
		used := j.PodVariable(g.Name, s.path)
		return used != nil && used.Index >= s.writtenIndex
	})
}

// affectsPods reports whether the pods of a job use a key that the change adds, changes or removes.
func (s *secretChange) affectsPods(j *state.Job) bool {
	added, changed, removed := s.differences()
	return slices.ContainsFunc(slices.Concat(added, changed, removed), func(name string) bool {
		key := strings.TrimSuffix(name, varref.BinarySuffix)
		return name != varref.Placeholder && slices.ContainsFunc(j.TaskGroups, func(g state.TaskGroup) bool {
			used := j.PodVariable(g.Name, s.path)
			return used != nil && (slices.Contains(used.Keys, key) || slices.Contains(used.Keys, varref.AllKeys))
		})
	})
}
