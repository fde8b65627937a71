package images

import (
	"cmp"
	"slices"
	"strings"

	"github.com/drover-io/drover/api/imageimport"
	"github.com/drover-io/drover/state"
)

// Expendable returns the old builds that may give way to a new import into their share: first those that no job version
// refers to, then those of earlier versions, each from the oldest on.
func Expendable(snap *state.Snapshot) []*state.Image {
	newest := map[string]uint64{} // by repository
	for img := range snap.Images() {
		for _, name := range img.Names {
			newest[repository(name)] = max(newest[repository(name)], img.CreateIndex)
		}
	}

	images := []*state.Image{}
	for img := range snap.Images() {
		// Job files may refer to the last import with a name that a user has chosen.
		isNewest := slices.ContainsFunc(img.Names, func(name string) bool {
			return newest[repository(name)] == img.CreateIndex
		})
		isBuild := strings.HasPrefix(img.Source, imageimport.BuildMark)
		if !img.Removed && imageimport.OwnerOf(img) != "" && (isBuild || !isNewest) {
			images = append(images, snap.DatedImage(img))
		}
	}

	versions := StoredVersions(snap)
	needed := slices.DeleteFunc(slices.Clone(versions), func(v *state.Job) bool { return !isNeeded(snap, v) })
	images = withoutImagesOf(images, needed)
	slices.SortFunc(images, func(a, b *state.Image) int { return cmp.Compare(a.CreateIndex, b.CreateIndex) })

	unused := withoutImagesOf(slices.Clone(images), versions)
	return append(unused, slices.DeleteFunc(images, func(img *state.Image) bool {
		return slices.Contains(unused, img)
	})...)
}

// repository returns a fully qualified name without its tag.
func repository(name string) string { return name[:max(strings.LastIndex(name, ":"), 0)] }

// isNeeded reports whether a version runs, may run without a user's request, or has a tag.
func isNeeded(snap *state.Snapshot, v *state.Job) bool {
	for a := range snap.AllocsByJob(v.Namespace, v.ID) {
		if a.JobVersion == v.Version && snap.Live(a) {
			return true
		}
	}

	j := snap.Job(v.Namespace, v.ID)
	if j == nil || (j.ParentID != "" && !snap.RunActive(j)) {
		return false
	}
	isHeld := j.Hold != nil && j.Hold.Version != nil && *j.Hold.Version == v.Version
	return v.Version == j.Version || v.VersionTag != nil || isHeld || slices.Contains(fallbacks(snap, j), v.Version)
}

// fallbacks returns the versions that a job and its groups would return to after a failure.
func fallbacks(snap *state.Snapshot, j *state.Job) (versions []uint64) {
	if j.Rollout == nil {
		return nil
	}
	for _, p := range j.Rollout.Predecessors {
		versions = append(versions, p.Version)
	}

	found := []*state.Job{snap.StableVersion(j, "")}
	for _, g := range j.TaskGroups {
		found = append(found, snap.FallbackVersion(j, g.Name))
	}
	for _, v := range found {
		if v != nil {
			versions = append(versions, v.Version)
		}
	}
	return versions
}
