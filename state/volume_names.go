package state

import (
	"fmt"
	"slices"
	"strings"

	"github.com/drover-io/drover/state/feature"
	"github.com/drover-io/drover/state/internal/stabletext"
)

// Placeholders in the Source of a named volume whose name is interpolated. Docker's volume names contain neither.
const (
	indexPlaceholder = "{index}" // the index of the allocation
	anyPlaceholder   = "*"       // a value that only the node knows
)

// maxIndexedVolumes limits the names that are listed for one request with per-allocation names.
const maxIndexedVolumes = 1000

// VolumeRequests returns the volumes that a group of the job mounts. Unlike TaskGroup.VolumeRequests, it interpolates
// the names of Docker volumes as far as the job determines them.
func (j *Job) VolumeRequests(g *TaskGroup) []VolumeRequest { return j.volumeRequestsOn(g, nil) }

// VolumeRequests returns the volumes of a group according to the rules of the cluster's feature level.
func (s *Snapshot) VolumeRequests(j *Job, g *TaskGroup) []VolumeRequest {
	if s.meta.Level < feature.VolumeOwners {
		return g.VolumeRequests()
	}
	return j.VolumeRequests(g)
}

// volumeRequestsOn is like VolumeRequests, but also interpolates the variables of node n unless it is nil.
func (j *Job) volumeRequestsOn(g *TaskGroup, n *Node) []VolumeRequest {
	out := g.declaredVolumes()
	for i := range g.Tasks {
		if t := &g.Tasks[i]; len(t.Config) > 0 && DriverOf(t) == "containerd" {
			out = append(out, taskVariables{job: j, group: g, task: t, node: n}.namedVolumes()...)
		}
	}
	return out
}

// Dynamic reports whether only the node knows the name of the volume. Source is then a pattern with * in it.
func (v *VolumeRequest) Dynamic() bool {
	return v.Named() && strings.Contains(v.Source, anyPlaceholder)
}

// Names lists the volumes that the allocations of a group with this count mount for the request.
func (v *VolumeRequest) Names(count int) (names []string) {
	if !v.PerAlloc {
		count = 1
	}
	for i := range min(max(count, 1), maxIndexedVolumes) {
		names = append(names, v.SourceOf(i))
	}
	return names
}

// pattern returns a path.Match pattern for all names that a request for a Docker volume can yield.
func (v *VolumeRequest) pattern() string {
	return strings.ReplaceAll(v.Source, indexPlaceholder, "[0-9]*")
}

// taskVariables interpolates a task's variables as a node would, as far as the servers know the values.
type taskVariables struct {
	job   *Job
	group *TaskGroup
	task  *Task
	node  *Node // nil if the node is unknown

	inMeta bool // a meta value is being interpolated, which cannot refer to another

	// values caches references, which multiply if a name refers to env and env refers to meta.
	values map[reference]string
}

// reference is a variable in the context in which it is expanded.
type reference struct {
	name            string
	withEnv, inMeta bool
}

func (x taskVariables) namedVolumes() (out []VolumeRequest) {
	x.values = map[reference]string{}
	add := func(name string, writes bool) {
		out = append(out, VolumeRequest{Name: name, Type: volumeTypeNamed, Source: name, ReadOnly: !writes,
			PerAlloc: strings.Contains(name, indexPlaceholder)})
	}
	sample := strings.NewReplacer(indexPlaceholder, "0", anyPlaceholder, "0")
	for _, entry := range configList(x.task.Config["volumes"]) {
		text, _ := entry.(string)
		text = x.expand(text, true)
		if name, _, _ := strings.Cut(text, ":"); DockerVolume(sample.Replace(name)) != "" && !x.task.renders(name) {
			add(name, isWritableMount(text))
		}
	}
	for _, m := range slices.Concat(configList(x.task.Config["mount"]), configList(x.task.Config["mounts"])) {
		m, _ := m.(map[string]any)
		kind, _ := m["type"].(string)
		name, _ := m["source"].(string)
		kind, name = x.expand(kind, true), x.expand(name, true)
		isVolume := kind == "" || kind == "volume" || strings.Contains(kind, anyPlaceholder)
		if isVolume && name != "" && !strings.Contains(name, "/") && !isInlineShare(m) {
			add(name, fmt.Sprint(m["readonly"]) != "true")
		}
	}
	return out
}

