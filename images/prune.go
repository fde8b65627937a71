package images

import (
	"slices"
	"strings"
	"time"

	"github.com/drover-io/drover/jobspecs/taskconfig"
	"github.com/drover-io/drover/state"
)

// MinPruneAge is how long pruning spares an import by default, because a pipeline may be about to deploy it.
const MinPruneAge = time.Hour

// Unused returns the imported images that no stored job version can refer to, even of a stopped job.
func Unused(snap *state.Snapshot) []*state.Image {
	unused := []*state.Image{}
	for img := range snap.Images() {
		if !img.Removed {
			unused = append(unused, snap.DatedImage(img))
		}
	}
	return withoutImagesOf(unused, StoredVersions(snap))
}

// withoutImagesOf deletes the images that one of the versions can refer to.
func withoutImagesOf(images []*state.Image, versions []*state.Job) []*state.Image {
	for image := range references(versions...) {
		images = slices.DeleteFunc(images, imageMatcher(image))
	}
	return images
}

// StoredVersions returns the versions of all jobs, including those that outlast their job.
func StoredVersions(snap *state.Snapshot) (versions []*state.Job) {
	jobs := map[state.JobKey]bool{}
	for j := range snap.Jobs() {
		jobs[state.JobKey{Namespace: j.Namespace, ID: j.ID}] = true
	}
	for k := range snap.JobsOfAllocs() { // those of a purged job may still run
		jobs[k] = true
	}
	for stack := range snap.StacksByPrefix("*", "") { // reverting it restores deleted jobs
		for _, v := range stack.Versions {
			for _, j := range v.Jobs {
				jobs[state.JobKey{Namespace: stack.Namespace, ID: j.ID}] = true
			}
		}
	}

	for k := range jobs {
		versions = append(versions, snap.JobVersions(k.Namespace, k.ID)...)
	}
	return versions
}

// VersionsNaming returns the stored job versions that can refer to an image by a name, even if they also have a digest.
// It ignores those whose registry is interpolated.
func VersionsNaming(snap *state.Snapshot, name string) []*state.Job {
	ref, _ := state.ParseImage(name) // the zero value matches nothing
	registry, _, _ := strings.Cut(name, "/")
	named := &state.Image{Names: []string{ref.Name}}
	taskNames := func(t state.Task) bool {
		image, _ := t.TaskImage()
		image, _, _ = strings.Cut(image, "@")
		return strings.Contains(image, registry+"/") && imageMatcher(image)(named)
	}
	groupNames := func(g state.TaskGroup) bool { return slices.ContainsFunc(g.Tasks, taskNames) }

	return slices.DeleteFunc(StoredVersions(snap), func(j *state.Job) bool {
		return !slices.ContainsFunc(j.TaskGroups, groupNames)
	})
}

// ImportedFor returns the imported images that a job can refer to.
func ImportedFor(snap *state.Snapshot, job *state.Job) (images []*state.Image) {
	for image := range references(job) {
		matches := imageMatcher(image)
		for img := range snap.Images() {
			if !img.Removed && img.UsableBy(job.Namespace) && matches(img) {
				images = append(images, img)
			}
		}
	}

	slices.SortFunc(images, func(a, b *state.Image) int { return strings.Compare(a.Digest, b.Digest) })
	return slices.Compact(images)
}

// Users returns, by digest, one of the versions that can refer to each imported image.
func Users(snap *state.Snapshot, versions []*state.Job) map[string]*state.Job {
	byReference, users := map[string]*state.Job{}, map[string]*state.Job{}
	for _, v := range versions {
		for image := range references(v) {
			byReference[image] = v
		}
	}

	for image, v := range byReference {
		matches := imageMatcher(image)
		for img := range snap.Images() {
			if matches(img) {
				users[img.Digest] = v
			}
		}
	}
	return users
}

// Label returns a name of an image, or else its short digest.
func Label(img *state.Image) string {
	if len(img.Names) == 0 {
		return state.ShortDigest(img.Digest)
	}
	return state.FamiliarImage(img.Names[0])
}

// references returns the images of the versions' tasks, as they are written.
func references(versions ...*state.Job) map[string]bool {
	images := map[string]bool{}
	for _, v := range versions {
		for _, g := range v.TaskGroups {
			for i := range g.Tasks {
				image, _ := g.Tasks[i].TaskImage()
				images[image] = true
			}
		}
	}
	return images
}

// imageMatcher returns a function that reports whether a task's image can refer to an imported one. Only the text
// before the first interpolation is known.
func imageMatcher(image string) func(*state.Image) bool {
	known, _, interpolated := strings.Cut(taskconfig.NormalizeImage(image), "${")
	if interpolated {
		anyDigest := strings.Contains(image, "@")
		known = strings.TrimPrefix(state.FamiliarImage(strings.TrimPrefix(known, "index.")), "library/")
		return func(img *state.Image) bool { return anyDigest || HasPrefix(img, known) }
	}

	ref, _ := state.ParseImage(known) // the zero value matches nothing
	return func(img *state.Image) bool {
		if ref.Digest != "" {
			return ref.Digest == img.Digest
		}
		return slices.Contains(img.Names, ref.Name)
	}
}

// HasPrefix reports whether the digest, with or without its algorithm, or a name, full or familiar, has the
// prefix.
func HasPrefix(img *state.Image, prefix string) bool {
	if strings.HasPrefix(img.Digest, prefix) || strings.HasPrefix(strings.TrimPrefix(img.Digest, "sha256:"), prefix) {
		return true
	}
	return slices.ContainsFunc(img.Names, func(n string) bool {
		return strings.HasPrefix(n, prefix) || strings.HasPrefix(state.FamiliarImage(n), prefix)
	})
}
