package apiserver

import (
	"encoding/json"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/internal/errs"
	"github.com/drover-io/drover/jobspecs/templates"
	"github.com/drover-io/drover/state"
)

// storedEnvFile matches a path that storeEnvFile has chosen.
var storedEnvFile = regexp.MustCompile(`nomad/jobs/[^"]+/env-file/v-[a-z2-7]{10}`)

// envFile is the env file of a task, from `drover deploy --env-file` or from the key env_file of a Compose service.
type envFile struct {
	group     string
	task      *state.Task
	path      string
	passesAll bool // the task gets every item; otherwise, its env block refers to each
	items     map[string]string
}

func (f envFile) taskName() string { return f.group + "/" + f.task.Name }

// item returns the item from which the task gets an environment variable.
func (f envFile) item(name string) (item string, found bool) {
	item = name
	if value, set := f.task.Env[name]; set {
		rest, isReference := strings.CutPrefix(value, "${"+state.SecretPrefix+"env_file.")
		if !isReference {
			return "", false
		}
		item = strings.TrimSuffix(rest, "}")
	} else if !f.passesAll {
		return "", false
	}

	_, found = f.items[item]
	return item, found
}

// envFilesOf returns the env files of a job's tasks.
func (c *call) envFilesOf(snap *state.Snapshot, j *state.Job) (all []envFile, err error) {
	for _, g := range j.TaskGroups {
		for i := range g.Tasks {
			for _, t := range g.Tasks[i].Templates {
				f := envFile{group: g.Name, task: &g.Tasks[i], path: storedEnvFile.FindString(t.EmbeddedTmpl)}
				if f.path == "" || t.DestPath != "secrets/.env_file.env" {
					continue
				}

				f.passesAll = strings.Contains(t.EmbeddedTmpl, "droverSecretEnvAll")
				if f.items, err = c.envFileItems(snap, j.Namespace, f.path); err != nil {
					return nil, err
				}
				all = append(all, f)
			}
		}
	}
	return all, nil
}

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

func listEnvFiles(c *call, snap *state.Snapshot) ([]api.EnvFileValue, error) {
	job, err := c.job(snap)
	if err != nil {
		return nil, err
	}
	files, err := c.envFilesOf(snap, job)
	if err != nil {
		return nil, err
	}

	tasks := map[string][]string{}
	for _, f := range files {
		names := maps.Clone(f.items)
		maps.Copy(names, f.task.Env)
		for name := range names {
			if _, found := f.item(name); found {
				tasks[name] = append(tasks[name], f.taskName())
			}
		}
	}

	out := []api.EnvFileValue{}
	for _, name := range slices.Sorted(maps.Keys(tasks)) {
		out = append(out, api.EnvFileValue{Name: name, Tasks: tasks[name]})
	}
	return out, nil
}

