package state

import (
	"cmp"
	"fmt"
	"iter"
	"slices"
	"strings"
)

// Limits for images.
const (
	maxImages         = 1000
	maxImageNames     = 64
	maxImageMissing   = 64
	maxImagePlatforms = 64
	maxImageNameBytes = 255
	maxTagBytes       = 128
	maxImageRoot      = 4 << 20
)

// MaxImageHolders limits Image.Holders. More nodes may have the image, but they are not used as download sources.
const MaxImageHolders = 64

// MaxImageCopies limits Image.Copies.
const MaxImageCopies = 16

// Image is a container image that was imported into the cluster: its digest, its names, and the nodes that hold all of
// its content. The content itself is stored on those nodes.
type Image struct {
	Digest    string // row key; "sha256:" and 64 hexadecimal digits, of the index or manifest
	MediaType string // media type of the index or manifest
	// Names are sorted and fully qualified, such as "docker.io/library/app:1". The list is empty if newer imports have
	// taken all names.
	Names     []string `json:",omitempty"`
	RootSize  int64    // size of the index or manifest in bytes
	Size      int64    // size of all content in bytes
	Platforms []string `json:",omitempty"` // supported platforms, such as "linux/amd64"
	Missing   []string `json:",omitempty"` // digests in the index that were not imported (other platforms)
	Source    string   `json:",omitempty"` // name of the imported file, for display
	Copies    int      // number of nodes that should hold it, even if they do not run it
	Holders   []string `json:",omitempty"` // sorted IDs of nodes that hold all content, including down nodes
	// Removed is set once the image is deleted. The row remains until all holders have dropped the content.
	Removed bool `json:",omitempty"`

	CreatedAt   int64 // cluster time of the first import, nanoseconds since the Unix epoch
	CreateIndex uint64
	ModifyIndex uint64

	// Private limits the image to the jobs of Namespaces, which are sorted. From level 8 on.
	Private    bool     `json:",omitempty"`
	Namespaces []string `json:",omitempty"`
}

// TaskImage returns the task's image reference. ok reports whether the cluster or a registry can resolve it, which
// excludes files on the node and names that are interpolated when the task starts.
func (t *Task) TaskImage() (ref string, ok bool) {
	ref, ok = t.Config["image"].(string)
	if !ok || ref == "" || strings.HasPrefix(ref, "file://") || strings.Contains(ref, "${") {
		return ref, false
	}
	return ref, true
}

// Image returns the image with the given digest, even if it is marked as removed.
func (s *Snapshot) Image(digest string) *Image { return tableOf[Image](s).get(digest) }

// Images yields all images, including removed ones, ordered by digest.
func (s *Snapshot) Images() iter.Seq[*Image] { return tableOf[Image](s).all() }

// ImageCount returns the number of images, including removed ones.
func (s *Snapshot) ImageCount() int { return tableOf[Image](s).count() }

// ImagesChangedAt returns the index at which an image was last changed or deleted.
func (s *Snapshot) ImagesChangedAt() uint64 { return changedAt[Image](s) }

// FindImage looks up an image by the reference's digest or, if it has none, by its name. It returns nil if the image
// does not exist or was removed. Private images can have the same name, so use FindImageFor for a job's image.
func (s *Snapshot) FindImage(ref ImageRef) *Image {
	if ref.Digest != "" {
		if img := s.Image(ref.Digest); img != nil && !img.Removed {
			return img
		}
		return nil
	}
	for img := range s.Images() {
		if !img.Removed && slices.Contains(img.Names, ref.Name) {
			return img
		}
	}
	return nil
}

// usesImage reports whether a job refers to an image by its digest or by one of its current names.
func (j *Job) usesImage(img *Image) bool {
	if !img.UsableBy(j.Namespace) {
		return false
	}

	for i := range j.TaskGroups {
		for k := range j.TaskGroups[i].Tasks {
			text, ok := j.TaskGroups[i].Tasks[k].TaskImage()
			if !ok {
				continue
			}
			ref, err := ParseImage(text)
			if err != nil {
				continue
			}
			byDigest := ref.Digest != "" && ref.Digest == img.Digest
			byName := ref.Digest == "" && slices.Contains(img.Names, ref.Name)
			if byDigest || byName {
				return true
			}
		}
	}
	return false
}

// ImageUsers returns the jobs that use an image, either in the current version of a job that is not stopped or in the
// version of a live allocation. They are sorted by namespace and ID.
func (s *Snapshot) ImageUsers(img *Image) []JobKey {
	return s.imageUsers(img, func(v, current *Job) bool {
		return current != nil && !current.Stop &&
			current.Version == v.Version
	})
}

// imageUsers returns the jobs that use the image in a version that counts accepts or that has a live allocation.
func (s *Snapshot) imageUsers(img *Image, counts func(v, current *Job) bool) []JobKey {
	var out []JobKey
	for v := range versionRows(s).all() {
		if !v.usesImage(img) {
			continue
		}
		if counts(v, s.Job(v.Namespace, v.ID)) || s.versionHasLiveAllocs(v) {
			out = append(out, JobKey{v.Namespace, v.ID})
		}
	}
	slices.SortFunc(out, func(a, b JobKey) int {
		return cmp.Or(cmp.Compare(a.Namespace, b.Namespace),
			cmp.Compare(a.ID, b.ID))
	})
	return slices.Compact(out)
}

// versionHasLiveAllocs reports whether a live allocation runs the job version v.
func (s *Snapshot) versionHasLiveAllocs(v *Job) bool {
	for a := range s.AllocsByJob(v.Namespace, v.ID) {
		if a.JobVersion == v.Version && s.Live(a) {
			return true
		}
	}
	return false
}

// LiveHolders returns the ready nodes that hold an image.
func (s *Snapshot) LiveHolders(img *Image) []*Node {
	var out []*Node
	for _, id := range img.Holders {
		if n := s.Node(id); n != nil && n.Status == NodeStatusReady {
			out = append(out, n)
		}
	}
	return out
}

// Validate checks an image that an agent has imported.
func (img *Image) Validate() error {
	if err := img.admissible(); err != nil {
		return err
	}
	if img.RootSize < 0 || img.RootSize > maxImageRoot {
		return fmt.Errorf("index or manifest is %d bytes long, the limit is %d", img.RootSize, maxImageRoot)
	}
	for _, name := range img.Names {
		if full, err := fullImageName(name); err != nil || full != name {
			return fmt.Errorf("%q is not a fully qualified image name", truncateImageName(name))
		}
	}
	for _, text := range append([]string{img.Source, img.MediaType}, img.Platforms...) {
		if len(text) > maxTextBytes || strings.ContainsFunc(text, func(c rune) bool { return c < ' ' || c == 0x7f }) {
			return fmt.Errorf("%q is too long or contains control characters", truncate(text, maxTextBytes))
		}
	}
	return nil
}
