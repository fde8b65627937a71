package state

import (
	"slices"
	"strings"
)

// Values of UpdateStrategy.NewerImages.
const (
	NewerImagesAuto   = "auto"
	NewerImagesNotify = "notify"
	NewerImagesIgnore = "ignore"
)

// maxTriedDigests limits the entries of Job.TriedImages for each tag.
const maxTriedDigests = 8

// usesImagePolicy reports whether the job, which may be nil, needs feature.NewerImages.
func (j *Job) usesImagePolicy() bool {
	uses := func(g TaskGroup) bool { return g.Update.NewerImages != "" || g.Update.ImageAge != 0 }
	return j != nil && slices.ContainsFunc(j.TaskGroups, uses)
}

// UpdatesImages reports whether a group of the job sets NewerImagesAuto.
func (j *Job) UpdatesImages() bool {
	for i := range j.TaskGroups {
		if j.TaskGroups[i].Update.NewerImages == NewerImagesAuto {
			return true
		}
	}
	return false
}

// namedImages returns the images of a group's tasks, except those that are interpolated or have no name.
func (g *TaskGroup) namedImages() (refs []ImageRef) {
	for i := range g.Tasks {
		image, _ := g.Tasks[i].TaskImage()
		if ref, err := ParseImage(image); err == nil && ref.Name != "" {
			refs = append(refs, ref)
		}
	}
	return refs
}

// pinnedImages returns the pinned images of a job as TAG@DIGEST.
func (j *Job) pinnedImages() (images []string) {
	for i := range j.TaskGroups {
		for _, ref := range j.TaskGroups[i].namedImages() {
			if ref.Digest != "" {
				images = append(images, ref.Name+"@"+ref.Digest)
			}
		}
	}
	return images
}

// triedImages returns the TriedImages of the version j that follows old, which may be nil.
func (s *Snapshot) triedImages(old, j *Job) (tried []string) {
	var earlier []string
	switch continues := old != nil && !old.Purge; {
	case continues && len(old.TriedImages) > 0: // also without the setting, which a revert may have removed
		earlier = old.TriedImages
	case !j.UpdatesImages():
		return nil
	case continues:
		for _, v := range s.JobVersions(j.Namespace, j.ID) {
			if v.CreateIndex == old.CreateIndex {
				earlier = append(earlier, v.pinnedImages()...)
			}
		}
	}

	room := map[string]int{} // by tag
	for i := range j.TaskGroups {
		for _, ref := range j.TaskGroups[i].namedImages() {
			room[ref.Name] = maxTriedDigests
		}
	}

	listed := map[string]bool{}
	for _, image := range append(j.pinnedImages(), earlier...) {
		if tag, _, _ := strings.Cut(image, "@"); room[tag] > 0 && !listed[image] {
			room[tag]--
			tried, listed[image] = append(tried, image), true
		}
	}
	return tried
}

// keepTriedImages keeps a private copy of the cluster's own backup from repeating the automatic updates that restoring
// it undoes. live is the state that it replaces.
func (s *Snapshot) keepTriedImages(live *Snapshot) {
	for _, j := range slices.Collect(s.Jobs()) {
		current := live.Job(j.Namespace, j.ID)
		if current == nil || len(j.TriedImages) == 0 {
			continue
		}

		both := &Job{TriedImages: slices.Concat(current.TriedImages, j.TriedImages)}
		row := *j
		row.TriedImages = s.triedImages(both, j)
		jobRows(s).insert(&row)
	}
}

// newerImages checks update.newer_images and update.image_age.
func (v validation) newerImages(j *Job, g *TaskGroup) {
	const at = "update.newer_images"
	u := &g.Update
	if u.ImageAge < 0 {
		v.errorf("update.image_age", "must not be negative, got %s", u.ImageAge)
	} else if u.ImageAge > 0 && u.NewerImages == "" && !j.UpdatesImages() {
		v.errorf("update.image_age", "applies only to automatic updates; set newer_images = %q, or remove it",
			NewerImagesAuto)
	}

	switch {
	case u.NewerImages == "", u.NewerImages == NewerImagesNotify, u.NewerImages == NewerImagesIgnore:
	case u.NewerImages != NewerImagesAuto:
		v.errorf(at, "must be %q, %q or %q, got %q", NewerImagesAuto, NewerImagesNotify, NewerImagesIgnore,
			truncate(u.NewerImages, maxNameBytes))
	case RunsToEnd(j.Type):
		v.errorf(at, "cannot be \"auto\" in a %s job, which has no deployment to roll back; for runs that take the "+
			"newest build, set force_pull in the task's config", j.Type)
	case !g.RollsOut() || u.HealthCheck == HealthManual:
		v.errorf(at, "\"auto\" requires deployments that detect a failure; set max_parallel to 1 or more, and do not "+
			"use health_check = %q", HealthManual)
	default:
		v.restorableData(j, g)
		v.sharedTags(j, g)
	}
}

// restorableData checks that a rollback restores all the data that an automatic update may have migrated.
func (v validation) restorableData(j *Job, g *TaskGroup) {
	const at = "update.newer_images"
	withoutVolumes := *g
	withoutVolumes.Volumes = nil
	if withoutVolumes.KeepsData() {
		v.errorf(at, "cannot be \"auto\" with a writable bind mount or a sticky ephemeral_disk, because a rollback "+
			"cannot restore their data; use a pool volume, or a read-only mount")
	}

	before, _ := j.BeforeTask()
	surge, _ := g.Surge()
	overlaps := before == g || g.Update.Canary > 0 || surge > 0
	for _, source := range g.writableSources() {
		other := slices.IndexFunc(j.TaskGroups, func(o TaskGroup) bool {
			return o.Name != g.Name && slices.Contains(o.writableSources(), source)
		})

		switch {
		case other >= 0:
			v.errorf(at, "cannot be \"auto\", because group %q also writes to volume %q, which a rollback then does "+
				"not restore; make it read_only there", j.TaskGroups[other].Name, source)
		case overlaps:
			v.errorf(at, "cannot be \"auto\" with before_deploy, canary or max_surge, because both images would use "+
				"volume %q at the same time, which a rollback then does not restore", source)
		}
	}
}

// writableSources returns the sources of the volumes that a group may write to.
func (g *TaskGroup) writableSources() (sources []string) {
	for _, r := range g.Volumes {
		if !r.ReadOnly && r.At == "" {
			sources = append(sources, r.Source)
		}
	}
	return sortedSet(sources)
}

// sharedTags checks that the groups with the same tag are updated together. Otherwise new code could start without
// its migration.
func (v validation) sharedTags(j *Job, g *TaskGroup) {
	own := map[string]bool{}
	for _, ref := range g.namedImages() {
		own[ref.Name] = true
	}

	for i := range j.TaskGroups[:min(len(j.TaskGroups), maxGroups)] {
		other := &j.TaskGroups[i]
		if other.Update.NewerImages == NewerImagesAuto {
			continue
		}
		for _, ref := range other.namedImages() {
			if own[ref.Name] {
				v.errorf("update.newer_images", "must also be \"auto\" in group %q, because both run image %s and "+
					"are updated together", other.Name, FamiliarImage(ref.Name))
				return
			}
		}
	}
}
