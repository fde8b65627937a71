package apiserver

import (
	"cmp"
	"encoding/json"
	"regexp"
	"slices"
	"strings"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/api/deploy"
	"github.com/drover-io/drover/apply/overrides"
	"github.com/drover-io/drover/images"
	"github.com/drover-io/drover/internal/errs"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/state/rule"
)

// maxSettingTasks limits the tasks of one change, each of which may get another env file.
const maxSettingTasks = 100

// envReference matches a reference that is expanded when a task starts.
var envReference = regexp.MustCompile(`\$\{[^{}]+}`)

// changeSetting registers a version of a job that differs in one host name or environment variable.
func changeSetting(c *call, req *deploy.SettingChange) (*api.JobRegisterResponse, error) {
	if c.s.b.GenerateJob == nil {
		return nil, api.NewError(api.CodeUnavailable, "", "this agent does not change job files")
	}

	snap := c.s.b.State.Snapshot()
	old, err := c.job(snap)
	if err != nil {
		return nil, err
	}
	err = errs.First(c.checkControl(snap, old), checkSetting(old, req), c.checkRedeployable(snap, old))
	if err != nil {
		return nil, err
	}
	if changes := asUnset(old, req); changes != nil {
		return c.deployEnv(changes)
	}
	if err := errs.First(c.checkHostIsFree(snap, old, req.AddHost), c.keepSecret(snap, old, req)); err != nil {
		return nil, err
	}
	if req.EnvFiles, err = c.storeChangedEnvFiles(snap, old, req); err != nil {
		return nil, err
	}

	source := snap.Submission(old.Namespace, old.ID, old.Version)
	edited, err := c.s.b.GenerateJob(c.ctx, &deploy.JobGenerateRequest{Job: old, Submission: source, Change: req})
	if err != nil {
		return nil, err
	}
	text, _ := json.Marshal(edited.Job) // it was decoded from JSON
	job, _, err := c.parseJob(text, old.ID)
	if err != nil {
		return nil, err
	}
	described, err := c.describeJob(job)
	if err != nil {
		return nil, err
	}

	release := snap.Release(old)
	values, err := c.keepEnvChanges(c.s.b.State.Snapshot(), job, edited.Submission, &release)
	if err != nil {
		return nil, err
	}

	source, notes := storableSubmission(edited.Submission)
	cmd := c.s.nextVersion(snap, old, job, source)
	cmd.Variables = values.writes
	if snap.Release(old).Overrides != "" {
		cmd.Jobs[0].Release = &release
	}
	return c.commitVersion(cmd, slices.Concat(edited.Warnings, described, notes))
}

// asUnset translates the removal of a variable that `drover job env set` has assigned, which the job's file may lack.
func asUnset(job *state.Job, req *deploy.SettingChange) (changes []api.EnvFileChange) {
	if req.RemoveEnv == "" || !overrides.Assigns(job, req.Tasks, req.RemoveEnv) {
		return nil
	}

	for _, task := range req.Tasks {
		changes = append(changes, api.EnvFileChange{Unset: []string{req.RemoveEnv}, Task: task})
	}
	return changes
}

func checkSetting(job *state.Job, req *deploy.SettingChange) error {
	names := slices.DeleteFunc([]string{req.AddHost, req.RemoveHost, req.SetEnv, req.RemoveEnv},
		func(name string) bool { return name == "" })
	isEnv := req.SetEnv+req.RemoveEnv != ""

	switch {
	case len(names) != 1 || (req.Secret && req.SetEnv == ""):
		return api.NewError(api.CodeInvalid, "", "set exactly one of AddHost, RemoveHost, SetEnv and RemoveEnv")
	case isEnv && (len(req.Tasks) == 0 || len(req.Tasks) > maxSettingTasks):
		return api.NewError(api.CodeInvalid, "", "Tasks must have 1 to %d entries", maxSettingTasks)
	case req.JobModifyIndex != job.JobModifyIndex:
		return api.NewError(api.CodeConflict, "review what changed, and try again",
			"job %q was changed in the meantime", job.ID)
	case !job.Stop && !images.Updatable(job):
		return api.NewError(api.CodeConflict, "change it where it is defined",
			"job %q runs to completion or belongs to another job, so its settings cannot be changed", job.ID)
	}
	return nil
}

