package apply

import (
	"cmp"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/internal/errs"
	"github.com/drover-io/drover/jobspecs/origin"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/state/cause"
)

// project is a version of a job with its record.
type project struct {
	*state.Job
	release state.Release
}

// storedProject returns the current version of a job. Its Job is nil if there is none.
func storedProject(snap *state.Snapshot, namespace, id string) project {
	j := snap.Job(namespace, id)
	if j == nil || j.Purge {
		return project{}
	}
	return project{Job: j, release: snap.Release(j)}
}

// CheckStandalone refuses to convert a Compose file without its directory if that would replace an applied project.
func CheckStandalone(snap *state.Snapshot, namespace, id string) error {
	if storedProject(snap, namespace, id).release.Origin != state.FromCompose {
		return nil
	}
	return refusal(cause.OtherProject, "choose another name, or update it with `drover apply` in its directory",
		"project %q already exists, and a Compose file alone lacks its secrets and mounted files", id)
}

// Version is a submitted version of a job, with what its request says about it.
type Version struct {
	Job    *state.Job
	Record state.Release
	// IsRecorded is set if the cluster will store Record. IsInherited is set if the request had none, so that its
	// directory is unknown.
	IsRecorded, IsInherited bool

	Project *api.ProjectValues // nil unless the request comes from a checkout of a Compose project
	Author  string             // see inputs.Checkout
	Allow   api.Allow
}

// Release returns the record to store with the version, or nil.
func (v *Version) Release() *state.Release {
	if !v.IsRecorded {
		return nil
	}
	return &v.Record
}

// ContinueProject compares the job of a Compose project with its stored version. It refuses what another directory
// would break, and adds to the job and its record what that directory lacks.
func (v *Version) ContinueProject(snap *state.Snapshot) (warnings []string, err error) {
	if v.Record.Origin != state.FromCompose {
		return nil, nil
	}

	old, next := storedProject(snap, v.Job.Namespace, v.Job.ID), project{Job: v.Job}
	if !v.IsInherited {
		next.release = v.Record
	}

	if old.Job == nil && !v.Allow.BesideDocker {
		if err := next.checkDocker(snap); err != nil {
			return nil, err
		}
	}

	// Below level 8, no record tells whether the directory is the earlier one.
	if old.Job != nil && v.IsRecorded {
		if err := errs.First(next.checkName(old), next.checkSources(old)); err != nil {
			return nil, err
		}

		// A shallow or local clone knows less than the next clone may need.
		if was, is := old.release.Project, &v.Record.Project; is.InGit() && was.Same(*is) {
			is.Root, is.Remote = cmp.Or(is.Root, was.Root), cmp.Or(is.Remote, was.Remote)
		}

		next.keepFileMounts(snap, old)
		warnings = next.keepCopiedFiles(old)
	}

	if v.Project == nil {
		return warnings, nil
	}
	if old.Job == nil {
		old.Job = &state.Job{}
	}
	if err := v.checkMounts(snap, old); err != nil {
		return nil, err
	}
	return warnings, v.mergeSeeds(snap, old)
}

// checkName refuses to replace a job only because a directory has its name.
func (p project) checkName(old project) error {
	isSame := old.release.Project.Same(p.release.Project)

	// A job that was converted or applied without a record of its directory gets one now.
	isProject := old.release.Origin == state.FromCompose || origin.FollowsDocker(old.Job)
	isUnknown := old.release.Project == state.Project{} && isProject
	if isSame || isUnknown || !p.release.DefaultName {
		return nil
	}

	return refusal(cause.OtherProject, "to run a separate project, set another `name` in the Compose file; to update "+
		"this one, add --project-name "+p.ID, "job %q has the name of the project's directory, but comes from another "+
		"directory or repository", p.ID)
}
