package apiserver

import (
	"encoding/json"
	"regexp"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/api/deploy"
	"github.com/drover-io/drover/apply/inputs"
	"github.com/drover-io/drover/apply/overrides"
	"github.com/drover-io/drover/internal/errs"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/state/feature"
)

// storedEnvFile matches a path that storeEnvFile has chosen.
var storedEnvFile = regexp.MustCompile(`nomad/jobs/[^"]+/env-file/v-[a-z2-7]{10}`)

func (c *call) envFileItems(snap *state.Snapshot, namespace, path string) (map[string]string, error) {
	if err := c.checkComparable(snap, namespace, path); err != nil {
		return nil, err
	}
	v := snap.Variable(namespace, path)
	if v == nil {
		return nil, errVariableNotFound(namespace, path)
	}

	stored, err := c.s.decryptVariable(snap, v)
	if err != nil {
		return nil, err
	}
	return stored.Items, nil
}

// valueStore returns the store for the next version of a job.
func (c *call) valueStore(snap *state.Snapshot, job *state.Job) *inputs.Store {
	newPath := func() string { return newValuePath(job.ID) }
	return inputs.NewStore(snap, job.Namespace, job.ID, c.valueReader(snap, job.Namespace), newPath)
}

// storedEnv reads the values of a stored job, which must not be changed.
func (c *call) storedEnv(snap *state.Snapshot, job *state.Job) (*overrides.Job, error) {
	return overrides.Open(job, state.Release{Origin: snap.Release(job).Origin}, c.valueReader(snap, job.Namespace))
}

func listEnvFiles(c *call, snap *state.Snapshot) ([]api.EnvFileValue, error) {
	job, err := c.job(snap)
	if err != nil {
		return nil, err
	}
	env, err := c.storedEnv(snap, job)
	if err != nil {
		return nil, err
	}
	return env.Names(), nil
}

func changeEnvFiles(c *call, req *api.EnvFileChange) (*api.JobRegisterResponse, error) {
	return c.deployEnv([]api.EnvFileChange{*req})
}

// deployEnv deploys a job with other values. Its earlier versions keep theirs, so a rollback restores them.
func (c *call) deployEnv(changes []api.EnvFileChange) (*api.JobRegisterResponse, error) {
	snap := c.s.b.State.Snapshot()
	old, err := c.job(snap)
	if err != nil {
		return nil, err
	}
	if err := errs.First(c.checkControl(snap, old), c.checkRedeployable(snap, old)); err != nil {
		return nil, err
	}
	if snap.Release(old).Origin == state.FromManifests && old.Type == state.JobTypeBatch && !old.StartsRuns() {
		return nil, api.NewError(api.CodeConflict, "change its manifest, and apply that",
			"job %q is a Kubernetes Job, and a new version would run it again", old.ID)
	}

	text, _ := json.Marshal(old) // a stored job can be encoded
	job, _, err := c.parseJob(text, old.ID)
	if err != nil {
		return nil, err
	}

	cmd := c.s.nextVersion(snap, old, job, nil)
	if source := snap.Submission(old.Namespace, old.ID, old.Version); source != nil {
		cmd.Jobs[0].Submission = new(*source)
	}
	store := c.valueStore(snap, job)
	warnings, err := c.changeEnv(snap, changes, &cmd.Jobs[0], store)
	if err != nil {
		return nil, err
	}

	c.audit("variable "+job.Namespace+"/"+deploy.EnvFilePrefix(job.ID)+"*", nil) // as for compareVariable
	if cmd.Variables, err = c.sealValues(snap, job, store); err != nil {
		return nil, err
	}
	return c.commitVersion(cmd, warnings)
}

// changeEnv makes changes in the copy of a stored job, and gives that its record.
func (c *call) changeEnv(snap *state.Snapshot, changes []api.EnvFileChange, a *state.AppliedJob, store *inputs.Store) (
	warnings []string, err error,
) {
	read := c.valueReader(snap, a.Job.Namespace)
	record, kept := snap.Release(snap.Job(a.Job.Namespace, a.Job.ID)), &inputs.Kept{}
	if len(record.Inputs) > 0 {
		if kept, err = inputs.Load(snap, a.Job.Namespace, a.Job.ID, read); err != nil {
			return nil, err
		}
	}

	env, err := overrides.Open(a.Job, record, read)
	if err != nil {
		return nil, err
	}
	for _, change := range changes {
		more, err := env.Change(change, kept)
		if err != nil {
			return nil, err
		}
		warnings = append(warnings, more...)
	}
	if err := env.Save(store, a.Submission); err != nil {
		return nil, err
	}

	if snap.Level() < feature.ReleaseRecords {
		return append(warnings, "the next release replaces this change, because the cluster's upgrade is not "+
			"finalized; make it in the job's files too"), nil
	}
	record.Commit, record.Dirty, a.Release = "", false, &record
	return warnings, errs.First(env.Record(&record, store), kept.Record(&record, store))
}

// commitVersion commits a command from nextVersion.
func (c *call) commitVersion(cmd state.ApplyJobs, warnings []string) (*api.JobRegisterResponse, error) {
	cmd.RequestID = c.requestID
	if _, err := c.commit(cmd); err != nil {
		return nil, applyError(err)
	}

	job := cmd.Jobs[0].Job
	out := &c.applyResponse([]state.JobKey{{Namespace: job.Namespace, ID: job.ID}}).Jobs[0]
	out.Warnings = warnings
	c.pruneValues(cmd)
	return out, nil
}

// keepEnvChanges repeats the changes of `drover job env` in a job that is not sent with the values of a project. source
// and release may be nil.
func (c *call) keepEnvChanges(snap *state.Snapshot, job *state.Job, source *state.Submission, release *state.Release) (
	out boundValues, err error,
) {
	if release == nil || release.Overrides == "" {
		return out, nil
	}

	store := c.valueStore(snap, job)
	if out.warnings, err = overrides.Repeat(job, source, release, store, nil); err != nil {
		return out, err
	}
	out.writes, err = c.sealValues(snap, job, store)
	return out, err
}

// checkRedeployable returns an error if a copy of a job's newest version would start what is not meant to run.
func (c *call) checkRedeployable(snap *state.Snapshot, job *state.Job) error {
	if job.Stop {
		return api.NewError(api.CodeConflict, "start it with "+c.command("job start", job.ID),
			"job %q is stopped, and a new version would start it", job.ID)
	}

	// If no other version has served, another value may be what the failed one needs.
	served := snap.StableVersion(job, "")
	if !job.Rollout.Failed() || job.AutoReverted() || served == nil || served.Version == job.Version {
		return nil
	}

	revert := c.command("job revert", job.ID)
	if job.Stack != "" {
		revert = c.command("stack revert", job.Stack)
	}
	return api.NewError(api.CodeConflict, "run "+revert+" first, or deploy a corrected version",
		"version %d of job %q has failed, and changing a value would deploy it again", job.Version, job.ID)
}
