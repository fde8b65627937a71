package state

import (
	"cmp"
	"maps"
	"strconv"
	"strings"

	"github.com/drover-io/drover/state/internal/stabletext"
)

// ServiceVariables returns a lookup function for the variables in a service of a task, or of the group if task is "".
// The values of env and meta keep the expressions that cannot be resolved.
func (j *Job) ServiceVariables(g *TaskGroup, task string, a *Alloc, n *Node) func(name string) (string, bool) {
	return (&serviceScope{job: j, group: g, task: task, alloc: a, node: n}).lookup
}

// MaxServiceValueBytes limits the size of an env or meta value in a service, and thereby how much a tag can grow.
const MaxServiceValueBytes = 256

// serviceScope resolves the variables of a service to the values that its task sees, as far as the servers know them.
// As on a node, env may refer to meta, and both may refer to the built-in variables and those of the node.
type serviceScope struct {
	job   *Job // nil below level 4
	group *TaskGroup
	task  string
	alloc *Alloc // nil for the variables that all allocations of the group share
	node  *Node  // nil if alloc is

	ofAlloc map[string]string // built on first use
}

// dotted rewrites root["key"] as root.key.
func dotted(name string) string {
	if root, key, indexed := strings.Cut(name, `["`); indexed && strings.HasSuffix(key, `"]`) {
		return root + "." + strings.TrimSuffix(key, `"]`)
	}
	return name
}

// builtinName removes the prefix from the name of a built-in environment variable.
func builtinName(name string) (suffix string, ok bool) {
	name = strings.TrimPrefix(dotted(name), "env.")
	if suffix, ok = strings.CutPrefix(name, "NOMAD_"); ok {
		return suffix, true
	}
	return strings.CutPrefix(name, "DROVER_")
}

func (x *serviceScope) lookup(name string) (string, bool) {
	if t := x.group.Task(x.task); t != nil && x.job != nil {
		if v, set := t.Env[strings.TrimPrefix(dotted(name), "env.")]; set {
			return interpolateValue(v, x.lookupMeta)
		}
	}
	return x.lookupMeta(name)
}

func (x *serviceScope) lookupMeta(name string) (string, bool) {
	suffix, ours := builtinName(name)
	if !ours || !strings.HasPrefix(suffix, "META_") || x.job == nil {
		return x.lookupBuiltin(name)
	}
	t, key := x.group.Task(x.task), strings.TrimPrefix(suffix, "META_")
	v, set := x.job.metaVariable(x.group, t, key)
	if !set && key != EnvName(key) {
		v, set = x.job.metaVariable(x.group, t, EnvName(key))
	}
	if !set {
		return "", false
	}
	return interpolateValue(v, x.lookupBuiltin)
}

// interpolateValue interpolates an env or meta value. It reports false if the value is too large for a service.
func interpolateValue(v string, lookup func(string) (string, bool)) (string, bool) {
	if len(v) <= MaxServiceValueBytes {
		v = interpolate(v, lookup)
	}
	return v, len(v) <= MaxServiceValueBytes
}

func (x *serviceScope) lookupBuiltin(name string) (string, bool) {
	suffix, ours := builtinName(name)
	switch {
	case !ours && x.node != nil:
		return x.node.Variable(name)
	case !ours:
		return "", false
	}
	if v := x.ofJob(suffix); v != "" || x.alloc == nil {
		return v, v != ""
	}
	if x.ofAlloc == nil {
		x.ofAlloc = x.alloc.Variables(x.node)
	}
	v, known := x.ofAlloc[EnvName(suffix)]
	return v, known
}

// ofJob returns the value of a built-in variable that the job determines, or "".
func (x *serviceScope) ofJob(name string) string {
	switch t := x.group.Task(x.task); {
	case name == "GROUP_NAME":
		return x.group.Name
	case name == "TASK_NAME":
		return x.task
	case x.job == nil:
	case name == "JOB_ID":
		return x.job.VisibleID()
	case name == "JOB_NAME":
		return x.job.Name
	case name == "JOB_PARENT_ID":
		return x.job.ParentID
	case name == "NAMESPACE":
		return x.job.Namespace
	case t == nil:
	case name == "MEMORY_LIMIT":
		return strconv.Itoa(t.Resources.MemoryMB)
	case name == "CPU_LIMIT" && x.node != nil:
		return strconv.Itoa(t.Resources.CPUOn(&x.node.Resources))
	}
	return ""
}

