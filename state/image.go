package state

import (
	"cmp"
	"errors"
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
}

// ImageRef is a parsed image reference. It has a fully qualified Name, a Digest, or both.
type ImageRef struct {
	Name   string // such as "docker.io/library/app:1"; "" for a bare digest
	Digest string // "" when the reference has none
}

// ParseImage parses an image reference from a job file: "app", "app:1", "registry:5000/team/app:1@sha256:…" or
// "sha256:…". Names are normalized with Docker's defaults: the registry docker.io, the path prefix library and the tag
// latest.
func ParseImage(ref string) (ImageRef, error) {
	if ValidDigest(ref) {
		return ImageRef{Digest: ref}, nil
	}
	name, digest, pinned := strings.Cut(ref, "@")
	if pinned && !ValidDigest(digest) {
		return ImageRef{}, fmt.Errorf("image %q: invalid digest %q: expected sha256: followed by 64 hexadecimal digits",
			truncateImageName(ref), truncateImageName(digest))
	}
	full, err := fullImageName(name)
	if err != nil {
		return ImageRef{}, fmt.Errorf("image %q: %w", truncateImageName(ref), err)
	}
	return ImageRef{Name: full, Digest: digest}, nil
}

func truncateImageName(s string) string { return truncate(s, maxImageNameBytes) }

// ValidDigest reports whether s is "sha256:" followed by 64 lower-case hexadecimal digits. A valid digest is safe to
// use in a path.
func ValidDigest(s string) bool {
	digits, ok := strings.CutPrefix(s, "sha256:")
	if !ok || len(digits) != 64 {
		return false
	}
	return strings.Trim(digits, "0123456789abcdef") == ""
}

// fullImageName validates a name and returns its fully qualified form.
func fullImageName(name string) (string, error) {
	if len(name) > maxImageNameBytes {
		return "", fmt.Errorf("name is %d bytes long, the limit is %d", len(name), maxImageNameBytes)
	}
	host, path := splitHost(name)
	tag := "latest"
	if i := strings.LastIndexByte(path, ':'); i >= 0 {
		path, tag = path[:i], path[i+1:]
	}
	if host == "docker.io" && !strings.Contains(path, "/") {
		path = "library/" + path
	}
	for part := range strings.SplitSeq(path, "/") {
		if !validImageComponent(part) {
			return "", errors.New("invalid name: expected lower-case letters, digits, '.', '_' and '-' in components " +
				"separated by '/', and an optional tag, such as registry/team/app:1")
		}
	}
	if !validImageTag(tag) {
		return "", fmt.Errorf("invalid tag %q: expected at most %d letters, digits, '.', '_' and '-'",
			truncate(tag, maxTagBytes), maxTagBytes)
	}
	if !validImageHost(host) {
		return "", fmt.Errorf("invalid registry address %q", host)
	}
	full := host + "/" + path + ":" + tag
	if len(full) > maxImageNameBytes {
		return "", fmt.Errorf("name is %d bytes long including registry and tag, the limit is %d", len(full),
			maxImageNameBytes)
	}
	return full, nil
}

// validImageTag reports whether tag consists of letters, digits, '.', '_' and '-', and starts with neither '.' nor '-'.
func validImageTag(tag string) bool {
	if tag == "" || len(tag) > maxTagBytes || tag[0] == '.' || tag[0] == '-' {
		return false
	}
	return !strings.ContainsFunc(tag, func(c rune) bool { return c > 0x7f || !nameByte(byte(c)) })
}

// splitHost splits a name into registry and path. The first component is the registry if it looks like a host name.
func splitHost(name string) (host, path string) {
	first, rest, ok := strings.Cut(name, "/")
	if !ok || !strings.ContainsAny(first, ".:") && first != "localhost" && strings.ToLower(first) == first {
		return "docker.io", name
	}
	if first == "index.docker.io" {
		first = "docker.io"
	}
	return first, rest
}

// validImageHost reports whether host is a host name or IP address with an optional port.
func validImageHost(host string) bool {
	name, port := host, ""
	if i := strings.LastIndexByte(host, ':'); i > strings.LastIndexByte(host, ']') {
		name, port = host[:i], host[i+1:]
		if port == "" || strings.Trim(port, "0123456789") != "" {
			return false
		}
	}
	if v6, ok := strings.CutPrefix(name, "["); ok {
		v6, ok = strings.CutSuffix(v6, "]")
		return ok && v6 != "" && strings.Trim(v6, "0123456789abcdefABCDEF:") == ""
	}
	invalid := func(c rune) bool { return c > 0x7f || c == '.' || c == '_' || !nameByte(byte(c)) }
	for label := range strings.SplitSeq(name, ".") {
		if label == "" || strings.HasPrefix(label, "-") || strings.HasSuffix(label, "-") ||
			strings.ContainsFunc(label, invalid) {
			return false
		}
	}
	return true
}

