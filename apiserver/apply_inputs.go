package apiserver

import (
	"bytes"
	"cmp"
	"crypto/rand"
	"encoding/json"
	"maps"
	"slices"
	"strings"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/api/deploy"
	"github.com/drover-io/drover/apply/inputs"
	"github.com/drover-io/drover/apply/overrides"
	"github.com/drover-io/drover/apply/plan"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/state/cause"
	"github.com/drover-io/drover/state/feature"
)

func readInputs(c *call, snap *state.Snapshot) (*api.ProjectInputs, error) {
	namespace := c.opts.namespace
	out := &api.ProjectInputs{Level: snap.Level(), MayFill: c.grant.Allows(api.CapVolumeWrite, namespace)}
	j, stack := snap.Job(namespace, c.id()), c.id()
	if j != nil {
		stack = cmp.Or(j.Stack, stack)
	}
	if k := snap.Stack(namespace, stack); k != nil {
		out.StackModifyIndex = k.ModifyIndex
	}
	if j == nil {
		return out, nil
	}
	if !c.grant.Allows(api.CapReadJob, namespace) {
		return nil, c.permissionDenied(api.CapReadJob, namespace)
	}

	kept, err := inputs.Load(snap, namespace, j.ID, c.valueReader(snap, namespace))
	if err != nil {
		return nil, err
	}

	out.Job, out.Kept, out.Filled = snap.DatedJob(j), kept.Masked(), plan.Filled(snap, j)
	if !j.Purge {
		out.Release = snap.Release(j)
		out.Release.Inputs = nil
	}
	return out, nil
}

// valueReader returns a function that decrypts each variable once, if the caller may compare it.
func (c *call) valueReader(snap *state.Snapshot, namespace string) inputs.Reader {
	decrypted := map[string]map[string]string{}
	return func(path string) (items map[string]string, err error) {
		if items = decrypted[path]; items == nil {
			items, err = c.envFileItems(snap, namespace, path)
			decrypted[path] = items
		}
		return items, err
	}
}

func newValuePath(jobID string) string {
	return deploy.EnvFilePrefix(jobID) + "v-" + strings.ToLower(rand.Text()[:10])
}

// boundValues is what the secrets of a job add to its apply.
type boundValues struct {
	writes   []state.PutVariable
	plan     []api.PlannedSecret
	warnings []string
}

// bindValues gives the job of a Compose project the variables with its secrets, and its release the inputs. release is
// nil if the cluster stores none.
func (c *call) bindValues(snap *state.Snapshot, req *applyEnvelope, a appliedJSON, job *state.Job,
	release *state.Release,
) (out boundValues, err error) {
	if a.Project == nil {
		if err := checkKnowsInputs(snap, a, job); err != nil {
			return out, err
		}
		return c.keepEnvChanges(snap, job, a.Submission, release)
	}
	if text, _ := json.Marshal(job); bytes.Contains(text, []byte(api.ReferenceStart)) { // it was parsed from JSON
		return out, api.NewError(api.CodeInvalid, "apply it from a checkout that has the project's env files",
			"job %q would show a kept secret in a setting", job.ID)
	}

	kept, isRecorded, err := c.mergeInputs(snap, job, a.Project, release, req.Allow)
	if err != nil {
		return out, err
	}

	stored := snap.Job(job.Namespace, job.ID)
	store, project := c.valueStore(snap, job), &overrides.Project{Kept: kept, Values: a.Project.Values}
	if out.warnings, err = overrides.Repeat(job, a.Submission, release, store, project); err != nil {
		return out, err
	}
	if out.plan, err = store.Bind(job, a.Submission, a.Project.Values); err != nil {
		return out, err
	}
	if !isRecorded && stored != nil && !c.hasSubmitted(snap, stored) {
		if err := inputs.CheckUnrecorded(a.Project.Inputs, out.plan, req.Allow); err != nil {
			return out, err
		}
	}
	if release != nil {
		if err := kept.Record(release, store); err != nil {
			return out, err
		}
	}

	if stored != nil && len(out.plan) > 0 { // the result tells whether a guess was right, as in compareVariable
		c.audit("variable "+job.Namespace+"/"+deploy.EnvFilePrefix(job.ID)+"*", nil)
	}
	out.writes, err = c.sealValues(snap, job, store)
	return out, err
}

