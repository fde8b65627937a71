package state

import (
	"cmp"
	"regexp"
	"slices"
	"strings"

	"github.com/drover-io/drover/state/internal/stabletext"
)

// This file decides which namespaces may use an imported image. The rise to level 8 stores its results, so they cannot
// change.

// The parts of an image's name and Source that identify a namespace.
const (
	// ImageDomain starts the names of the form drover.local/NAMESPACE/NAME:TAG.
	ImageDomain = "drover.local"
	// ImageBuildMark starts the source of a build. NAMESPACE/JOB follows.
	ImageBuildMark = "build of "
	// ImageOwnerMark precedes the slug at the end of the source of an image that was imported without image:write.
	ImageOwnerMark = "imported by namespace "
)

var notInImageName = regexp.MustCompile(`[^a-z0-9]+`)

// ImageSlug converts a name to a component of an image's name. Several names can have one slug.
func ImageSlug(name string) string {
	return strings.Trim(notInImageName.ReplaceAllString(stabletext.ToLower(name), "-"), "-")
}

// Namespace returns NAMESPACE if the name has the form drover.local/NAMESPACE/NAME:TAG, and otherwise "".
func (r ImageRef) Namespace() string {
	path, isLocal := strings.CutPrefix(r.Name, ImageDomain+"/")
	namespace, _, isBelow := strings.Cut(path, "/")
	if !isLocal || !isBelow {
		return ""
	}
	return namespace
}

// UsableBy reports whether the jobs of a namespace may run the image.
func (img *Image) UsableBy(namespace string) bool {
	return !img.Private || slices.Contains(img.Namespaces, namespace)
}

// covers reports whether every namespace that may use other may use img too.
func (img *Image) covers(other *Image) bool {
	lacks := func(namespace string) bool { return !img.UsableBy(namespace) }
	return !img.Private || (other.Private && !slices.ContainsFunc(other.Namespaces, lacks))
}

// FindImageFor is like FindImage, but ignores the images that a namespace may not use. If several have the name, it
// returns the one that the fewest namespaces share.
func (s *Snapshot) FindImageFor(namespace string, ref ImageRef) *Image {
	if ref.Digest != "" {
		if img := s.FindImage(ref); img != nil && img.UsableBy(namespace) {
			return img
		}
		return nil
	}

	var best *Image
	for img := range s.Images() {
		if img.Removed || !img.UsableBy(namespace) || !slices.Contains(img.Names, ref.Name) {
			continue
		}
		if best == nil || img.precedes(best) {
			best = img
		}
	}
	return best
}

func (img *Image) precedes(other *Image) bool {
	if img.Private != other.Private {
		return img.Private
	}
	narrower := cmp.Compare(len(other.Namespaces), len(img.Namespaces))
	return cmp.Or(narrower, cmp.Compare(img.CreateIndex, other.CreateIndex)) > 0
}

// FindImageFrom looks up an image that a user of a namespace names in order to manage it. It prefers the image that the
// namespace's jobs would run.
func (s *Snapshot) FindImageFrom(namespace string, ref ImageRef) *Image {
	if img := s.FindImageFor(namespace, ref); img != nil {
		return img
	}
	return s.FindImage(ref)
}

// ImageOwners returns the sorted namespaces that an import belongs to, or nil if it is for all of them. A build belongs
// to the namespace of its job, and an image below drover.local/NAMESPACE/ to that namespace.
func (s *Snapshot) ImageOwners(img *Image) (owners []string) {
	var slugs []string
	if i := strings.LastIndex(img.Source, ImageOwnerMark); i >= 0 {
		slugs = []string{img.Source[i+len(ImageOwnerMark):]}
	}

	job, isBuild := strings.CutPrefix(img.Source, ImageBuildMark)
	builder, _, hasJob := strings.Cut(job, "/")
	isTrusted := slugs == nil || slugs[0] == ImageSlug(builder) // the importer chooses the source
	if isBuild && hasJob && isTrusted && checkName(builder) == nil {
		return []string{builder}
	}

	if slugs == nil {
		for _, name := range img.Names {
			slugs = append(slugs, ImageSlug(ImageRef{Name: name}.Namespace()))
		}
	}
	if slices.Contains(slugs, "") {
		return nil
	}
	for _, slug := range slugs {
		owners = append(owners, s.namespacesWithSlug(slug)...)
	}
	return sortedSet(owners)
}

