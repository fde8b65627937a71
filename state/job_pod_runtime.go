package state

import (
	"maps"
	"math"
	"path"
	"slices"
	"strings"
)

// Types of a PodVolume.
const (
	PodVolumeEmptyDir  = "empty_dir"
	PodVolumeMemory    = "memory"
	PodVolumeConfigMap = "config_map"
	PodVolumeProjected = "projected" // also a Secret or the downward API
)

// Values of Pod.RestartPolicy and Pod.FSGroupChange.
const (
	PodRestartNever       = "never"
	FSGroupAlways         = "always"
	FSGroupOnRootMismatch = "on_root_mismatch"
)

// DefaultTerminationLog is the file to which every container of a pod can write why it exits.
const DefaultTerminationLog = "/dev/termination-log"

// PodVolume says which kind of Kubernetes volume a directory of the allocation is. The directory is ../alloc/data/NAME
// for an emptyDir, and otherwise local/NAME or secrets/NAME of each task.
type PodVolume struct {
	Name   string `diff:",label"`
	Type   string
	SizeMB int `json:",omitempty" diff:"size"` // of PodVolumeMemory; 0 means half of the node's memory
}

// IsEmptyDir reports whether the tasks share the volume and write to it.
func (v PodVolume) IsEmptyDir() bool { return v.Type == PodVolumeEmptyDir || v.Type == PodVolumeMemory }

// podRuntime validates the settings of a pod that nodes apply.
func (v validation) podRuntime(p *Pod) {
	const maxEntries, maxPathBytes = 1000, 1024

	if p.RestartPolicy != "" {
		v.oneOf("pod.restart_policy", p.RestartPolicy, PodRestartNever)
	}
	if p.FSGroupChange != "" {
		v.oneOf("pod.fs_group_change", p.FSGroupChange, FSGroupAlways, FSGroupOnRootMismatch)
	}

	v.atMost("pod.termination_logs", len(p.TerminationLogs), maxEntries)
	for _, task := range slices.Sorted(maps.Keys(p.TerminationLogs)) {
		file := p.TerminationLogs[task]
		isClean := path.IsAbs(file) && path.Clean(file) == file && !strings.ContainsRune(file, 0)
		if !isClean || file == "/" || len(file) > maxPathBytes {
			v.errorf("pod.termination_logs", "%.80q must be the absolute path of a file, such as /tmp/message", file)
		}
	}

	v.atMost("pod.volume", len(p.Volumes), maxEntries)
	seen := map[string]bool{}
	for _, volume := range p.Volumes {
		v.name("pod.volume", volume.Name)
		if seen[volume.Name] {
			v.errorf("pod.volume", "two volumes have the name %.80q; remove one of them", volume.Name)
		}
		seen[volume.Name] = true

		v.oneOf("pod.volume.type", volume.Type, PodVolumeEmptyDir, PodVolumeMemory, PodVolumeConfigMap,
			PodVolumeProjected)
		v.between("pod.volume.size", volume.SizeMB, 0, math.MaxInt32, " MiB")
	}
}
