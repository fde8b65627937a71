package state

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// HostVolume is a directory of a node that jobs may mount by its name.
type HostVolume struct {
	Path     string
	ReadOnly bool `json:",omitempty"` // no job may write to it
	Shared   bool `json:",omitempty"` // other nodes see the same files: they are on a network file system
	// Of a Volume, not of the agent's configuration.
	Made     bool   `json:",omitempty"`
	MovingTo string `json:",omitempty"` // the node that it is being copied to: nobody may use it
}

// Types of volumes.
const (
	VolumeTypeHost  = "host"  // a directory of its node
	volumeTypeNamed = "named" // one that a container makes if its node has none; no job file says so
)

// exclusiveWriter is the access mode of a volume to which one allocation writes at a time.
const exclusiveWriter = "single-node-single-writer"

// VolumeRequest is a volume that a group's tasks can mount.
type VolumeRequest struct {
	Name           string
	Type           string // VolumeTypeHost
	Source         string // the volume's name on the node
	ReadOnly       bool   `json:",omitempty"`
	Sticky         bool   `json:",omitempty"` // an allocation stays with it even where nodes share the files
	PerAlloc       bool   `json:",omitempty"` // allocation 2 mounts Source[2]
	AccessMode     string `json:",omitempty"` // "multi-node-…": nodes share the files
	AttachmentMode string `json:",omitempty"`
}

// VolumeMount is where a task sees a volume of its group.
type VolumeMount struct {
	Volume          string // name of the VolumeRequest
	Destination     string // in the task
	ReadOnly        bool   `json:",omitempty"`
	PropagationMode string `json:",omitempty"` // a Propagation constant; "" means private
}

// What mounts that are made below a volume later are seen by.
const (
	PropagationPrivate = "private"       // nobody else
	PropagationToTask  = "host-to-task"  // the task, when the node makes them
	PropagationBoth    = "bidirectional" // the node too, when the task makes them
)

// SourceOf is the name of the volume that an allocation mounts.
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

// KeptOn lists the volumes on a node, by name, in which an allocation keeps data that no other node has.
func (g *TaskGroup) KeptOn(n *Node, index int) []string {
	var out []string
	for _, name := range sortedKeys(g.Volumes) {
		v := g.Volumes[name]
		exists, has := n.HostVolumes[v.SourceOf(index)]
		shared := exists.Shared || strings.HasPrefix(v.AccessMode, "multi-node-")
		if has && !exists.ReadOnly && g.Writes(name) && (v.Sticky || !shared) {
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

// VolumeRequests are the volumes that tasks of the group use, those that containers make included.
func (g *TaskGroup) VolumeRequests() []VolumeRequest {
	return append(g.declaredVolumes(), g.namedVolumes()...)
}

// declaredVolumes are the group's volume blocks, each read-only unless a task may write to it.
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

// namedVolumes lists the volumes that the containers of a group make on their node: those of mount { type = "volume" }
// and of volumes = ["data:/var/lib"].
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

// Named reports whether a container makes the volume on a node that has none of its name.
func (v *VolumeRequest) Named() bool { return v.Type == volumeTypeNamed }

// DockerVolume is the volume that an entry of a container's volumes names, "data:/var/lib"; "" where it begins with a
// path. A name with a dot is a file of the task, app.conf.
func DockerVolume(entry string) string {
	name, _, _ := strings.Cut(entry, ":")
	if strings.Trim(name, "-_abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789") != "" ||
		strings.HasPrefix(name, "-") || strings.HasPrefix(name, "_") ||
		slices.Contains([]string{"local", "secrets", "tmp"}, name) {
		return ""
	}
	return name
}

// renders reports whether a template writes a file or a directory of that name into the task's own directory.
func (t *Task) renders(name string) bool {
	return slices.ContainsFunc(t.Templates, func(m Template) bool {
		first, _, _ := strings.Cut(strings.TrimPrefix(m.DestPath, "./"), "/")
		return first == name
	})
}

// MountsVolumes reports whether tasks of the group have volumes on their node.
func (g *TaskGroup) MountsVolumes() bool { return len(g.Volumes) > 0 || len(g.namedVolumes()) > 0 }
