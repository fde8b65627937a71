package hostaccess

import (
	"slices"
	"strings"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/api/deploy"
	"github.com/drover-io/drover/auth"
	"github.com/drover-io/drover/state"
)

// A privileged job may take its programs and their settings from variables and volumes, so writing those is as good as
// changing the job.

// isOutOfReach reports whether a version is privileged, and the caller lacks host access in its namespace.
func isOutOfReach(snap *state.Snapshot, caller *auth.Rights, version *state.Job) bool {
	return !caller.Allows(api.CapHostAccess, version.Namespace) && len(Uses(snap, caller, version)) > 0
}

// VariableReader returns a privileged job that may read a variable or keeps its inputs in it, or nil. It skips the
// namespaces in which the caller has host access. The variable need not exist.
func VariableReader(snap *state.Snapshot, caller *auth.Rights, namespace, path string) *state.Job {
	namespaces := []string{namespace}
	for p := range snap.ACLPolicies() { // only an attached policy lets a task read another namespace
		if p.JobACL != nil {
			namespaces = append(namespaces, p.JobACL.Namespace)
		}
	}

	for _, name := range sortedSet(namespaces) {
		if caller.Allows(api.CapHostAccess, name) {
			continue
		}
		for job := range snap.JobsByPrefix(name, "") {
			isKept := name == namespace && KeepsInputs(snap, job, path)
			for _, v := range runnableVersions(snap, job) {
				isInput := isKept || namesVariable(snap, v, namespace, path)
				if isInput && isOutOfReach(snap, caller, v) {
					return v
				}
			}
		}
	}
	return nil
}

// KeepsInputs reports whether a variable of a job's namespace holds values that a later apply or a revert may put into
// the job. No template has to name it.
func KeepsInputs(snap *state.Snapshot, job *state.Job, path string) bool {
	records := func(v *state.Job) bool { return slices.Contains(snap.Release(v).ValuePaths(), path) }
	return strings.HasPrefix(path, deploy.EnvFilePrefix(job.ID)) ||
		slices.ContainsFunc(snap.JobVersions(job.Namespace, job.ID), records)
}

// namesVariable reports whether the templates of a job refer to a variable, and may read it.
func namesVariable(snap *state.Snapshot, job *state.Job, namespace, path string) bool {
	for i := range job.TaskGroups {
		g := &job.TaskGroups[i]
		for k := range g.Tasks {
			t := &g.Tasks[k]
			named := len(t.Templates) > 0 && job.ReadsVariable(g, t, path)
			if named && snap.TemplateAccess(job, g, t).Reads(namespace, path) {
				return true
			}
		}
	}
	return false
}

// VolumeUser returns a privileged job that mounts the volume of a name in one of the namespaces, or nil. It also
// returns nil if the caller may change another job that writes to the volume: an operator's backup job must not take a
// volume from its owner. The volume need not exist.
func VolumeUser(snap *state.Snapshot, caller *auth.Rights, name string, namespaces []string) (privileged *state.Job) {
	mounts := func(use state.VolumeUse) bool { return state.MatchesPattern(use.Name, name) }
	writes := func(use state.VolumeUse) bool { return !use.ReadOnly && use.Name == name }

	for _, namespace := range namespaces {
		for job := range snap.JobsByPrefix(namespace, "") {
			switch uses := job.VolumeUses(); {
			case !slices.ContainsFunc(uses, mounts):
			case isOutOfReach(snap, caller, job):
				privileged = job
			case slices.ContainsFunc(uses, writes) && caller.Allows(api.CapSubmitJob, namespace):
				return nil
			}
		}
	}
	return privileged
}
