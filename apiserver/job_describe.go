package apiserver

import (
	"fmt"
	"slices"
	"strings"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/api/deploy"
	"github.com/drover-io/drover/apply/jobchange"
	"github.com/drover-io/drover/jobspecs/origin"
	"github.com/drover-io/drover/state"
)

// comparableItems returns the items of the env files that the caller may compare.
func (c *call) comparableItems(snap *state.Snapshot, namespace string) jobchange.Items {
	return func(path string) map[string]string {
		if !c.mayCompare(snap, namespace, path) { // reading a history is not a denied request
			return nil
		}
		items, _ := c.envFileItems(snap, namespace, path) // a description does without the names of a missing one
		return items
	}
}

// withRelease adds the record to a stored version, which may be nil.
func withRelease(snap *state.Snapshot, j *state.Job) jobchange.Version {
	if j == nil {
		return jobchange.Version{}
	}
	return jobchange.Version{Job: j, Release: snap.Release(j)}
}

// describePlan completes the plan for a job.
func (c *call) describePlan(snap *state.Snapshot, plan *api.JobPlanResponse, planned state.AppliedJob) {
	job := planned.Job
	after := jobchange.Version{Job: job, Release: origin.Record(snap, job, planned.Release)}
	for _, v := range snap.JobVersions(job.Namespace, job.ID) { // any of them may know the commit of an image
		after.Release.Builds = append(after.Release.Builds, snap.Release(v).Builds...)
	}

	before := withRelease(snap, snap.Job(job.Namespace, job.ID))
	plan.Settings = jobchange.Describe(plan.Diff, before, after, c.comparableItems(snap, job.Namespace))
	plan.Superseded = c.supersededWarnings(snap, job)
}

func envFilePaths(j *state.Job) []string {
	paths := deploy.EnvFilesIn(strings.Join(variableTexts(j), " "))
	slices.Sort(paths)
	return slices.Compact(paths)
}

// supersededWarnings warns if a submitted job brings back an env file that its stored job has given up.
func (c *call) supersededWarnings(snap *state.Snapshot, job *state.Job) (warnings []string) {
	paths, stored := envFilePaths(job), snap.Job(job.Namespace, job.ID)
	if len(paths) == 0 || stored == nil || stored.Purge {
		return nil
	}

	current := envFilePaths(stored)
	dropped := slices.DeleteFunc(slices.Clone(current), func(path string) bool { return slices.Contains(paths, path) })
	for _, path := range paths {
		if slices.Contains(current, path) || !isSuperseded(snap, stored, path, dropped) {
			continue
		}

		effect := "this brings back its old secrets"
		if snap.Variable(job.Namespace, path) == nil {
			effect = "it is no longer stored, so the tasks cannot start"
		} else if len(dropped) == 1 {
			if names := c.comparableItems(snap, job.Namespace).Compare(dropped[0], path); names != "" {
				effect += " (" + names + ")"
			}
		}
		advice := "submit the current values"
		if stored.Stack == "" { // the job file of a Compose project lacks its builds
			advice += ", or the job file from " + jobCommand("inspect --hcl", job)
		}
		warnings = append(warnings, fmt.Sprintf("job %q uses an env file that a later version had replaced: %s; if "+
			"that is not intended, %s", job.ID, effect, advice))
	}
	return slices.Compact(warnings)
}

// isSuperseded reports whether a user has replaced an env file of a job, or it is older than one of those that it would
// replace. Submitting it again after a rollback is a retry.
func isSuperseded(snap *state.Snapshot, stored *state.Job, path string, replaced []string) bool {
	versions := snap.JobVersions(stored.Namespace, stored.ID)
	last := slices.IndexFunc(versions, func(v *state.Job) bool { return namesVariable(v, path) })
	if last > 0 && versions[last-1].Reason == "" {
		return true
	}

	v := snap.Variable(stored.Namespace, path)
	return slices.ContainsFunc(replaced, func(other string) bool {
		newer := snap.Variable(stored.Namespace, other)
		return newer != nil && (v == nil || v.CreateIndex < newer.CreateIndex)
	})
}
