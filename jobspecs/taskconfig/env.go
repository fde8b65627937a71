package taskconfig

import (
	"cmp"
	"maps"
	"net"
	"path"
	"slices"
	"strconv"

	"github.com/drover-io/drover/internal/values"
	"github.com/drover-io/drover/state"
)

// Env describes a task on its node. Its directories and its socket are paths as the task sees them.
type Env struct {
	Job   *state.Job
	Group *state.TaskGroup
	Task  *state.Task
	Alloc *state.Alloc
	Node  *state.Node

	AllocDir, TaskDir, SecretsDir string

	Address     string // the allocation's own IP address; "" if the task does not use one
	APISocket   string // "" if the task has none
	Cgroup      string // "" if the task has none
	MemoryMaxMB *int64 // the hard limit; nil unless the task may exceed its reservation
}

// Variables returns the task's built-in variables without prefixes, except for its meta and its tokens.
func (t Env) Variables() map[string]string {
	env := t.Alloc.Variables(t.Node)
	maps.Copy(env, map[string]string{
		"TASK_NAME":    t.Task.Name,
		"JOB_ID":       t.Job.VisibleID(),
		"JOB_NAME":     t.Job.Name,
		"CPU_LIMIT":    strconv.Itoa(t.Task.Resources.CPUOn(&t.Node.Resources)),
		"MEMORY_LIMIT": strconv.Itoa(t.Task.Resources.MemoryMB),
		"ALLOC_IP":     t.ip(),
		"ALLOC_DIR":    t.AllocDir,
		"TASK_DIR":     t.TaskDir,
		"SECRETS_DIR":  t.SecretsDir,
	})

	if t.Job.ParentID != "" {
		env["JOB_PARENT_ID"] = t.Job.ParentID
	}
	if t.MemoryMaxMB != nil {
		env["MEMORY_MAX_LIMIT"] = strconv.FormatInt(*t.MemoryMaxMB, 10)
	}
	if own := t.Group.TaskCores(&t.Alloc.Resources, t.Task.Name); len(own) > 0 {
		env["CPU_CORES"] = values.FormatCPUList(own)
	}
	if t.Cgroup != "" {
		env["PARENT_CGROUP"] = path.Dir(t.Cgroup)
	}
	if t.APISocket != "" {
		env["UNIX_ADDR"] = "unix://" + t.APISocket
	}

	for _, u := range t.Group.Upstreams() {
		name := state.EnvName(u.DestinationName)
		port := strconv.Itoa(u.LocalBindPort)
		env["UPSTREAM_IP_"+name] = u.Address()
		env["UPSTREAM_PORT_"+name] = port
		env["UPSTREAM_ADDR_"+name] = net.JoinHostPort(u.Address(), port)
	}
	return env
}

// ip returns the address of the task in its network.
func (t Env) ip() string {
	loopbackOnly := t.Group.Shares(t.Task) && !t.Group.HasAddress()
	if loopbackOnly || t.Task.Config["network_mode"] == state.NetworkNone {
		return "127.0.0.1"
	}
	return cmp.Or(t.Address, t.Node.HostIP)
}

// EnvNames returns the sorted names of the built-in variables that a task can get in an allocation, with the prefix
// NOMAD_.
func EnvNames(j *state.Job, g *state.TaskGroup, t *state.Task, a *state.Alloc) (names []string) {
	env := Env{Job: j, Group: g, Task: t, Alloc: a, Node: &state.Node{}, APISocket: "/", Cgroup: "/"}.Variables()
	maps.Copy(env, j.MetaVariables(g, t))

	for i := range t.Identities {
		if w := &t.Identities[i]; w.Env {
			env[w.EnvName()] = ""
		}
	}
	if t.Resources.MemoryMaxMB > 0 {
		env["MEMORY_MAX_LIMIT"] = ""
	}
	if t.Resources.Cores > 0 {
		env["CPU_CORES"] = ""
	}

	for _, name := range slices.Sorted(maps.Keys(env)) {
		names = append(names, "NOMAD_"+name)
	}
	return names
}
