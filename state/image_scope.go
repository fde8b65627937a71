package state

import (
	"slices"
	"strings"
	"time"

	"github.com/drover-io/drover/state/feature"
)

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
	for j := range versionRows(t.next).all() {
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
	// ChecksImports makes the node ask whether the namespace may use an imported image, unless the task names one of
	// the digests in Imports. Those start without a server. From level 8 on.
	ChecksImports bool     `json:",omitempty"`
	Imports       []string `json:",omitempty"`
}

// ImageScope returns the scope for the allocations of a group, or nil below level 4.
func (s *Snapshot) ImageScope(j *Job, g *TaskGroup) *ImageScope {
	if s.meta.Level < feature.VolumeOwners {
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
	if s.meta.Level >= feature.PrivateImages {
		scope.ChecksImports, scope.Imports = true, s.usableImports(j.Namespace, g)
	}
	return scope
}

// usableImports returns the digests in a group's tasks that belong to imported images which a namespace may use.
func (s *Snapshot) usableImports(namespace string, g *TaskGroup) (digests []string) {
	for i := range g.Tasks {
		text := g.Tasks[i].imageWithoutScheme()
		digest := text[strings.LastIndexByte(text, '@')+1:]
		if ValidDigest(digest) && s.FindImageFor(namespace, ImageRef{Digest: digest}) != nil {
			digests = append(digests, digest)
		}
	}
	return digests
}

// restoreImagesWithin is how long after a restore workers can add the images that the restored state lacks.
const restoreImagesWithin = int64(15 * time.Minute)

// MayRestoreImages reports whether a node may add an image that the state does not have, without a user's import. A
// worker may do so only shortly after a restore: the image's name would take precedence over the registry's.
func (s *Snapshot) MayRestoreImages(nodeID string, now int64) bool {
	return s.MayServe(nodeID) || s.meta.RestoredAt != 0 && now-s.meta.RestoredAt < restoreImagesWithin
}
