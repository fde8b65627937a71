package jobfile

import (
	"errors"
	"maps"
	"slices"

	"github.com/drover-io/drover/internal/wording"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/state/feature"
)

// changesUpdate reports whether the settings concern snapshots or newer images.
func (e *editor) changesUpdate() bool {
	return len(e.Snapshots)+len(e.RemoveSnapshots) > 0 || e.RevertData != nil || e.AutoUpdate != nil ||
		e.RemoveAutoUpdate
}

// editUpdate sets the attributes of the update block that concern snapshots and newer images. It follows editVolume.
func (e *editor) editUpdate() error {
	old := e.group.Update
	listed := old.SnapshotVolumes()
	for _, name := range without(e.RemoveSnapshots, listed) {
		e.warnf("job %q does not list volume %q with --snapshot, so there is nothing to remove", e.job.ID, name)
	}

	revertData := old.RevertData
	if e.RevertData != nil {
		revertData = *e.RevertData
		e.setUpdate("revert_data", revertData, !revertData)
		if err := e.keepFailedVersions(!revertData); err != nil {
			return err
		}
	}

	// From level 8 on, the cluster takes snapshots of the job's own volumes without a list.
	added, needsList := e.Snapshots, e.level < feature.DefaultSnapshots
	if needsList {
		added = slices.Concat(added, e.newPoolVolumes)
	}
	if needsList && revertData && !old.RevertData {
		added = append(added, e.writtenPoolVolumes()...)
	}

	volumes := without(slices.Compact(slices.Sorted(slices.Values(slices.Concat(listed, added)))), e.RemoveSnapshots)
	hasOwn := !needsList && (len(e.group.Volumes) > 0 || e.Volume != "")
	if revertData && len(volumes) == 0 && !hasOwn {
		return errors.New("--revert-data needs the snapshot of a pool volume\n  Add --volume or --snapshot, or " +
			"turn it off with --revert-data=false")
	}
	if len(without(volumes, listed))+len(without(listed, volumes)) > 0 {
		e.setUpdate("snapshot", quoteList(volumes), len(volumes) == 0)
	}

	switch {
	case e.AutoUpdate != nil:
		e.setUpdate("newer_images", quote(state.NewerImagesAuto), false)
		e.setUpdate("image_age", quote(wording.Duration(*e.AutoUpdate)), *e.AutoUpdate == 0)
	case e.RemoveAutoUpdate && old.NewerImages == state.NewerImagesAuto:
		e.setUpdate("newer_images", quote(state.NewerImagesNotify), true)
		e.setUpdate("image_age", quote("0s"), true)
	}
	return nil
}

// keepFailedVersions turns off the restore that a group with data gets by default, or turns it on again.
func (e *editor) keepFailedVersions(keep bool) error {
	isAuto := e.AutoUpdate != nil || (e.group.Update.NewerImages == state.NewerImagesAuto && !e.RemoveAutoUpdate)
	switch hasData := e.group.KeepsData() || e.Volume != ""; {
	case !hasData:
	case keep && isAuto:
		return errors.New("a failed automatic update must restore its data\n  Omit --revert-data=false, or turn off " +
			"the updates with --remove-auto-update")
	default:
		e.setUpdate("no_fallback", keep, !keep)
	}
	return nil
}

// writtenPoolVolumes returns the volumes that the group writes to, and that its file defines as pool volumes.
func (e *editor) writtenPoolVolumes() (names []string) {
	for _, label := range slices.Sorted(maps.Keys(e.group.Volumes)) {
		if v := e.group.Volumes[label]; v.CapacityMB > 0 && e.group.Writes(label) {
			names = append(names, v.Source)
		}
	}
	return names
}

// setUpdate sets an attribute of the group's update block. It removes a default value instead, unless the group would
// then inherit another from the job.
func (e *editor) setUpdate(name string, value any, isDefault bool) {
	inherits := slices.ContainsFunc(e.jobBlock.all("update"), func(b block) bool { return b.has(name) })
	update := e.groupBlock.ensure("update")
	if isDefault && !inherits {
		update.unset(name)
	} else {
		update.set(name, value)
	}
}