// checkHostIsFree refuses a host name that another application of the namespace routes. Registering a job compares only
// ingress blocks, so the priorities of the routes would decide which application gets the requests.
func (c *call) checkHostIsFree(snap *state.Snapshot, job *state.Job, text string) error {
	host, _ := rule.ParseHost(text)
	if host == "" { // none is added, or the job's editor refuses it
		return nil
	}

	isOther := func(key state.JobKey) bool {
		inStack := job.Stack != "" && snap.Job(key.Namespace, key.ID).Stack == job.Stack
		return key.ID != job.ID && !inStack
	}
	hasHost := func(r state.IngressRoute) bool {
		parsed, err := r.Route.ParseRule()
		return err == nil && slices.Contains(parsed.Hosts(), host)
	}

	var owners []string
	for key, routes := range c.jobRoutes(snap, isOther) {
		if slices.ContainsFunc(routes, hasHost) {
			owners = append(owners, key.ID)
		}
	}
	if len(owners) == 0 {
		return nil
	}
	return api.NewError(api.CodeConflict, "remove it there first or, to share it, add a route in this job's file",
		"%s is already a host name of job %q", host, slices.Min(owners))
}

// keepSecret makes a new value a secret if the one that it replaces is or contains one, unless the new one refers to
// the secrets too.
func (c *call) keepSecret(snap *state.Snapshot, job *state.Job, req *deploy.SettingChange) error {
	if req.SetEnv == "" || req.Secret {
		return nil
	}
	env, err := c.storedEnv(snap, job)
	if err != nil {
		return err
	}

	const secretStart = "${" + state.SecretPrefix
	kept := strings.Count(req.Value, secretStart)
	for _, task := range req.Tasks {
		items, passesAll := env.EnvFile(task)
		if _, isItem := items[req.SetEnv]; isItem && passesAll && kept == 0 {
			req.Secret = true
		}
	}

	for _, g := range job.TaskGroups {
		for _, t := range g.Tasks {
			old := t.Env[req.SetEnv]
			if !slices.Contains(req.Tasks, g.Name+"/"+t.Name) || strings.Count(old, secretStart) <= kept {
				continue
			}

			isKept := func(reference string) bool { return strings.Contains(req.Value, reference) }
			if kept > 0 || slices.ContainsFunc(envReference.FindAllString(old, -1), isKept) {
				return api.NewError(api.CodeInvalid, "replace every ${...} in it, or keep all that refer to secrets",
					"%.100s contains a secret, so it is stored as a secret, in which references are not expanded",
					req.SetEnv)
			}
			req.Secret = true
		}
	}
	return nil
}

// storeChangedEnvFiles stores copies of the env files that gain or lose an item, and returns their paths by task. It
// takes a secret's value out of the request.
func (c *call) storeChangedEnvFiles(snap *state.Snapshot, job *state.Job, req *deploy.SettingChange) (
	map[string]string, error,
) {
	if !req.Secret && req.RemoveEnv == "" {
		return nil, nil
	}
	env, err := c.storedEnv(snap, job)
	if err != nil {
		return nil, err
	}

	paths, name := map[string]string{}, cmp.Or(req.SetEnv, req.RemoveEnv)
	for _, task := range req.Tasks {
		items, passesAll := env.EnvFile(task)
		_, isItem := items[name]
		switch {
		case req.Secret:
			items[name] = req.Value
		case isItem && passesAll:
			delete(items, name)
		default: // it is in the env block
			continue
		}

		paths[task] = ""
		if len(items) > 0 {
			stored, err := storeEnvFile(c, &api.Variable{Items: items})
			if err != nil {
				return nil, err
			}
			c.audit("variable "+job.Namespace+"/"+stored.Path, nil)
			paths[task] = stored.Path
		}
	}

	if req.Secret {
		req.Value = ""
	}
	return paths, nil
}
