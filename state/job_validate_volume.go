package state

import (
	"path"
	"slices"
	"strings"

	"github.com/drover-io/drover/state/internal/poolvolume"
)

const (
	maxVolumes     = 100  // volumes per group, and mounts per task
	maxHostVolumes = 1000 // host volumes per node
	maxPathBytes   = 4096
	maxVolumeMB    = 1 << 40
)

// MaxNamedVolumes limits Node.NamedVolumes.
const MaxNamedVolumes = 2000

func accessModes() []string {
	return []string{"", "single-node-reader-only", "single-node-writer", exclusiveWriter,
		"single-node-multi-writer", "multi-node-reader-only", multiNodeSingleWriter, multiNodeMultiWriter}
}

func (v validation) volumes(volumes map[string]VolumeRequest) {
	v.atMost("volume", len(volumes), maxVolumes)
	if len(volumes) > maxVolumes {
		return
	}
	for _, name := range sortedKeys(volumes) {
		r := volumes[name]
		field := "volume." + truncate(name, maxNameBytes)
		v.wideName(field, name, "")
		if r.Name != name {
			v.errorf(field+".name", "must be %q, got %q", truncate(name, maxNameBytes), truncate(r.Name, maxNameBytes))
		}
		if !slices.Contains([]string{VolumeTypeHost, VolumeTypeCSI, VolumeTypeNFS, VolumeTypeSMB}, r.Type) {
			v.errorf(field+".type", "must be host, csi, nfs or smb, got %q", truncate(r.Type, maxNameBytes))
		}
		if r.Source == "" {
			v.errorf(field+".source", "is required; set it to the name of a host volume")
		} else {
			v.wideName(field+".source", r.Source, forbiddenInVolume)
		}
		v.poolRequest(field, &r)
		v.creation(field, &r)
		if r.Sticky && r.PerAlloc {
			v.errorf(field+".sticky", "sticky and per_alloc are mutually exclusive; with per_alloc, each allocation "+
				"always has its own volume")
		}
		switch {
		case !slices.Contains(accessModes(), r.AccessMode):
			v.errorf(field+".access_mode", "must be one of %s, got %q", strings.Join(accessModes()[1:], ", "),
				truncate(r.AccessMode, maxNameBytes))
		case strings.HasSuffix(r.AccessMode, "-reader-only") && !r.ReadOnly:
			v.errorf(field+".access_mode", "%s requires read_only = true", r.AccessMode)
		}
		if r.AttachmentMode != "" && r.AttachmentMode != "file-system" {
			v.errorf(field+".attachment_mode", `must be "file-system", got %q`, truncate(r.AttachmentMode, maxNameBytes))
		}
		v.mountOptions(field+".mount_options", r.MountOptions)
	}
}

// poolRequest checks the attributes of a volume block that apply to pool volumes.
func (v validation) poolRequest(field string, r *VolumeRequest) {
	switch {
	case r.At != "" && r.At != VolumeAtLatest:
		v.errorf(field+".at", "must be %q, got %q", VolumeAtLatest, truncate(r.At, maxNameBytes))
	case r.At != "" && r.ConfiguresPool():
		v.errorf(field+".at", "mounts a read-only snapshot; set capacity, replicas and snapshot schedules in the job "+
			"that writes to the volume")
	case r.Backup != nil && *r.Backup && r.Type != VolumeTypeHost:
		v.errorf(field+".backup", "shares and CSI volumes are never backed up; remove the attribute")
	case r.ConfiguresPool() && r.Type != VolumeTypeHost:
		v.errorf(field+".type", "capacity, replicas and snapshot schedules require type = %q, got %q", VolumeTypeHost,
			truncate(r.Type, maxNameBytes))
	case r.CapacityMB != 0 && strings.HasPrefix(r.AccessMode, "multi-node-"):
		v.errorf(field+".access_mode",
			"a volume with a capacity is mounted on one node at a time; use a single-node mode")
	}
	if r.CapacityMB != 0 {
		v.poolCapacity(field+".capacity", r.CapacityMB)
	}
	v.poolPolicy(field+".", new(r.Policy()))
}

// minPoolMB is the smallest capacity of a pool volume. A smaller ext4 file system is mostly metadata.
const minPoolMB = 16

func (v validation) poolCapacity(field string, mb int64) {
	if mb < minPoolMB || mb > maxVolumeMB {
		v.errorf(field, "must be between %d and %d MiB, got %d MiB", minPoolMB, int64(maxVolumeMB), mb)
	}
}