// changeEnvFiles stores copies of env files with other values, and applies the job with those. Its earlier versions
// keep their values, so a rollback restores them.
func changeEnvFiles(c *call, req *api.EnvFileChange) (*api.JobRegisterResponse, error) {
	snap := c.s.b.State.Snapshot()
	job, err := c.job(snap)
	if err == nil {
		err = errs.First(c.checkControl(snap, job), checkItems(job.ID, req.Set))
	}
	if err != nil {
		return nil, err
	}
	if err := c.checkRedeployable(snap, job); err != nil {
		return nil, err
	}

	changed, err := c.changedEnvFiles(snap, job, req)
	if err != nil {
		return nil, err
	}

	var paths []string // old and new, in pairs
	for _, path := range slices.Sorted(maps.Keys(changed)) {
		c.audit("variable "+job.Namespace+"/"+path, nil) // as for compareVariable
		stored, err := storeEnvFile(c, &api.Variable{Items: changed[path]})
		if err != nil {
			return nil, err
		}
		paths = append(paths, path, stored.Path)
	}

	resp, err := applyJobs(c, withPaths(snap, job, strings.NewReplacer(paths...)))
	if err != nil {
		return nil, err
	}
	return &resp.Jobs[0], nil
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

// changedEnvFiles returns the new items of the env files that a change affects, by path.
func (c *call) changedEnvFiles(snap *state.Snapshot, job *state.Job, req *api.EnvFileChange) (
	map[string]map[string]string, error,
) {
	files, err := c.envFilesOf(snap, job)
	if err != nil {
		return nil, err
	}

	changed := map[string]map[string]string{}
	for _, name := range slices.Sorted(maps.Keys(req.Set)) {
		targets, err := c.envTargets(files, req.Task, name)
		if err != nil {
			return nil, err
		}
		for _, f := range targets {
			if changed[f.path] == nil {
				changed[f.path] = maps.Clone(f.items)
			}
			item, _ := f.item(name)
			changed[f.path][item] = req.Set[name]
		}
	}
	return changed, c.checkCopies(snap, job, files, changed, req)
}

// envTargets returns the files in which a name changes: all that give it the value that it has in the selected tasks.
func (c *call) envTargets(files []envFile, task, name string) ([]envFile, error) {
	selected := slices.DeleteFunc(slices.Clone(files), func(f envFile) bool {
		return task != "" && task != f.task.Name && task != f.taskName()
	})
	byValue := map[string][]envFile{}
	var values []string
	for _, f := range files {
		if item, found := f.item(name); found {
			byValue[f.items[item]] = append(byValue[f.items[item]], f)
			if slices.ContainsFunc(selected, func(s envFile) bool { return s.task == f.task }) {
				values = append(values, f.items[item])
			}
		}
	}

	list := "see " + c.command("job env list", c.id())
	switch values = slices.Compact(slices.Sorted(slices.Values(values))); {
	case len(values) == 1:
		return byValue[values[0]], nil
	case len(values) > 1:
		return nil, api.NewError(api.CodeInvalid, "select one with --task; "+list,
			"the tasks of job %q have different values of %.100s", c.id(), name)
	case len(selected) == 0 && task != "":
		return nil, api.NewError(api.CodeNotFound, list, "job %q has no task %.100q with an env file", c.id(), task)
	case len(selected) == 0:
		return nil, api.NewError(api.CodeInvalid, "deploy it with --env-file, or apply a Compose project with a new "+
			"or changed env_file", "job %q has no env file", c.id())
	}
	return selected, checkNewEnvName(selected, name)
}

// checkNewEnvName returns an error unless tasks would get a name that is added to their env file.
func checkNewEnvName(selected []envFile, name string) error {
	if !templates.IsEnvName(name) {
		return api.NewError(api.CodeInvalid, "", "%.100q cannot be the name of an environment variable", name)
	}

	for _, f := range selected {
		switch _, set := f.task.Env[name]; {
		case set:
			return api.NewError(api.CodeInvalid, "change it where the job is defined",
				"task %s does not get %s from its env file", f.taskName(), name)
		case !f.passesAll:
			return api.NewError(api.CodeNotFound, "add it to the file, and apply the project",
				"the env file of task %s has no value %.100s", f.taskName(), name)
		case f.path != selected[0].path:
			return api.NewError(api.CodeInvalid, "select one with --task",
				"%.100s is new, and the job has several env files", name)
		}
	}
	return nil
}

// withPaths returns the request that applies a job and its source with other paths, as a version of its stack.
func withPaths(snap *state.Snapshot, job *state.Job, paths *strings.Replacer) *applyEnvelope {
	text, _ := json.Marshal(job) // a stored job can be encoded
	applied := appliedJSON{Job: []byte(paths.Replace(string(text))), JobModifyIndex: job.JobModifyIndex,
		Release: &state.Release{}}
	if stored := snap.Submission(job.Namespace, job.ID, job.Version); stored != nil {
		applied.Submission = new(*stored)
		applied.Submission.Source = paths.Replace(stored.Source)
	}

	req := &applyEnvelope{Jobs: []appliedJSON{applied}, Pin: api.PinOff, Stack: job.Stack, Namespace: job.Namespace}
	if stack := snap.Stack(job.Namespace, job.Stack); stack != nil {
		req.StackModifyIndex = stack.ModifyIndex
	}
	return req
}
