package pinning

import (
	"slices"
	"strings"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
)

// A project that moves from Docker runs imports of its containers' images. An import has another digest than its
// registry's copy, and the registry may have neither the build nor the name.

// DockerTag starts the tag below state.ImageDomain with which such an image is imported.
const DockerTag = "docker-"

// StandIn returns the reference by which a task runs an import instead of the image that its file names. A digest in
// that name becomes the tag, so that KeepBuilds can tell whether the file still has it.
func StandIn(image, importDigest string) string {
	name, digest, _ := strings.Cut(image, "@")
	repository, tag := name, "latest"
	if i := strings.LastIndex(name, ":"); i > strings.LastIndex(name, "/") {
		repository, tag = name[:i], name[i+1:]
	}

	if digest == importDigest {
		return image
	} else if digest != "" {
		tag = strings.Replace(digest, ":", "-", 1)
	}
	return repository + ":" + tag + "@" + importDigest
}

// storedStandIn returns the result of StandIn that a stored job has for a task's image with a digest, or "".
func storedStandIn(stored *state.Job, t *state.Task) string {
	image, wanted := imageOf(t)
	for _, g := range stored.TaskGroups {
		for i := range g.Tasks {
			kept, ref := imageOf(&g.Tasks[i])
			if wanted.Digest != "" && ref.Digest != wanted.Digest && kept == StandIn(image, ref.Digest) {
				return kept
			}
		}
	}
	return ""
}

// dockerDigest returns the digest of the import from Docker that a service keeps without a query to its registry, or
// "". named is the import with the name of the service's image, or nil. It takes precedence if it is newer.
func (r *Resolver) dockerDigest(req *api.JobPinRequest, j *state.Job, t *state.Task, named *state.Image) string {
	stored := r.Snapshot.Job(j.Namespace, j.ID)
	if stored == nil || req.Project != j.ID {
		return ""
	}

	_, digest := keptImage(stored, t, req.Pin)
	img := r.Snapshot.Image(digest)
	if img == nil || (named != nil && named.CreateIndex > img.CreateIndex) {
		return ""
	}

	isFromDocker := func(name string) bool {
		return strings.HasPrefix(name, state.ImageDomain+"/") && strings.Contains(name, ":"+DockerTag)
	}
	if img.Removed || !slices.ContainsFunc(img.Names, isFromDocker) {
		return ""
	}
	return digest
}
