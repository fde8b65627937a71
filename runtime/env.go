package runtime

import (
	"fmt"
	"maps"
	"net"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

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

	devices map[string]string // device variables, with full names

	rendered map[string]string // variables from templates with env = true
}

// environment returns the task's complete environment.
func (in envInput) environment() (map[string]string, error) {
	env := map[string]string{}
	maps.Copy(env, in.base)
	for name, v := range in.builtin() {
		for _, prefix := range envPrefixes {
			env[prefix+name] = v
		}
	}
	maps.Copy(env, in.devices)
	first := newScope(in.node, env)
	for name, v := range in.rendered {
		if strings.HasPrefix(name, state.SecretPrefix) {
			first["env."+name] = v
		}
	}
	own := make(map[string]string, len(in.task.Env))
	x := first.expansion()
	for _, name := range slices.Sorted(maps.Keys(in.task.Env)) {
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
	scope := newScope(in.node, env)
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
	}
	maps.DeleteFunc(env, func(name, _ string) bool { return strings.HasPrefix(name, state.SecretPrefix) })
	spec.Env, spec.Secret = env, len(in.rendered) > 0
	return spec, nil
}

// builtin returns the variables that every task gets, without prefixes.
func (in envInput) builtin() map[string]string {
	a := in.alloc
	env := map[string]string{
		"ALLOC_ID":       a.ID,
		"SHORT_ALLOC_ID": a.ID[:min(8, len(a.ID))],
		"ALLOC_NAME":     a.Name,
		"ALLOC_INDEX":    strconv.Itoa(a.Index),
		"TASK_NAME":      in.task.Name,
		"GROUP_NAME":     a.TaskGroup,
		"JOB_ID":         in.job.ID,
		"JOB_NAME":       in.job.Name,
		"NAMESPACE":      a.Namespace,
		"REGION":         in.node.Region,
		"DC":             in.node.Datacenter,
		"CPU_LIMIT":      strconv.Itoa(in.task.Resources.CPUOn(&in.node.Resources)),
		"MEMORY_LIMIT":   strconv.Itoa(in.task.Resources.MemoryMB),
		"ALLOC_DIR":      in.spec.Dirs.Alloc,
		"TASK_DIR":       in.spec.Dirs.Local,
		"SECRETS_DIR":    in.spec.Dirs.Secrets,
	}
	if in.job.ParentID != "" {
		env["JOB_PARENT_ID"] = in.job.ParentID
	}
	if in.inContainer {
		env["ALLOC_DIR"] = "/alloc"
		env["TASK_DIR"] = "/local"
		env["SECRETS_DIR"] = "/secrets"
	}
	if soft := in.spec.Limits.MemorySoftMB; soft > 0 {
		env["MEMORY_MAX_LIMIT"] = strconv.FormatInt(in.spec.Limits.MemoryMB, 10)
	}
	if own := in.group.TaskCores(&a.Resources, in.task.Name); len(own) > 0 {
		env["CPU_CORES"] = FormatCores(own)
	}
	if in.spec.Cgroup != "" {
		env["PARENT_CGROUP"] = filepath.Dir(in.spec.Cgroup)
	}
	in.addNetwork(env)
	in.addMeta(env)
	return env
}

// addNetwork adds the variables for the allocation's ports and upstreams.
func (in envInput) addNetwork(env map[string]string) {
	for _, p := range in.alloc.Ports {
		to := p.To
		if to <= 0 {
			to = p.HostPort
		}
		inner := p.AllocIP
		if inner == "" {
			inner = p.HostIP
		}
		label := sanitizeEnvName(p.Label)
		host := strconv.Itoa(p.HostPort)
		bind := strconv.Itoa(to)
		env["IP_"+label] = p.HostIP
		env["HOST_IP_"+label] = p.HostIP
		env["ALLOC_IP_"+label] = inner
		env["PORT_"+label] = bind
		env["HOST_PORT_"+label] = host
		env["ALLOC_PORT_"+label] = bind
		env["ADDR_"+label] = net.JoinHostPort(p.HostIP, host)
		env["HOST_ADDR_"+label] = net.JoinHostPort(p.HostIP, host)
		env["ALLOC_ADDR_"+label] = net.JoinHostPort(inner, bind)
	}
	for _, u := range in.group.Upstreams() {
		name := sanitizeEnvName(u.DestinationName)
		port := strconv.Itoa(u.LocalBindPort)
		env["UPSTREAM_IP_"+name] = u.Address()
		env["UPSTREAM_PORT_"+name] = port
		env["UPSTREAM_ADDR_"+name] = net.JoinHostPort(u.Address(), port)
	}
}

// addMeta adds the meta of the job, group and task, where the innermost wins. Each key is set with its dots and in a
// shell-safe form, and both also in upper case. A key's exact name takes precedence over a name derived from another
// key.
func (in envInput) addMeta(env map[string]string) {
	all := map[string]string{}
	maps.Copy(all, in.job.Meta)
	maps.Copy(all, in.group.Meta)
	maps.Copy(all, in.task.Meta)
	keys := slices.Sorted(maps.Keys(all))
	for _, change := range []func(string) string{strings.ToUpper, strings.Clone} {
		for _, key := range keys {
			env["META_"+change(sanitizeEnvName(key))] = all[key]
		}
		for _, key := range keys {
			env["META_"+change(sanitizeEnvNameExcept(key, '.'))] = all[key]
		}
	}
}

// sanitizeEnvName replaces each character that is invalid in a shell variable name with an underscore.
func sanitizeEnvName(s string) string { return sanitizeEnvNameExcept(s, '_') }

// sanitizeEnvNameExcept is like sanitizeEnvName but allows one additional character.
func sanitizeEnvNameExcept(s string, allowed rune) string {
	return strings.Map(func(r rune) rune {
		if r == '_' || r == allowed || r >= 'a' && r <= 'z' || r >= 'A' && r <= 'Z' || r >= '0' && r <= '9' {
			return r
		}
		return '_'
	}, s)
}