// validImageComponent reports whether part consists of letters and digits, separated by '.', '_', '__' or any number of
// '-'.
func validImageComponent(part string) bool {
	alnum := func(c byte) bool { return c >= 'a' && c <= 'z' || c >= '0' && c <= '9' }
	if part == "" || !alnum(part[0]) || !alnum(part[len(part)-1]) {
		return false
	}
	for i := 0; i < len(part); {
		j := i
		for j < len(part) && !alnum(part[j]) {
			j++
		}
		switch sep := part[i:j]; {
		case sep == "", sep == ".", sep == "_", sep == "__", strings.Trim(sep, "-") == "":
		default:
			return false
		}
		i = j + 1
	}
	return true
}

// FamiliarImage returns the short form of a name, without the registry and path prefix that ParseImage adds.
func FamiliarImage(name string) string {
	if rest, ok := strings.CutPrefix(name, "docker.io/library/"); ok {
		return rest
	}
	return strings.TrimPrefix(name, "docker.io/")
}

// ShortDigest abbreviates a digest for display.
func ShortDigest(digest string) string {
	const shown = len("sha256:") + 12
	return digest[:min(len(digest), shown)]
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
// does not exist or was removed.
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
	for v := range s.versions.all() {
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

// inheritedImages lists the images that a namespace's jobs referred to when the cluster reached feature level 4. Below
// that level nodes do not record which namespace pulled an image, so these jobs may keep using the cached images.
// Artifacts from the node's file system are listed too, because they required no permission.
type inheritedImages struct {
	Namespace   string
	Images      []string // sorted, as written in the jobs
	CreateIndex uint64
	ModifyIndex uint64
}

func inheritedImagesTable() tableSpec[inheritedImages] {
	return tableSpec[inheritedImages]{
		name: "inherited-images", key: func(i *inheritedImages) string { return i.Namespace },
		backup:  backupPlain,
		indexes: func(i *inheritedImages) (*uint64, *uint64) { return &i.CreateIndex, &i.ModifyIndex },
	}
}

func (t *tx) adoptImages() {
	named := map[string][]string{}
	for j := range t.next.versions.all() {
		for i := range j.TaskGroups {
			named[j.Namespace] = append(named[j.Namespace], j.TaskGroups[i].inheritableSources()...)
		}
	}
	for _, namespace := range sortedKeys(named) {
		if images := sortedSet(named[namespace]); len(images) > 0 {
			tableOf[inheritedImages](t.next).put(t, &inheritedImages{Namespace: namespace, Images: images})
		}
	}
}

func (t *tx) removeInheritedImages(namespace string) {
	if table := tableOf[inheritedImages](t.next); table.get(namespace) != nil {
		table.remove(t, namespace)
	}
}

func (g *TaskGroup) inheritableSources() (names []string) {
	for i := range g.Tasks {
		if name, _ := g.Tasks[i].Config["image"].(string); name != "" {
			names = append(names, name)
		}
		for _, a := range g.Tasks[i].Artifacts {
			if !remoteSource.MatchString(a.GetterSource) {
				names = append(names, a.GetterSource)
			}
		}
	}
	return names
}

// ImageScope is what a node needs to decide whether an allocation may use a cached image.
type ImageScope struct {
	// NamespaceIndex distinguishes a namespace from an earlier one of the same name.
	NamespaceIndex uint64 `json:",omitempty"`
	// Inherited are the group's images and local artifacts that its namespace already used before level 4.
	Inherited []string `json:",omitempty"`
	// Confined is Snapshot.ConfinesDownloads. Agents below level 5 ignore it.
	Confined bool `json:",omitempty"`
}

// ImageScope returns the scope for the allocations of a group, or nil below level 4.
func (s *Snapshot) ImageScope(j *Job, g *TaskGroup) *ImageScope {
	if s.meta.Level < ownersLevel {
		return nil
	}
	scope := &ImageScope{Confined: s.ConfinesDownloads(j.Namespace)}
	if n := s.Namespace(j.Namespace); n != nil && n.Name != NamespaceDefault {
		scope.NamespaceIndex = n.CreateIndex
	}
	if row := tableOf[inheritedImages](s).get(j.Namespace); row != nil {
		for _, name := range g.inheritableSources() {
			if _, used := slices.BinarySearch(row.Images, name); used {
				scope.Inherited = append(scope.Inherited, name)
			}
		}
	}
	return scope
}
