package runtime

import (
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"sync"

	"github.com/drover-io/drover/jobspecs/taskconfig"
	"github.com/drover-io/drover/jobspecs/templates"
	"github.com/drover-io/drover/state"
)

// envPrefixes are the prefixes of the built-in environment variables. Both are set, because existing images and
// templates depend on NOMAD_.
var envPrefixes = [...]string{"NOMAD_", "DROVER_"}

// envInput holds the inputs for a task's environment and configuration.
type envInput struct {
	alloc       *state.Alloc
	job         *state.Job
	group       *state.TaskGroup
	task        *state.Task
	node        *state.Node
	spec        TaskSpec
	inContainer bool              // the task sees its directories at /alloc, /local and /secrets
	base        map[string]string // inherited from the host
	generation  uint64            // see record.Generation

	tokens    map[string]string // variables of workload identities, without prefixes
	apiSocket bool              // the task has an API socket

	devices map[string]string // device variables, with full names

	rendered map[string]string // variables from templates with env = true
	texts    map[int][]byte    // by template; used instead of their files
}

// environment returns the task's complete environment.
func (in envInput) environment() (map[string]string, error) {
	env := map[string]string{}
	maps.Copy(env, in.base)
	builtin, err := in.builtin()
	if err != nil {
		return nil, err
	}
	addPrefixed(env, builtin)
	if in.alloc.Whole() && in.alloc.Singleton {
		env["DROVER_FENCE_TOKEN"] = state.FenceToken(in.generation, in.alloc)
	}
	maps.Copy(env, in.devices)
	if p := in.task.CSIPlugin; p != nil {
		env["CSI_ENDPOINT"] = "unix://" + filepath.Join(p.MountDir, "csi.sock")
	}
	first := newScope(in.node, env).forTask(in.task)
	for name, v := range in.rendered {
		if strings.HasPrefix(name, state.SecretPrefix) {
			first["env."+name] = v
		}
		if name, ok := strings.CutPrefix(name, templates.SecretEnvAll); ok {
			env[name] = v
		}
	}
	own := make(map[string]string, len(in.task.Env))
	x := first.expansion()
	x.keepUndefined = true
	for _, name := range slices.Sorted(maps.Keys(in.task.Env)) {
		if in.staysUnset(in.task.Env[name]) {
			continue
		}
		key, err := x.replace(name, false)
		if err != nil {
			return nil, fmt.Errorf("env %s: %w", name, err)
		}
		if own[key], err = x.replace(in.task.Env[name], false); err != nil {
			return nil, fmt.Errorf("env %s: %w", name, err)
		}
	}
	maps.Copy(env, own)
	maps.Copy(env, in.rendered)
	return env, nil
}

// buildSpec completes the specification. It builds the environment first, because the other fields can refer to it.
func (in envInput) buildSpec() (TaskSpec, error) {
	spec := in.spec
	env, err := in.environment()
	if err != nil {
		return spec, err
	}
	scope := newScope(in.node, env).forTask(in.task)
	if spec.Config, err = scope.expandConfig(in.task.Config); err != nil {
		return spec, err
	}
	if spec.User, err = scope.expand(in.task.User); err != nil {
		return spec, fmt.Errorf("user: %w", err)
	}
	x := scope.expansion()
	for i := range spec.Volumes {
		if spec.Volumes[i].Destination, err = x.replace(spec.Volumes[i].Destination, false); err != nil {
			return spec, fmt.Errorf("volume_mount.destination: %w", err)
		}
		if spec.Volumes[i].SubPath, err = x.replace(spec.Volumes[i].SubPath, false); err != nil {
			return spec, fmt.Errorf("volume_mount.sub_path: %w", err)
		}
	}
	maps.DeleteFunc(env, func(name, _ string) bool { return strings.HasPrefix(name, state.SecretPrefix) })
	spec.Env, spec.Secret = env, len(in.rendered)+len(in.tokens) > 0
	return spec, nil
}

// addPrefixed adds built-in variables to an environment, under each prefix.
func addPrefixed(env, builtin map[string]string) {
	for name, v := range builtin {
		for _, prefix := range envPrefixes {
			env[prefix+name] = v
		}
	}
}

// builtin returns the variables that every task gets, without prefixes.
func (in envInput) builtin() (map[string]string, error) {
	task := taskconfig.Env{
		Job: in.job, Group: in.group, Task: in.task, Alloc: in.alloc, Node: in.node, Cgroup: in.spec.Cgroup,
		AllocDir: in.spec.Dirs.Alloc, TaskDir: in.spec.Dirs.Local, SecretsDir: in.spec.Dirs.Secrets,
		Address: in.spec.Address,
	}
	if in.inContainer {
		task.AllocDir, task.TaskDir, task.SecretsDir = "/alloc", "/local", "/secrets"
	}
	if in.spec.Limits.MemorySoftMB > 0 {
		task.MemoryMaxMB = &in.spec.Limits.MemoryMB
	}
	if in.apiSocket {
		task.APISocket = filepath.Join(task.SecretsDir, apiSocketName)
	}

	env := task.Variables()
	err := in.addMeta(env)
	maps.Copy(env, in.tokens)
	return env, err
}

// addMeta adds the meta of the job, group and task. Its values may refer to the node and to the variables in env.
func (in envInput) addMeta(env map[string]string) (err error) {
	x := sync.OnceValue(func() *expansion {
		prefixed := map[string]string{}
		addPrefixed(prefixed, env)
		x := newScope(in.node, prefixed).expansion()
		x.keepUndefined = true
		return x
	})
	meta := in.job.MetaVariables(in.group, in.task)
	for name, v := range meta {
		if err == nil && strings.Contains(v, "${") {
			meta[name], err = x().replace(v, false)
		}
	}
	maps.Copy(env, meta)
	if err != nil {
		return fmt.Errorf("meta: %w", err)
	}
	return nil
}
