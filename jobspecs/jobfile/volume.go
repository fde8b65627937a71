package jobfile

import (
	"cmp"
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/state/feature"
)

// defaultVolumeMB is the capacity of a new volume in a cluster that cannot grow volumes yet.
const defaultVolumeMB = 1024

var errOneWriter = errors.New("a volume has one writer, so the count cannot be more than 1\n" +
	"  Set --count 1. For a copy of the data on another node, add --volume-replicas 1")

func (e *editor) changesVolume() bool {
	return e.Volume != "" || e.VolumeMB != 0 || e.VolumeReplicas != nil
}

// splitVolume parses PATH or NAME:PATH.
func splitVolume(text string) (name, mount string) {
	name, mount, named := strings.Cut(text, ":")
	if !named {
		return "", path.Clean(text)
	}
	return name, path.Clean(mount)
}

// editVolume adds a volume or changes its settings. It never detaches, moves or replaces one.
func (e *editor) editVolume() error {
	if !e.changesVolume() {
		return nil
	}

	mounts := slices.DeleteFunc(slices.Clone(e.task.VolumeMounts), state.VolumeMount.ForImage)
	if e.Volume == "" {
		if len(mounts) != 1 {
			return fmt.Errorf("task %q has %d volumes: add --volume with the path to mount", e.task.Name, len(mounts))
		}
		return e.configureVolume(mounts[0].Volume)
	}

	name, mount := splitVolume(e.Volume)
	isKept := func(m state.VolumeMount) bool { return m.ForImage() && m.Destination == mount }
	hasSettings := name != "" || e.VolumeMB != 0 || e.VolumeReplicas != nil
	if !hasSettings && slices.ContainsFunc(e.task.VolumeMounts, isKept) {
		return nil
	}

	i := slices.IndexFunc(mounts, func(m state.VolumeMount) bool { return path.Clean(m.Destination) == mount })
	if i >= 0 {
		if source := e.group.Volumes[mounts[i].Volume].Source; name != "" && name != source {
			return e.refuse("volume %q is mounted at %s, and would be detached", source, mount)
		}
		return e.configureVolume(mounts[i].Volume)
	}

	if name == "" && len(mounts) > 0 {
		return fmt.Errorf("job %q already has a volume at %s\n  To add a second one, name it: --volume NAME:%s",
			e.job.ID, mounts[0].Destination, mount)
	}
	return e.addVolume(cmp.Or(name, "data"), e.volumeName, mount)
}

func (e *editor) addVolume(label, source, mount string) error {
	if e.count() > 1 {
		return errOneWriter
	}
	for _, v := range e.group.Volumes {
		if v.Name == label || v.Source == source {
			return e.refuse("group %q already has the volume %q, but not at %s", e.group.Name, v.Source, mount)
		}
	}
	if config := e.task.Config; strings.Contains(fmt.Sprint(config["volumes"], config["mount"], config["mounts"]),
		":"+mount) {
		return e.refuse("the config of task %q already mounts something at %s", e.task.Name, mount)
	}

	volume := e.groupBlock.add("volume", label)
	volume.set("source", quote(source))
	volume.set("access_mode", quote("single-node-single-writer"))
	switch {
	case e.VolumeMB != 0 || e.level < feature.GrowingVolumes:
		volume.set("capacity", quoteSize(cmp.Or(e.VolumeMB, defaultVolumeMB)))
	case !e.unpooled: // the name may be that of a host volume, which cannot be created
		volume.set("create", true)
	}
	e.editReplicas(volume, 0)

	b := e.taskBlock.add("volume_mount")
	b.set("volume", quote(label))
	b.set("destination", quote(mount))

	if !e.unpooled && e.group.RollsOut() {
		e.newPoolVolumes = append(e.newPoolVolumes, source)
	}
	if e.group.Update.Canary > 0 || e.group.HasImageVolumes() { // a canary would be a second writer
		update := e.groupBlock.ensure("update")
		update.set("canary", 0)
		update.set("auto_promote", false)
	}
	return nil
}

func (e *editor) configureVolume(label string) error {
	old := e.group.Volumes[label]
	switch {
	case e.VolumeMB == 0 && e.VolumeReplicas == nil:
		return nil
	case old.CapacityMB == 0 && !old.Create:
		return fmt.Errorf("job %q does not define the size of volume %q; change it with `drover volume update`",
			e.job.ID, old.Source)
	case e.VolumeMB != 0 && int64(e.VolumeMB) < old.CapacityMB:
		return fmt.Errorf("volume %q has %d MiB and cannot shrink to %d MiB; omit --volume-size to keep its size",
			old.Source, old.CapacityMB, e.VolumeMB)
	}

	volume := e.groupBlock.existing("volume", label)
	if e.VolumeMB != 0 {
		volume.set("capacity", quoteSize(e.VolumeMB))
	}
	e.editReplicas(volume, old.Replicas)
	return nil
}

func (e *editor) editReplicas(volume block, old int) {
	if e.VolumeReplicas == nil || *e.VolumeReplicas == old {
		return
	}

	volume.set("replicas", *e.VolumeReplicas)
	if old == 0 && e.count() <= 1 { // only a singleton fails over automatically
		e.groupBlock.set("singleton", true)
	}
}

func quoteSize(mib int) string {
	if mib%1024 == 0 {
		return fmt.Sprintf(`"%dGiB"`, mib/1024)
	}
	return fmt.Sprintf(`"%dMiB"`, mib)
}
