package apiserver

import (
	"fmt"
	"slices"
	"strings"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/api/deploy"
	"github.com/drover-io/drover/apply/git/stacksource"
	"github.com/drover-io/drover/auth"
	"github.com/drover-io/drover/auth/hostaccess"
	"github.com/drover-io/drover/state"
)

// This file enforces api.CapHostAccess. A caller without it is confined: it can neither create a privileged job, nor
// change one, enter its tasks or write what they read. Package hostaccess says which jobs are privileged.

// admitConfined returns an error if a confined caller's command stores or changes a privileged job.
func (c *call) admitConfined(snap *state.Snapshot, cmd state.Command) error {
	for _, a := range storedJobs(snap, cmd) {
		if err := c.checkConfined(snap, a.Job); err != nil {
			return err
		}
	}
	for _, job := range controlledJobs(snap, cmd) {
		if err := c.checkControl(snap, job); err != nil {
			return err
		}
	}
	return nil
}

// controlledJobs returns the jobs that a command changes without storing a version. Those that do not exist are nil.
func controlledJobs(snap *state.Snapshot, cmd state.Command) (jobs []*state.Job) {
	switch cmd := cmd.(type) {
	case state.StopJob:
		return append(jobs, snap.Job(cmd.Namespace, cmd.JobID))
	case state.RunAgain:
		return append(jobs, snap.Job(cmd.Namespace, cmd.JobID))
	case state.DispatchJob:
		return append(jobs, snap.Job(cmd.Namespace, cmd.JobID))
	case state.ScaleGroup:
		return append(jobs, snap.Job(cmd.Namespace, cmd.JobID))
	case state.SteerRollout:
		return append(jobs, snap.Job(cmd.Namespace, cmd.JobID))
	case state.TagVersion:
		return append(jobs, snap.Job(cmd.Namespace, cmd.JobID))
	case state.UntagVersion:
		return append(jobs, snap.Job(cmd.Namespace, cmd.JobID))
	case state.RevertStack:
		return slices.Collect(snap.JobsOfStack(cmd.Namespace, cmd.Name))
	case state.ApplyJobs:
		for _, stop := range cmd.Stops {
			jobs = append(jobs, snap.Job(stop.Namespace, stop.ID))
		}
	}
	return jobs
}

// checkConfined returns an error if the caller is confined and may not register a job.
func (c *call) checkConfined(snap *state.Snapshot, job *state.Job) error {
	if !c.grant.Confined(c.rt.Capability, job.Namespace) {
		return nil
	}

	uses := hostaccess.NewUses(snap, c.grant.Rights, job)
	if len(uses) == 0 {
		return c.checkControl(snap, snap.Job(job.Namespace, job.ID))
	}
	if err := snap.CheckNamespace(job); err != nil { // host access would not help
		return err
	}

	err := c.refuseUses(job.Namespace, "job "+job.ID, uses)
	if job.HasContainers() && !snap.PrivateNetworkDefault(job.Namespace) { // the job may not have chosen its network
		err.Next = `containers use the host network here, unless they have network { mode = "bridge" }; ` + err.Next
	}
	return err
}

// checkControl returns an error if the caller is confined and a stored job, which may be nil, is privileged.
func (c *call) checkControl(snap *state.Snapshot, job *state.Job) error {
	if job == nil || !c.grant.Confined(c.rt.Capability, job.Namespace) {
		return nil
	}

	if v, uses := hostaccess.StoredUses(snap, c.grant.Rights, job); v != nil {
		return c.refuseUses(v.Namespace, fmt.Sprintf("version %d of the existing job %s", v.Version, v.ID), uses)
	}
	return nil
}

// checkTaskAccess returns an error if a request enters a privileged allocation or touches its files, and the caller may
// not. Its tasks share a directory, so one privileged task counts for all. The caller audits the error.
func (c *call) checkTaskAccess(snap *state.Snapshot) error {
	if need := c.rt.Capability; need != api.CapAllocExec && need != api.CapReadFS {
		return nil
	}

	a := snap.Alloc(c.id())
	if c.grant.Allows(api.CapAllocNodeExec, a.Namespace) {
		return nil
	}

	own := snap.JobGroupOf(a)
	if own.Job == nil || own.Group == nil {
		return c.needsHostAccess(a.Namespace, "the job version of the allocation is no longer stored")
	}
	if uses := hostaccess.GroupUses(snap, c.grant.Rights, own.Job, own.Group); len(uses) > 0 {
		return c.needsHostAccess(a.Namespace, describeUses("job "+a.JobID, uses))
	}
	return nil
}

// checkVariableReaders returns an error if the caller may not change a variable, because a privileged job reads it. A
// task is exempt: only a user with host access can run one whose policies write variables.
func (c *call) checkVariableReaders(namespace, path string) error {
	if c.grant.workload != nil || c.grant.Everywhere(api.CapHostAccess) {
		return nil
	}

	snap := c.s.b.State.Snapshot()
	if err := c.checkSourceInputs(snap, namespace, path); err != nil {
		return err
	}
	return c.refuseInput(hostaccess.VariableReader(snap, c.grant.Rights, namespace, path), "reads variable "+path)
}

// checkSourceInputs returns an error if the caller may not write a variable, because a Git source with host access
// reads it. Its jobs need not be privileged yet: a value can make them so.
func (c *call) checkSourceInputs(snap *state.Snapshot, namespace, path string) error {
	if c.grant.workload != nil || c.grant.Allows(api.CapHostAccess, namespace) {
		return nil
	}

	for src := range snap.StackSources(namespace) {
		rights := auth.SourceRights(snap, src.Settings.Policy)
		if rights != nil && rights.Somewhere(api.CapHostAccess) && fillsSource(snap, src, path) {
			err := c.needsHostAccess(namespace, "a Git source with host access reads variable "+path)
			c.audit(c.r.URL.Path, err)
			return err
		}
	}
	return nil
}

// fillsSource reports whether a variable has values for the files of a Git source.
func fillsSource(snap *state.Snapshot, src *state.StackSource, path string) bool {
	// A project that was applied by hand joins the stack of its name only with the source's first run.
	if path == stacksource.EnvPath(src.Name) || strings.HasPrefix(path, deploy.EnvFilePrefix(src.Name)) {
		return true
	}

	for job := range snap.JobsOfStack(src.Namespace, src.Name) {
		if hostaccess.KeepsInputs(snap, job, path) {
			return true
		}
	}
	return false
}

// checkVolumeUsers returns an error if the caller may not touch a volume, because it is that of a privileged job. Those
// who manage the cluster's storage are exempt.
func (c *call) checkVolumeUsers(name string, namespaces ...string) error {
	if c.grant.ManagesVolumes() {
		return nil
	}

	job := hostaccess.VolumeUser(c.s.b.State.Snapshot(), c.grant.Rights, name, namespaces)
	return c.refuseInput(job, "mounts volume "+name)
}

// refuseInput returns an error for an input of a privileged job, unless job is nil.
func (c *call) refuseInput(job *state.Job, does string) error {
	if job == nil {
		return nil
	}

	subject := "a privileged job"
	if c.grant.Allows(api.CapReadJob, job.Namespace) {
		subject = "the privileged job " + job.ID
	}
	err := c.needsHostAccess(job.Namespace, subject+" "+does)
	c.audit(c.r.URL.Path, err)
	return err
}

func (c *call) refuseUses(namespace, subject string, uses []string) *api.Error {
	err := c.needsHostAccess(namespace, describeUses(subject, uses))
	c.audit(c.r.URL.Path, err)
	return err
}
