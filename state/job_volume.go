package state

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// HostVolume is a directory on a node that jobs can mount by name.
type HostVolume struct {
	Path     string
	ReadOnly bool `json:",omitempty"` // no job may write to it
	Shared   bool `json:",omitempty"` // on a network file system that other nodes also mount
	// Made is set for a Volume, as opposed to a host_volume in the agent's configuration.
	Made     bool   `json:",omitempty"`
	MovingTo string `json:",omitempty"` // target node of a move; the volume cannot be used meanwhile
}

// Types of volumes.
const (
	VolumeTypeHost  = "host"  // a directory on the node
	volumeTypeNamed = "named" // a Docker volume, created on first use; not valid in a volume block
)

// exclusiveWriter is the access mode that allows only one writing allocation at a time.
const exclusiveWriter = "single-node-single-writer"

// VolumeRequest is a volume that a group's tasks can mount.
type VolumeRequest struct {
	Name           string `diff:",label"`
	Type           string // VolumeTypeHost
	Source         string // the volume's name on the node
	ReadOnly       bool   `json:",omitempty"`
	Sticky         bool   `json:",omitempty"` // pin the allocation to its node even if the volume is shared
	PerAlloc       bool   `json:",omitempty"` // allocation 2 mounts Source[2]
	AccessMode     string `json:",omitempty"` // "multi-node-…" means that nodes share the files
	AttachmentMode string `json:",omitempty"`
}

// VolumeMount mounts a volume of the group into a task.
type VolumeMount struct {
	Volume          string // name of the VolumeRequest
	Destination     string `diff:",label,quoted"` // path in the task
	ReadOnly        bool   `json:",omitempty"`
	PropagationMode string `json:",omitempty"` // a Propagation constant; "" means private
}

// Propagation modes, for mounts that are later created below a volume.
const (
	PropagationPrivate = "private"       // no propagation
	PropagationToTask  = "host-to-task"  // the task sees the node's mounts
	PropagationBoth    = "bidirectional" // the node also sees the task's mounts
)

// SourceOf returns the name of the volume that the allocation with the given index mounts.
func (v *VolumeRequest) SourceOf(index int) string {
	if v.PerAlloc && v.Named() {
		return strings.ReplaceAll(v.Source, indexPlaceholder, strconv.Itoa(index))
	}
	if v.PerAlloc {
		return fmt.Sprintf("%s[%d]", v.Source, index)
	}
	return v.Source
}

// Writes reports whether a task of the group may write to one of its volumes.
func (g *TaskGroup) Writes(volume string) bool {
	writes := func(m VolumeMount) bool { return m.Volume == volume && !m.ReadOnly }
	return !g.Volumes[volume].ReadOnly && slices.ContainsFunc(g.Tasks, func(t Task) bool {
		return slices.ContainsFunc(t.VolumeMounts, writes)
	})
}

// KeptOn returns the names of the volumes on a node in which an allocation stores data that no other node has.
func (g *TaskGroup) KeptOn(n *Node, index int) []string {
	var out []string
	for _, name := range sortedKeys(g.Volumes) {
		v := g.Volumes[name]
		host, has := n.HostVolumes[v.SourceOf(index)]
		shared := host.Shared || strings.HasPrefix(v.AccessMode, "multi-node-")
		if has && !host.ReadOnly && g.Writes(name) && (v.Sticky || !shared) {
			out = append(out, v.SourceOf(index))
		}
	}
	for _, v := range g.namedVolumes() {
		if !v.ReadOnly {
			out = append(out, v.Source)
		}
	}
	return out
}

// VolumeRequests returns the volumes that the group's tasks use, including Docker volumes.
func (g *TaskGroup) VolumeRequests() []VolumeRequest {
	return append(g.declaredVolumes(), g.namedVolumes()...)
}

// declaredVolumes returns the group's volume blocks, each marked read-only unless a task may write to it.
func (g *TaskGroup) declaredVolumes() []VolumeRequest {
	var out []VolumeRequest
	for _, name := range sortedKeys(g.Volumes) {
		v := g.Volumes[name]
		v.ReadOnly = !g.Writes(name)
		out = append(out, v)
	}
	return out
}

// hasVolumes reports whether a group mounts volumes, which needs level 3.
func (j *Job) hasVolumes() bool {
	return slices.ContainsFunc(j.TaskGroups, func(g TaskGroup) bool {
		return len(g.Volumes) > 0 || slices.ContainsFunc(g.Tasks, func(t Task) bool { return len(t.VolumeMounts) > 0 })
	})
}

// namedVolumes returns the Docker volumes of the group's containers, from mount { type = "volume" } and volumes =
// ["data:/var/lib"].
func (g *TaskGroup) namedVolumes() []VolumeRequest {
	var out []VolumeRequest
	add := func(name string, writes bool) {
		if name != "" {
			out = append(out, VolumeRequest{Name: name, Type: volumeTypeNamed, Source: name, ReadOnly: !writes})
		}
	}
	for i := range g.Tasks {
		t := &g.Tasks[i]
		if len(t.Config) == 0 || DriverOf(t) != "containerd" {
			continue
		}
		for _, entry := range configList(t.Config["volumes"]) {
			if text, _ := entry.(string); !t.renders(DockerVolume(text)) {
				add(DockerVolume(text), isWritableMount(text))
			}
		}
		for _, key := range []string{"mount", "mounts"} {
			for _, m := range configList(t.Config[key]) {
				if m, _ := m.(map[string]any); m["type"] == nil || m["type"] == "volume" {
					name, _ := m["source"].(string)
					add(name, fmt.Sprint(m["readonly"]) != "true")
				}
			}
		}
	}
	return out
}

// Named reports whether the request is for a Docker volume, which is created on first use.
func (v *VolumeRequest) Named() bool { return v.Type == volumeTypeNamed }

// DockerVolume returns the volume name in an entry of a container's volumes option, such as "data:/var/lib". It returns
// "" if the source is a path. A name with a dot, such as app.conf, counts as a path.
func DockerVolume(entry string) string {
	name, _, _ := strings.Cut(entry, ":")
	if strings.Trim(name, "-_abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789") != "" ||
		strings.HasPrefix(name, "-") || strings.HasPrefix(name, "_") ||
		slices.Contains([]string{"local", "secrets", "tmp"}, name) {
		return ""
	}
	return name
}

// renders reports whether a template writes a file or directory of that name into the task directory.
func (t *Task) renders(name string) bool {
	return slices.ContainsFunc(t.Templates, func(m Template) bool {
		first, _, _ := strings.Cut(strings.TrimPrefix(m.DestPath, "./"), "/")
		return first == name
	})
}

// MountsVolumes reports whether the group's tasks use any volumes.
func (g *TaskGroup) MountsVolumes() bool { return len(g.Volumes) > 0 || len(g.namedVolumes()) > 0 }