// mergeInputs resolves the references of a project, and returns its next inputs. It also reports whether the stored
// version has a record of them.
func (c *call) mergeInputs(snap *state.Snapshot, job *state.Job, project *api.ProjectValues, release *state.Release,
	allow api.Allow,
) (kept *inputs.Kept, isRecorded bool, err error) {
	if kept, err = inputs.Load(snap, job.Namespace, job.ID, c.valueReader(snap, job.Namespace)); err != nil {
		return nil, false, err
	}
	if err := kept.Resolve(project); err != nil {
		return nil, false, err
	}

	stored := snap.Job(job.Namespace, job.ID)
	from := inputs.Checkout{Author: c.author(), Allow: allow, IsPipeline: c.grant.IsPipeline()}
	if release != nil {
		from.Project = release.Project
	}
	isRecorded = release != nil && stored != nil && !stored.Purge && snap.Release(stored).Project.Path != ""
	return kept, isRecorded, kept.Merge(project.Inputs, from, isRecorded)
}

// sealValues returns the commands that create the new variables of a store.
func (c *call) sealValues(snap *state.Snapshot, job *state.Job, store *inputs.Store) (
	writes []state.PutVariable, err error,
) {
	if len(store.New) > maxAppliedVariables {
		return nil, api.NewError(api.CodeTooLarge, "split the project",
			"job %q has %d sets of secrets, the limit is %d", job.ID, len(store.New), maxAppliedVariables)
	}

	for _, path := range slices.Sorted(maps.Keys(store.New)) {
		if err := c.checkEnvFileAccess(snap, job.Namespace, job.ID, path); err != nil {
			return nil, err
		}
		if err := checkItems(path, store.New[path]); err != nil {
			return nil, err
		}

		next, err := c.sealNext(snap, api.ApplyVariable{Namespace: job.Namespace, Path: path, Items: store.New[path]})
		if err != nil {
			return nil, err
		}
		writes = append(writes, state.PutVariable{Variable: next, CheckIndex: new(uint64)})
	}
	return writes, nil
}

// putValues creates variables for a command that cannot carry them. If that is refused, they are pruned later.
func (c *call) putValues(writes []state.PutVariable) error {
	for _, put := range writes {
		put.RequestID, put.Time = rand.Text(), c.s.b.Now() // the request's ID belongs to that command
		if _, err := c.commit(put); err != nil {
			return err
		}
	}
	return nil
}

// checkKnowsInputs refuses a new conversion of a project by a CLI that cannot have used its kept inputs.
func checkKnowsInputs(snap *state.Snapshot, a appliedJSON, job *state.Job) error {
	stored := snap.Job(job.Namespace, job.ID)
	if a.Release != nil || a.Submission == nil || stored == nil || snap.Level() < feature.ReleaseRecords {
		return nil
	}

	hasInputs := slices.ContainsFunc(snap.Release(stored).Inputs, func(in state.Input) bool { return !in.Absent })
	source := snap.Submission(job.Namespace, job.ID, stored.Version)
	if !hasInputs || stored.Purge || (source != nil && source.Source == a.Submission.Source) {
		return nil
	}
	return withCause(cause.OldClient, api.NewError(api.CodeConflict, "upgrade the CLI; a program has to send a Release",
		"nothing was applied because this client cannot use the secrets that project %q keeps", job.ID))
}

// author identifies the caller across the tokens that each login creates.
func (c *call) author() string {
	switch {
	case c.grant.token != nil && c.grant.token.Name != "":
		return c.grant.token.Name
	case c.grant.token == nil && c.caller.Speaker != "":
		return "root"
	}
	return c.actor()
}

// hasSubmitted reports whether the caller is the last user who has submitted a job.
func (c *call) hasSubmitted(snap *state.Snapshot, j *state.Job) bool {
	for _, version := range snap.JobVersions(j.Namespace, j.ID) {
		if by := version.SubmittedBy; by != "" { // the cluster has created the others
			return by == c.actor() || strings.HasPrefix(by, c.author()+" (") || strings.HasPrefix(by, c.author()+"@")
		}
	}
	return true
}

// pruneValues deletes the variables that the jobs of a committed apply no longer need. The next one repeats a failure.
func (c *call) pruneValues(cmd state.ApplyJobs) {
	index := c.index
	defer func() { c.index = index }()

	for _, a := range cmd.Jobs {
		isOwn := func(v state.PutVariable) bool {
			return strings.HasPrefix(v.Variable.Path, deploy.EnvFilePrefix(a.Job.ID))
		}
		if slices.ContainsFunc(cmd.Variables, isOwn) {
			_, _ = c.pruneEnvFiles(c.s.b.State.Snapshot(), a.Job.Namespace, a.Job.ID)
		}
	}
}

// withVariables returns a private snapshot in which the variables of a command are written.
func withVariables(snap *state.Snapshot, cmd state.ApplyJobs) *state.Snapshot {
	for _, put := range cmd.Variables {
		put.Time = cmd.Time
		snap, _ = tryCommand(snap, put) // the command itself reports the error
	}
	return snap
}