// namespacesWithSlug returns the slug itself if no namespace has it, because a first job creates its namespace.
func (s *Snapshot) namespacesWithSlug(slug string) (names []string) {
	for n := range s.Namespaces() {
		if ImageSlug(n.Name) == slug {
			names = append(names, n.Name)
		}
	}
	if names == nil {
		return []string{slug}
	}
	return names
}

// keepUsersOf lets the namespaces that may use an earlier import of the same content use img too.
func (img *Image) keepUsersOf(old *Image) {
	switch {
	case old.Removed:
	case img.Private && old.Private:
		img.Namespaces = sortedSet(slices.Concat(old.Namespaces, img.Namespaces))
	default:
		img.Private, img.Namespaces = false, nil
	}
}

// adoptImageOwners gives each image to its owners, and to the namespaces whose stored job versions may refer to it.
func (t *tx) adoptImageOwners() {
	written := map[string][]string{} // the namespaces that have an image in a task, by its text
	for j := range versionRows(t.next).all() {
		for i := range j.TaskGroups {
			for k := range j.TaskGroups[i].Tasks {
				text := j.TaskGroups[i].Tasks[k].imageWithoutScheme()
				if text != "" && !slices.Contains(written[text], j.Namespace) {
					written[text] = append(written[text], j.Namespace)
				}
			}
		}
	}

	users := map[string][]string{} // by digest
	for _, text := range sortedKeys(written) {
		for _, img := range t.next.imagesMeantBy(text) {
			users[img.Digest] = append(users[img.Digest], written[text]...)
		}
	}

	for _, old := range slices.Collect(t.next.Images()) {
		if owners := t.next.ImageOwners(old); len(owners) > 0 && !old.Removed {
			img := *old
			img.Private, img.Namespaces = true, sortedSet(append(owners, users[img.Digest]...))
			t.putImage(&img)
		}
	}
}

// imagesMeantBy returns the images that a task's image may resolve to. That can be several if it is interpolated.
func (s *Snapshot) imagesMeantBy(text string) (meant []*Image) {
	prefix, _, isInterpolated := strings.Cut(text, "${")
	if !isInterpolated {
		ref, _ := ParseImage(text) // the zero value matches nothing
		if img := s.FindImage(ref); img != nil {
			return []*Image{img}
		}
		return nil
	}

	matches := func(name string) bool {
		return strings.HasPrefix(name, prefix) || strings.HasPrefix(FamiliarImage(name), prefix)
	}
	for img := range s.Images() {
		if slices.ContainsFunc(img.Names, matches) {
			meant = append(meant, img)
		}
	}
	return meant
}

// imageWithoutScheme returns the task's image as written, without a prefix such as docker://. It is "" for a file.
func (t *Task) imageWithoutScheme() string {
	text, _ := t.Config["image"].(string)
	switch scheme, rest, found := strings.Cut(text, "://"); {
	case !found:
		return text
	case scheme == "file":
		return ""
	default:
		return rest
	}
}

// removeImageOwner keeps a later namespace of the same name from inheriting the images of a deleted one.
func (t *tx) removeImageOwner(namespace string) {
	for _, old := range slices.Collect(t.next.Images()) {
		if i := slices.Index(old.Namespaces, namespace); i >= 0 {
			img := *old
			img.Namespaces = slices.Delete(slices.Clone(old.Namespaces), i, i+1)
			t.putImage(&img)
		}
	}
}
