package jobfile

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/hashicorp/hcl/v2/hclsyntax"

	"github.com/drover-io/drover/api/deploy"
	"github.com/drover-io/drover/state"
)

// secretLabel is the label of the secret block for the job's variable, and secretPrefix starts references to its items.
const (
	secretLabel  = "app"
	secretPrefix = "${secret." + secretLabel + "."
)

// checkEnv keeps secrets from being replaced or removed as if they were plain variables.
func (e *editor) checkEnv() error {
	isSecret := func(name string) bool { return e.task.Env[name] == secretPrefix+name+"}" }
	for _, name := range slices.Concat(slices.Sorted(maps.Keys(e.Env)), e.RemoveEnv) {
		if isSecret(name) && !slices.Contains(e.RemoveSecrets, name) {
			return fmt.Errorf("%s is a secret of job %q; to remove or replace it, add --remove-secret %[1]s", name,
				e.job.ID)
		}
	}

	for _, name := range slices.Concat(e.RemoveEnv, e.RemoveSecrets) {
		if _, set := e.task.Env[name]; !set {
			e.warnf("%s is not in the env block of task %q, so it is not removed", name, e.task.Name)
		}
	}
	return nil
}

// env returns the task's environment after the change.
func (e *editor) env() map[string]string {
	env := maps.Collect(maps.All(e.task.Env))
	for _, name := range slices.Concat(e.RemoveEnv, e.RemoveSecrets) {
		delete(env, name)
	}

	maps.Copy(env, e.Env)
	for _, name := range e.Secrets {
		env[name] = secretPrefix + name + "}"
	}
	return env
}

func (e *editor) editEnv() error {
	env := e.env()
	if err := e.editSecretBlock(env); err != nil || maps.Equal(env, e.task.Env) {
		return err
	}

	names := slices.Sorted(maps.Keys(env))
	if len(e.taskBlock.all("dynamic", "env")) > 0 {
		e.taskBlock.fail("env")
	}
	needsQuotes := slices.ContainsFunc(names, func(name string) bool { return !hclsyntax.ValidIdentifier(name) })
	if needsQuotes || e.taskBlock.has("env") || len(e.taskBlock.all("env")) > 1 {
		e.writeEnvMap(names, env)
		return nil
	}

	b := e.taskBlock.ensure("env")
	for name := range e.task.Env {
		if _, kept := env[name]; !kept {
			b.unset(name)
		}
	}
	for _, name := range names {
		if old, set := e.task.Env[name]; !set || old != env[name] {
			b.set(name, quoteEnv(name, env[name]))
		}
	}
	if len(env) == 0 {
		e.taskBlock.remove(b)
	}
	return nil
}

// writeEnvMap writes the whole environment as `env = { … }`, which allows names such as discovery.type.
func (e *editor) writeEnvMap(names []string, env map[string]string) {
	for _, b := range e.taskBlock.all("env") {
		e.taskBlock.remove(b)
	}

	var items strings.Builder
	for _, name := range names {
		fmt.Fprintf(&items, "%s = %s\n", quote(name), quoteEnv(name, env[name]))
	}
	e.taskBlock.set("env", "{\n"+items.String()+"}")
}

func quoteEnv(name, value string) string {
	if value == secretPrefix+name+"}" && secretName.MatchString(name) {
		return `"` + value + `"`
	}
	return quote(value)
}

// editSecretBlock adds the secret block with the first secret, and removes it with the last.
func (e *editor) editSecretBlock(env map[string]string) error {
	path := deploy.SecretPath(e.job.ID)
	i := slices.IndexFunc(e.task.Templates, func(t state.Template) bool {
		return t.DestPath == "secrets/"+secretLabel+".json"
	})
	readsPath := i >= 0 && strings.Contains(e.task.Templates[i].EmbeddedTmpl, fmt.Sprintf("%q", path))
	used := strings.Contains(fmt.Sprint(env, e.task.Config), secretPrefix)

	switch {
	case len(e.Secrets) > 0 && i < 0:
		e.taskBlock.add("secret", secretLabel).set("path", quote(path))
	case len(e.Secrets) > 0 && !readsPath:
		return e.refuse("its secret block %q reads another variable than %s", secretLabel, path)
	case len(e.RemoveSecrets) > 0 && readsPath && !used && !maps.Equal(env, e.task.Env):
		for _, b := range e.taskBlock.all("secret", secretLabel) {
			if !b.has("env") && len(b.all("env")) == 0 {
				e.taskBlock.remove(b)
			}
		}
	}
	return nil
}

// undoEnvChanges gives a job the variables of its file back. The file lacks what `drover job env` has changed outside
// the env file, and the leader repeats that in each submitted job.
func undoEnvChanges(j, declared *state.Job) {
	isAssigned := func(t state.Template) bool { return t.DestPath == "secrets/.env_set.env" }
	for _, g := range declared.TaskGroups {
		for _, own := range g.Tasks {
			t := findTask(j, g.Name+"/"+own.Name)
			if t == nil {
				continue
			}

			if len(own.Env) > 0 {
				env := maps.Clone(own.Env)
				maps.Copy(env, t.Env)
				t.Env = env
			}
			t.Templates = slices.DeleteFunc(slices.Clone(t.Templates), isAssigned)
		}
	}
}