func (v validation) poolPolicy(prefix string, p *VolumePolicy) {
	poolvolume.Check(p, func(field, format string, args ...any) { v.errorf(prefix+field, format, args...) })
}

func (v validation) volumeMounts(mounts []VolumeMount, g *TaskGroup) {
	v.atMost("volume_mount", len(mounts), maxVolumes)
	seen := map[string]bool{}
	for _, m := range mounts[:min(len(mounts), maxVolumes)] {
		field := "volume_mount." + truncate(m.Volume, maxNameBytes)
		if _, exists := g.Volumes[m.Volume]; !exists && len(g.Volumes) <= maxVolumes {
			v.errorf(field+".volume", "the group has no volume %q%s", truncate(m.Volume, maxNameBytes),
				volumeHint(sortedKeys(g.Volumes)))
		}
		at := path.Clean(m.Destination)
		switch {
		case m.Destination == "":
			v.errorf(field+".destination", "is required; set it to a path in the task")
		case len(m.Destination) > maxPathBytes || strings.Contains(m.Destination, "\x00"):
			v.errorf(field+".destination", "must be a path of at most %d bytes", maxPathBytes)
		case at == "/" || at == "." || at == ".." || strings.HasPrefix(at, "../"):
			v.errorf(field+".destination", "cannot mount over %q; use a subdirectory",
				truncate(m.Destination, maxNameBytes))
		case seen[at]:
			v.errorf(field+".destination", "%s is already used by another volume_mount", truncate(at, maxNameBytes))
		}
		seen[at] = true
		v.subPath(field+".sub_path", m.SubPath)
		v.copyFrom(field+".copy_from", &m, g.Volumes[m.Volume])
		switch m.PropagationMode {
		case "", PropagationPrivate, PropagationToTask, PropagationBoth:
		default:
			v.errorf(field+".propagation_mode", "must be %q, %q or %q, got %q", PropagationPrivate, PropagationToTask,
				PropagationBoth, truncate(m.PropagationMode, maxNameBytes))
		}
	}
}

// volumeHint returns the end of the error about an undefined volume. It lists the defined volumes or shows how to add
// one.
func volumeHint(names []string) string {
	if len(names) == 0 {
		return `; add a volume block with type = "host" and a source to the group`
	}
	return "; defined volumes: " + truncate(strings.Join(names, ", "), maxTextBytes)
}

func (v validation) hostVolumes(volumes map[string]HostVolume) {
	v.atMost("host_volume", len(volumes), maxHostVolumes)
	for _, key := range sortedKeys(volumes) {
		field := "host_volume." + truncate(volumeName(key), maxNameBytes)
		v.wideName(field, key, "/") // a node must not offer a volume under the key of a namespace
		if p := volumes[key].Path; !path.IsAbs(p) || len(p) > maxPathBytes {
			v.errorf(field+".path", "must be an absolute path, got %q", truncate(p, maxNameBytes))
		}
	}
}

// disk checks a group's ephemeral_disk block. The data of a sticky disk can be used by only one allocation at a time.
func (v validation) disk(g *TaskGroup) {
	d := &g.EphemeralDisk
	v.between("ephemeral_disk.size", d.SizeMB, 0, maxAmount, " MiB")
	switch {
	case d.Migrate && !d.Sticky:
		v.errorf("ephemeral_disk.migrate", "requires sticky = true; otherwise replacements start with an empty disk")
	case !d.Sticky:
	case g.Update.MaxSurge != nil && *g.Update.MaxSurge > 0:
		v.errorf("ephemeral_disk.sticky", "cannot be combined with max_surge, because the old allocation uses the "+
			"data until it stops; set max_surge = 0")
	}
}

// maxVolumeUses limits the volumes of the jobs in one command. With per_alloc, a short job file can name millions.
const maxVolumeUses = 20_000

// volumeCount returns the length of VolumeUses without building it.
func (j *Job) volumeCount() (n int) {
	for i := range j.TaskGroups {
		g := &j.TaskGroups[i]
		for _, r := range j.VolumeRequests(g) {
			n++
			if r.PerAlloc {
				n += max(1, min(g.MaxCount(), maxIndexedVolumes)) - 1
			}
		}
	}
	return n
}

func (v validation) subPath(field, p string) {
	switch {
	case len(p) > maxPathBytes || strings.Contains(p, "\x00"):
		v.errorf(field, "must be a path of at most %d bytes", maxPathBytes)
	case path.IsAbs(p) || strings.Contains("/"+p+"/", "/../"):
		v.errorf(field, `must be a relative path without "..", such as data/db, got %q`, truncate(p, maxNameBytes))
	}
}
