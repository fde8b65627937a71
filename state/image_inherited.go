package state

import "slices"

// inheritedImages are the images that the jobs of a namespace named when the cluster reached level 4. Nodes had not
// recorded until then which namespace pulled an image, so these jobs keep the use of what is cached. Artifacts
// from the node's file system are listed too: they needed no permission.
type inheritedImages struct {
	Namespace   string
	Images      []string // as the jobs spell them, sorted
	CreateIndex uint64
	ModifyIndex uint64
}

func inheritedImagesTable() kind[inheritedImages] {
	return kind[inheritedImages]{
		name: "inherited-images", key: func(i *inheritedImages) string { return i.Namespace },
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

func (t *tx) forgetInheritedImages(namespace string) {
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
	// NamespaceIndex tells a namespace from an earlier one of the same name.
	NamespaceIndex uint64 `json:",omitempty"`
	// Inherited are the group's images and local artifacts that its namespace already used before level 4.
	Inherited []string `json:",omitempty"`
}

// ImageScope is the scope for the allocations of a group; nil below level 4.
func (s *Snapshot) ImageScope(j *Job, g *TaskGroup) *ImageScope {
	if s.meta.Level < ownersLevel {
		return nil
	}
	scope := &ImageScope{}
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
