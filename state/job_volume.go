package state

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"
)

// HostVolume is a directory on a node that jobs can mount by name.
type HostVolume struct {
	Path     string
	ReadOnly bool `json:",omitempty"` // no job may write to it
	Shared   bool `json:",omitempty"` // on a network file system that other nodes also mount
	// Made is set for a Volume, as opposed to a host_volume in the agent's configuration.
	Made     bool   `json:",omitempty"`
	MovingTo string `json:",omitempty"` // target node of a move; the volume cannot be used meanwhile
	// Hides is set if the Volume takes the place of a host_volume of the same node; from level 5 on.
	Hides bool `json:",omitempty"`
}

// Types of volumes.
const (
	VolumeTypeHost  = "host"  // a directory on the node
	volumeTypeNamed = "named" // a Docker volume, created on first use; not valid in a volume block

	VolumeTypeCreated = "created" // a directory that an agent created on request
	VolumeTypePool    = "pool"    // a file system image in a node's storage pool
	VolumeTypeNFS     = "nfs"     // an export of an NFS server
	VolumeTypeSMB     = "smb"     // a share of an SMB server
	VolumeTypeCSI     = "csi"     // a volume of a CSI plugin
)

// exclusiveWriter is the access mode that allows only one writing allocation at a time.
const exclusiveWriter = "single-node-single-writer"

// Access modes for volumes that several nodes mount at once.
const (
	multiNodeSingleWriter = "multi-node-single-writer" // from level 4 on
	multiNodeMultiWriter  = "multi-node-multi-writer"
)

// VolumeRequest is a volume that a group's tasks can mount.
type VolumeRequest struct {
	Name           string `diff:",label"`
	Type           string // host, csi, nfs or smb; any volume of that name satisfies it
	Source         string // the volume's name on the node
	ReadOnly       bool   `json:",omitempty"`
	Sticky         bool   `json:",omitempty"` // pin the allocation to its node even if the volume is shared
	PerAlloc       bool   `json:",omitempty"` // allocation 2 mounts Source[2]
	AccessMode     string `json:",omitempty"` // "multi-node-…" means that nodes share the files
	AttachmentMode string `json:",omitempty"`

	MountOptions *CSIMountOptions `json:",omitempty"` // from level 4 on

	// The remaining fields apply to pool volumes, see VolumePolicy. From level 4 on.
	CapacityMB          int64          `json:",omitempty" diff:"capacity,unit= MiB"` // creates or grows the volume
	Replicas            int            `json:",omitempty"`
	ReplicationInterval time.Duration  `json:",omitempty"`
	FailoverAfter       *time.Duration `json:",omitempty"`
	// Snapshots is a pointer so that the struct stays comparable.
	Snapshots *[]SnapshotSchedule `json:",omitempty" diff:"snapshot"`
	At        string              `json:",omitempty"` // VolumeAtLatest mounts a read-only snapshot

	MaxLoss *time.Duration `json:",omitempty"` // from level 5 on

	// Backup applies to pool and created volumes, see Volume.NoBackup. From level 5 on.
	Backup *bool `json:",omitempty"`

	// Group is the ID of the group that owns the volume's files and may write to them. From level 5 on.
	Group *int `json:",omitempty"`

	// Create lets the first placement create the volume, also without CapacityMB. From level 6 on.
	Create bool `json:",omitempty"`
	// FormerSources names the volumes that may hold its data instead. From level 6 on.
	FormerSources *[]string `json:",omitempty"`
	// Origin is the path that the volume stands for, such as "shop:./data". From level 6 on.
	Origin string `json:",omitempty"`

	// NoHostVolume is set by the cluster if the submitter may not mount a host_volume of this name. From level 6 on.
	NoHostVolume bool `json:",omitempty"`
}

// VolumeMount mounts a volume of the group into a task.
type VolumeMount struct {
	Volume          string // name of the VolumeRequest
	Destination     string `diff:",label,quoted"` // path in the task
	ReadOnly        bool   `json:",omitempty"`
	PropagationMode string `json:",omitempty"` // a Propagation constant; "" means private
	SubPath         string `json:",omitempty"` // path in the volume to mount instead of its root; from level 5 on

	// CopyFromImage says whether an empty volume gets the image's files at Destination. If it is nil,
	// Job.UsesImageDefaults decides. From level 6 on.
	CopyFromImage *bool `json:",omitempty"`

	// CopyFrom is a file or directory of the task's templates. A file is copied to the mounted path when its template
	// has changed since the last copy. From level 6 on.
	CopyFrom string `json:",omitempty"`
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
	writes := func(m VolumeMount) bool {
		seeds := m.CopyFromImage != nil && *m.CopyFromImage
		prepares := g.Volumes[volume].Create && (seeds || m.SubPath != "")
		return m.Volume == volume && (!m.ReadOnly || prepares || m.CopyFrom != "")
	}
	return !g.Volumes[volume].ReadOnly && g.Volumes[volume].At == "" && slices.ContainsFunc(g.Tasks, func(t Task) bool {
		return slices.ContainsFunc(t.VolumeMounts, writes)
	})
}

// KeptOn returns the names of the volumes on a node in which an allocation stores data that no other node has.
func (g *TaskGroup) KeptOn(n *Node, index int) []string {
	var out []string
	for _, name := range sortedKeys(g.Volumes) {
		v := g.Volumes[name]
		host, has := n.HostVolumes[BareVolumeKey(v.SourceOf(index))]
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
				if m, _ := m.(map[string]any); (m["type"] == nil || m["type"] == "volume") && !isInlineShare(m) {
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

// Policy returns the policy that the request states.
func (v *VolumeRequest) Policy() VolumePolicy {
	p := VolumePolicy{Replicas: v.Replicas, ReplicationInterval: v.ReplicationInterval, FailoverAfter: v.FailoverAfter,
		MaxLoss: v.MaxLoss}
	if v.Snapshots != nil {
		p.Snapshots = *v.Snapshots
	}
	return p
}

// ConfiguresPool reports whether the request states a capacity or a policy.
func (v *VolumeRequest) ConfiguresPool() bool { return v.withoutPoolSettings() != *v }

// withoutPoolSettings returns the request without the fields that change a volume and leave its allocations running.
func (v *VolumeRequest) withoutPoolSettings() VolumeRequest {
	r := *v
	r.CapacityMB, r.Replicas, r.ReplicationInterval = 0, 0, 0
	r.FailoverAfter, r.Snapshots, r.MaxLoss = nil, nil, nil
	return r
}

// withoutPoolSettings applies VolumeRequest.withoutPoolSettings to a group's volumes, and also clears Backup,
// FormerSources, Origin and NoHostVolume.
func withoutPoolSettings(volumes map[string]VolumeRequest) map[string]VolumeRequest {
	volumes = maps.Clone(volumes)
	for name, r := range volumes {
		r.Backup, r.FormerSources, r.Origin = nil, nil, ""
		r.NoHostVolume = false
		volumes[name] = r.withoutPoolSettings()
	}
	return volumes
}

// mayMountVolumes is like MountsVolumes, but is also true if interpolation could yield the name of a volume.
func (g *TaskGroup) mayMountVolumes() bool {
	return len(g.Volumes) > 0 || slices.ContainsFunc(g.Tasks, func(t Task) bool {
		return t.Config["volumes"] != nil || t.Config["mount"] != nil || t.Config["mounts"] != nil
	})
}