// Variable returns the value of a node variable, such as attr.cpu.arch, meta.rack or node.unique.name.
func (n *Node) Variable(name string) (value string, known bool) {
	name = dotted(name)
	switch root, key, _ := strings.Cut(name, "."); root {
	case "attr":
		if key == AttrDockerBridge {
			return n.HostIP, true
		}
		value, known = n.Attributes[key]
	case "meta":
		value, known = n.Meta[key]
	case "node":
		value, known = map[string]string{"unique.id": n.ID, "unique.name": n.Name, "datacenter": n.Datacenter,
			"region": n.Region, "pool": PoolOf(n.NodePool), "class": n.NodeClass}[key]
	}
	return value, known
}

// AttrDockerBridge is Nomad's attribute for the address at which containers reach their node. It resolves to the node's
// address. It is not stored, because the scheduler would put each node into a class of its own.
const AttrDockerBridge = "driver.docker.bridge_ip"

// Variables returns the environment variables that all tasks of an allocation on node n share, without their prefix.
func (a *Alloc) Variables(n *Node) map[string]string {
	all := map[string]string{
		"ALLOC_ID": a.ID, "SHORT_ALLOC_ID": a.ID[:min(8, len(a.ID))], "ALLOC_NAME": a.Name,
		"ALLOC_INDEX": strconv.Itoa(a.Index), "JOB_ID": a.JobID, "GROUP_NAME": a.TaskGroup, "NAMESPACE": a.Namespace,
		"DC": n.Datacenter, "REGION": n.Region,
	}
	for _, p := range a.Ports {
		label, inner := EnvName(p.Label), cmp.Or(p.AllocIP, p.HostIP)
		host, bind := strconv.Itoa(p.HostPort), strconv.Itoa(cmp.Or(max(p.To, 0), p.HostPort))
		all["IP_"+label] = p.HostIP
		all["HOST_IP_"+label] = p.HostIP
		all["ALLOC_IP_"+label] = inner
		all["PORT_"+label] = bind
		all["HOST_PORT_"+label] = host
		all["ALLOC_PORT_"+label] = bind
		all["ADDR_"+label] = joinHostPort(p.HostIP, host)
		all["HOST_ADDR_"+label] = joinHostPort(p.HostIP, host)
		all["ALLOC_ADDR_"+label] = joinHostPort(inner, bind)
	}
	return all
}

func joinHostPort(host, port string) string {
	if strings.Contains(host, ":") {
		return "[" + host + "]:" + port
	}
	return host + ":" + port
}

// MetaVariables returns the environment variables for the meta of a job, a group and a task, without their prefix and
// not interpolated. t may be nil. The innermost block wins. Each key is set with its dots and in a shell-safe form, and
// both also in upper case. A key's exact name takes precedence over a name derived from another key.
func (j *Job) MetaVariables(g *TaskGroup, t *Task) map[string]string {
	all, env := map[string]string{}, map[string]string{}
	maps.Copy(all, j.Meta)
	maps.Copy(all, g.Meta)
	if t != nil {
		maps.Copy(all, t.Meta)
	}
	keys := sortedKeys(all)
	for _, change := range []func(string) string{stabletext.ToUpper, strings.Clone} {
		for _, allowed := range "_." {
			for _, key := range keys {
				env["META_"+change(envNameWith(key, allowed))] = all[key]
			}
		}
	}
	return env
}

// EnvName replaces each character that is invalid in a shell variable name with an underscore.
func EnvName(s string) string { return envNameWith(s, '_') }

// envNameWith is like EnvName but allows one additional character.
func envNameWith(s string, allowed rune) string {
	return strings.Map(func(r rune) rune {
		if r == '_' || r == allowed || r >= 'a' && r <= 'z' || r >= 'A' && r <= 'Z' || r >= '0' && r <= '9' {
			return r
		}
		return '_'
	}, s)
}

// interpolate replaces the ${...} expressions in text that lookup resolves, and leaves the others unchanged.
func interpolate(text string, lookup func(string) (string, bool)) string {
	var out strings.Builder
	for {
		before, rest, closed := strings.Cut(text, "}")
		if !closed {
			return out.String() + text
		}
		replaced := text[:len(before)+1]
		if at := strings.LastIndex(before, "${"); at >= 0 {
			if value, known := lookup(strings.TrimSpace(before[at+2:])); known {
				replaced = before[:at] + value
			}
		}
		out.WriteString(replaced)
		text = rest
	}
}
