package state

import (
	"path"
	"slices"
	"strings"
)

const (
	maxVolumes   = 100  // of a group, and mounts of a task
	maxOffered   = 1000 // volumes of a node
	maxPathBytes = 4096
	maxVolumeMB  = 1 << 40
)

// MaxNamedVolumes bounds Node.NamedVolumes.
const MaxNamedVolumes = 2000

func accessModes() []string {
	return []string{"", "single-node-reader-only", "single-node-writer", exclusiveWriter,
		"single-node-multi-writer", "multi-node-reader-only", "multi-node-multi-writer"}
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
			v.refuse(field+".name", "must be %q, is %q", truncate(name, maxNameBytes), truncate(r.Name, maxNameBytes))
		}
		if r.Type != VolumeTypeHost {
			v.refuse(field+".type", "must be %q, is %q", VolumeTypeHost, truncate(r.Type, maxNameBytes))
		}
		if r.Source == "" {
			v.refuse(field+".source", "is missing: the name of a host_volume of the nodes")
		} else {
			v.wideName(field+".source", r.Source, notInTask)
		}
		if r.Sticky && r.PerAlloc {
			v.refuse(field+".sticky", "sticky and per_alloc exclude each other; with per_alloc an allocation always "+
				"has its own volume")
		}
		switch {
		case !slices.Contains(accessModes(), r.AccessMode):
			v.refuse(field+".access_mode", "must be one of %s, is %q", strings.Join(accessModes()[1:], ", "),
				truncate(r.AccessMode, maxNameBytes))
		case strings.HasSuffix(r.AccessMode, "-reader-only") && !r.ReadOnly:
			v.refuse(field+".access_mode", "%s needs read_only = true", r.AccessMode)
		}
		if r.AttachmentMode != "" && r.AttachmentMode != "file-system" {
			v.refuse(field+".attachment_mode", `must be "file-system", is %q`, truncate(r.AttachmentMode, maxNameBytes))
		}
	}
}

func (v validation) volumeMounts(mounts []VolumeMount, g *TaskGroup) {
	v.atMost("volume_mount", len(mounts), maxVolumes)
	seen := map[string]bool{}
	for _, m := range mounts[:min(len(mounts), maxVolumes)] {
		field := "volume_mount." + truncate(m.Volume, maxNameBytes)
		if _, exists := g.Volumes[m.Volume]; !exists && len(g.Volumes) <= maxVolumes {
			v.refuse(field+".volume", "the group has no volume %q%s", truncate(m.Volume, maxNameBytes),
				among(sortedKeys(g.Volumes)))
		}
		at := path.Clean(m.Destination)
		switch {
		case m.Destination == "":
			v.refuse(field+".destination", "is missing: a path in the task")
		case len(m.Destination) > maxPathBytes || strings.Contains(m.Destination, "\x00"):
			v.refuse(field+".destination", "must be a path of at most %d bytes", maxPathBytes)
		case at == "/" || at == "." || at == ".." || strings.HasPrefix(at, "../"):
			v.refuse(field+".destination", "%q cannot be mounted over; name a directory below it",
				truncate(m.Destination, maxNameBytes))
		case seen[at]:
			v.refuse(field+".destination", "%s is taken by another volume_mount", truncate(at, maxNameBytes))
		}
		seen[at] = true
		switch m.PropagationMode {
		case "", PropagationPrivate, PropagationToTask, PropagationBoth:
		default:
			v.refuse(field+".propagation_mode", "must be %q, %q or %q, is %q", PropagationPrivate, PropagationToTask,
				PropagationBoth, truncate(m.PropagationMode, maxNameBytes))
		}
	}
}

// among lists what there is instead of a name that is not there.
func among(names []string) string {
	if len(names) == 0 {
		return `; add volume "name" { type = "host", source = "…" } to it`
	}
	return "; it has " + truncate(strings.Join(names, ", "), maxTextBytes)
}

func (v validation) hostVolumes(volumes map[string]HostVolume) {
	v.atMost("host_volume", len(volumes), maxOffered)
	for _, name := range sortedKeys(volumes) {
		field := "host_volume." + truncate(name, maxNameBytes)
		v.wideName(field, name, notInTask)
		if p := volumes[name].Path; !path.IsAbs(p) || len(p) > maxPathBytes {
			v.refuse(field+".path", "must be an absolute path, is %q", truncate(p, maxNameBytes))
		}
	}
}

// disk checks what a group's allocations may fill, and that one allocation at a time has what a sticky disk holds.
func (v validation) disk(g *TaskGroup) {
	d := &g.EphemeralDisk
	v.between("ephemeral_disk.size", d.SizeMB, 1, maxAmount, " MiB")
	switch {
	case d.Migrate && !d.Sticky:
		v.refuse("ephemeral_disk.migrate", "needs sticky = true: otherwise replacements start with an empty disk")
	case !d.Sticky:
	case g.Update.Canary > 0:
		v.refuse("ephemeral_disk.sticky", "a canary would start without the data, which is in use; remove canary")
	case g.Update.MaxSurge != nil && *g.Update.MaxSurge > 0:
		v.refuse("ephemeral_disk.sticky", "the data is in use until the old allocation has stopped; set max_surge = 0")
	}
}
