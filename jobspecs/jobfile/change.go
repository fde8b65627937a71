package jobfile

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/hashicorp/hcl/v2/hclwrite"

	"github.com/drover-io/drover/api/deploy"
	"github.com/drover-io/drover/state"
)

// changeSetting makes the same change in a job and in its file. Unlike the other settings, it does not replace the job
// with the parsed file, which may lack what the job has received since, and it needs no file.
func changeSetting(req deploy.JobGenerateRequest, parse Parser) (*deploy.JobGenerateResponse, error) {
	if req.Job == nil {
		return nil, errors.New("a change needs a job")
	}
	e := &editor{parse: parse, job: &state.Job{}, level: req.Level}
	text, _ := json.Marshal(req.Job) // it was decoded from JSON
	if err := json.Unmarshal(text, e.job); err != nil {
		return nil, err
	}

	var file *hclwrite.File
	if file, _, e.err = e.load(req.Submission); e.err != nil { // the edits go to a block outside any file
		e.jobBlock = block{hclwrite.NewBlock("job", nil), e}
	}

	change := e.changeEnv
	if req.Change.AddHost+req.Change.RemoveHost != "" {
		change = e.changeHost
	}
	if err := change(req.Change); err != nil {
		return nil, err
	}

	source, declared := e.editedSource(file, req.Submission)
	for name := range req.Change.EnvFiles {
		if source == nil {
			return nil, e.refuse("%s, so a secret cannot be added or removed", e.err)
		}
		if err := takeEnvFile(findTask(e.job, name), findTask(declared, name)); err != nil {
			return nil, err
		}
	}
	if source == nil && req.Submission != nil {
		e.warnf("the new version of job %q has no stored job file, because %s", e.job.ID, e.err)
	}
	if c := e.job.RegionalCopy; c != nil {
		c.Digest = editedDigest
	}
	return &deploy.JobGenerateResponse{Job: e.job, Submission: source, Warnings: e.warnings}, nil
}

// editedSource returns the edited file and the job that it declares, or nil and nil with the reason in e.err.
func (e *editor) editedSource(file *hclwrite.File, old *state.Submission) (*state.Submission, *state.Job) {
	if e.err != nil {
		return nil, nil
	}

	edited := *old
	edited.Source = string(hclwrite.Format(file.Bytes()))
	declared, err := e.parse(&edited)
	if err != nil {
		e.err = uneditable("its job file would be invalid")
		return nil, nil
	}
	return &edited, declared
}

// blockOfGroup returns the block that contains a group's tasks. A task outside any group has a group of its name.
func (e *editor) blockOfGroup(name string) block {
	if len(e.jobBlock.all("task", name)) == 1 {
		return e.jobBlock
	}
	return e.jobBlock.existing("group", name)
}

// findTask returns the task GROUP/TASK, or nil.
func findTask(j *state.Job, name string) *state.Task {
	for i, g := range j.TaskGroups {
		if task, found := strings.CutPrefix(name, g.Name+"/"); found && g.Task(task) != nil {
			return j.TaskGroups[i].Task(task)
		}
	}
	return nil
}

// takeEnvFile gives a task the templates of its declaration, which may differ only in the env file.
func takeEnvFile(task, declared *state.Task) error {
	others := func(t *state.Task) string {
		text, _ := json.Marshal(slices.DeleteFunc(append([]state.Template{}, t.Templates...), isEnvFile))
		return string(text)
	}
	if task == nil || declared == nil || others(task) != others(declared) {
		return errors.New("the stored job file has other templates than the job; run the job's file again")
	}

	task.Templates = declared.Templates
	return nil
}

func isEnvFile(t state.Template) bool {
	return t.DestPath == "secrets/"+envFileLabel+".json" || t.DestPath == "secrets/."+envFileLabel+".env"
}

// isForeignEnvFile reports whether a template has the label of an env file, but not the path of a stored one.
func isForeignEnvFile(t state.Template) bool {
	return isEnvFile(t) && deploy.EnvFilesIn(t.EmbeddedTmpl) == nil
}

// changeEnv sets or removes an environment variable in the tasks.
func (e *editor) changeEnv(c *deploy.SettingChange) error {
	name := cmp.Or(c.SetEnv, c.RemoveEnv)
	if c.SetEnv != "" && (!envName.MatchString(name) || (c.Secret && !secretName.MatchString(name))) {
		return fmt.Errorf("invalid name %.100q: use letters, digits and underscores", name)
	}

	for _, id := range c.Tasks {
		if e.task = findTask(e.job, id); e.task == nil {
			return fmt.Errorf("job %q has no task %.100q", e.job.ID, id)
		}
		group := strings.TrimSuffix(id, "/"+e.task.Name)
		e.taskBlock = e.blockOfGroup(group).existing("task", e.task.Name)

		path, changesFile := c.EnvFiles[id]
		e.Env, e.RemoveEnv = nil, nil
		switch _, set := e.task.Env[name]; {
		case c.RemoveEnv != "" && !set && !changesFile:
			return fmt.Errorf("task %s does not set %.100s in its env block or env file", id, name)
		case c.RemoveEnv != "":
			e.RemoveEnv = []string{name}
		case !c.Secret:
			e.Env = map[string]string{name: c.Value}
		case listsItems(e.task):
			e.Env = map[string]string{name: "${" + state.SecretPrefix + envFileLabel + "." + name + "}"}
		default: // the env block would hide the secret
			e.RemoveEnv = []string{name}
		}

		if changesFile && slices.ContainsFunc(e.task.Templates, isForeignEnvFile) {
			return e.refuse("the secret block %q of task %s does not read a stored env file", envFileLabel, id)
		} else if changesFile {
			e.setEnvFile(path)
		}
		if err := e.editEnv(); err != nil {
			return err
		}
		e.task.Env = e.env()
	}
	return nil
}

// listsItems reports whether a task has an env file of which it gets only the items that its env block refers to.
func listsItems(t *state.Task) bool {
	passesAll := func(t state.Template) bool { return isEnvFile(t) && strings.Contains(t.EmbeddedTmpl, "EnvAll") }
	return slices.ContainsFunc(t.Templates, isEnvFile) && !slices.ContainsFunc(t.Templates, passesAll)
}

// setEnvFile sets the path of the task's env file, or removes the file if path is "".
func (e *editor) setEnvFile(path string) {
	e.setOrRemove(path, "path", "secret", envFileLabel)
	for _, b := range e.taskBlock.all("secret", envFileLabel) {
		if !listsItems(e.task) {
			b.set("env_all", true)
		}
	}
}
