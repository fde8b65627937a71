package kubernetes

import (
	"cmp"
	"path"

	"github.com/drover-io/drover/jobspecs/internal/hclgen"
	"github.com/drover-io/drover/state"
)

// writePodRuntime writes the settings of the pod block that nodes apply.
func (c *converter) writePodRuntime(w *workload, b *hclgen.Body) {
	if security := w.pod.SecurityContext; security.FSGroup != nil {
		b.Set("fs_group", *security.FSGroup)
		if security.FSGroupChangePolicy == "OnRootMismatch" {
			b.Set("fs_group_change", state.FSGroupOnRootMismatch)
		}
	}
	if w.pod.RestartPolicy == "Never" {
		b.Set("restart_policy", state.PodRestartNever)
	}

	logs := map[string]string{}
	for _, ct := range w.containers() {
		file := path.Join("/", cmp.Or(ct.TerminationMessagePath, state.DefaultTerminationLog))
		if file != state.DefaultTerminationLog {
			logs[string(ct.Name)] = file
			c.note(ct.field("terminationMessagePath"), "the file is not read: a failure shows the task's last output")
		}
	}
	b.SetNonEmpty("termination_logs", logs)

	for _, v := range w.sortedVolumes() {
		kind := v.podType()
		if kind == "" {
			continue
		}

		block := b.Block("volume", v.name)
		block.Set("type", kind)
		if kind == state.PodVolumeMemory && v.emptyDir.SizeLimit > 0 {
			block.Set("size", hclgen.Mebibytes(v.emptyDir.SizeLimit.units()))
		}
	}
}

// podType returns the type of a volume in the pod block, or "" if the volume is no directory of the allocation.
func (v *podVolume) podType() string {
	switch {
	case v.isConfigMap:
		return state.PodVolumeConfigMap
	case v.files != nil:
		return state.PodVolumeProjected
	case v.emptyDir == nil, v.isTmpfs():
		return ""
	case v.emptyDir.Medium == "Memory":
		return state.PodVolumeMemory
	}
	return state.PodVolumeEmptyDir
}

// isTmpfs reports whether an emptyDir becomes a tmpfs mount of its only container.
func (v *podVolume) isTmpfs() bool { return v.emptyDir.Medium == "Memory" && len(v.mounts) == 1 }
