package state

import (
	"slices"

	"github.com/drover-io/drover/state/feature"
)

// ImagePlatforms lists what a pinned image is built for.
type ImagePlatforms struct {
	Digest    string
	Platforms []string // sorted, such as "linux/amd64" and "linux/arm/v7"
	// Indexed is set if the image has an index. A node takes only its own platform from one, and emulates no other.
	Indexed bool `json:",omitempty"`
}

// PlatformsOf returns the entry of ImagePlatforms with a digest, or nil.
func (j *Job) PlatformsOf(digest string) *ImagePlatforms {
	for i := range j.ImagePlatforms {
		if j.ImagePlatforms[i].Digest == digest {
			return &j.ImagePlatforms[i]
		}
	}
	return nil
}

func (j *Job) hasPlatforms() bool { return len(j.ImagePlatforms) > 0 }

// ImageDigest returns the digest to which the task's image is pinned, or "".
func (t *Task) ImageDigest() string {
	image, ok := t.TaskImage()
	if !ok {
		return ""
	}
	ref, _ := ParseImage(image) // the driver reports an invalid name
	return ref.Digest
}

// imageDigests returns the sorted digests of the job's pinned images.
func (j *Job) imageDigests() (digests []string) {
	for i := range j.TaskGroups {
		for k := range j.TaskGroups[i].Tasks {
			if digest := j.TaskGroups[i].Tasks[k].ImageDigest(); digest != "" {
				digests = append(digests, digest)
			}
		}
	}
	return sortedSet(digests)
}

// VersionWithImage returns the newest stored version of a job that has an image, or nil. For a run, it looks at the
// versions of the parent.
func (s *Snapshot) VersionWithImage(j *Job, digest string) *Job {
	current := s.Job(j.Namespace, j.ID)
	if j.ParentID != "" {
		current = s.Job(j.Namespace, j.ParentID)
	}
	if current == nil || current.Purge {
		return nil
	}

	for _, v := range s.JobVersions(current.Namespace, current.ID) {
		if v.CreateIndex == current.CreateIndex && slices.Contains(v.imageDigests(), digest) {
			return v
		}
	}
	return nil
}

// PlatformsFor returns the ImagePlatforms that a job gets when it is registered. They combine the job's own entries,
// those of its stored versions, and the imported images.
func (s *Snapshot) PlatformsFor(j *Job) (all []ImagePlatforms) {
	if s.Level() < feature.ImagePlatforms {
		return nil
	}

	for _, digest := range j.imageDigests() {
		known := j.PlatformsOf(digest)
		if known == nil {
			if v := s.VersionWithImage(j, digest); v != nil {
				// An image that a job has without restrictions keeps its nodes, whatever is imported later.
				if known = v.PlatformsOf(digest); known == nil {
					continue
				}
			}
		}

		entry := ImagePlatforms{Digest: digest}
		if known != nil {
			entry = *known
		}
		if img := s.FindImageFor(j.Namespace, ImageRef{Digest: digest}); img != nil {
			entry.Platforms, entry.Indexed = sortedSet(slices.Concat(entry.Platforms, img.Platforms)), img.hasIndex()
		}
		if len(entry.Platforms) > 0 {
			all = append(all, entry)
		}
	}
	return all
}

func (img *Image) hasIndex() bool {
	return img.MediaType == "application/vnd.oci.image.index.v1+json" ||
		img.MediaType == "application/vnd.docker.distribution.manifest.list.v2+json"
}