// expand replaces each ${name} by its value or a placeholder. The task's env block counts if withEnv is set.
func (x taskVariables) expand(text string, withEnv bool) string {
	if !strings.Contains(text, "${") {
		return text
	}
	var out strings.Builder
	for out.Len() <= maxPathBytes {
		before, rest, opens := strings.Cut(text, "${")
		name, after, closes := strings.Cut(rest, "}")
		if !opens || !closes {
			return out.String() + text
		}
		ref := reference{name, withEnv, x.inMeta}
		if _, known := x.values[ref]; !known {
			name = strings.NewReplacer(`["`, ".", `"]`, "", " ", "").Replace(name)
			x.values[ref] = x.value(strings.TrimPrefix(name, "env."), withEnv)
		}
		out.WriteString(before + x.values[ref])
		text = after
	}
	return anyPlaceholder
}

func (x taskVariables) value(name string, withEnv bool) string {
	if v, set := x.task.Env[name]; set && withEnv {
		return x.expand(v, false)
	}
	for _, prefix := range []string{"NOMAD_", "DROVER_"} {
		if builtin, ok := strings.CutPrefix(name, prefix); ok {
			return x.builtin(builtin)
		}
	}
	if v, known := x.ofNode(name); known {
		return v
	}
	return anyPlaceholder
}

func (x taskVariables) builtin(name string) string {
	if key, ok := strings.CutPrefix(name, "META_"); ok {
		if x.inMeta {
			return anyPlaceholder
		}
		x.inMeta = true
		return x.expand(x.meta(key), false)
	}
	if v, known := map[string]string{
		"ALLOC_INDEX": indexPlaceholder, "TASK_NAME": x.task.Name, "GROUP_NAME": x.group.Name,
		"JOB_ID": x.job.VisibleID(), "JOB_NAME": x.job.Name, "NAMESPACE": x.job.Namespace,
		"ALLOC_DIR": "/alloc", "TASK_DIR": "/local", "SECRETS_DIR": "/secrets",
	}[name]; known {
		return v
	}
	return anyPlaceholder
}

// meta returns the value of a meta key. For a parameterized job it is unknown, because a dispatch may set any key.
func (x taskVariables) meta(key string) string {
	if x.job.ParameterizedJob != nil {
		return anyPlaceholder
	}
	for _, meta := range []map[string]string{x.task.Meta, x.group.Meta, x.job.Meta} {
		if v, set := meta[key]; set {
			return v
		}
		var matches []string
		for k := range meta {
			if stabletext.ToUpper(k) == key {
				matches = append(matches, k)
			}
		}
		if len(matches) > 0 {
			return meta[slices.Min(matches)]
		}
	}
	return anyPlaceholder
}

func (x taskVariables) ofNode(name string) (value string, known bool) {
	n := x.node
	if n == nil {
		return "", false
	}
	switch root, key, _ := strings.Cut(name, "."); root {
	case "attr":
		return n.Attributes[key], true
	case "meta":
		return n.Meta[key], true
	case "node":
		value, known = map[string]string{"unique.id": n.ID, "unique.name": n.Name, "datacenter": n.Datacenter,
			"region": n.Region, "pool": n.NodePool, "class": n.NodeClass}[key]
	}
	return value, known
}

// volumeLabel returns what the names of all volumes of one volume block have in common.
func volumeLabel(name string) string {
	label, _, _ := strings.Cut(name, "[")
	return label
}
