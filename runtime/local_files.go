package runtime

import (
	"slices"
	"strings"

	"github.com/drover-io/drover/internal/sources"
)

// LocalFiles says which files of a node a job may name as the source of an artifact or an image. nil allows all.
type LocalFiles = sources.Local

// localFiles is what a task may read of the node's files. Only the data directory is withheld from a task that sees
// those files anyway, and from an allocation that was placed before the cluster had such a limit.
func (a *alloc) localFiles(rec *record, inContainer bool) *LocalFiles {
	files := a.r.cfg.LocalFiles
	switch {
	case files == nil:
		return nil
	case inContainer && rec.Volumes != nil:
		return &LocalFiles{Allowed: slices.Concat(files.Allowed, rec.inheritedFiles()), DataDir: files.DataDir}
	}
	return &LocalFiles{Allowed: []string{"/"}, DataDir: files.DataDir}
}

// inheritedFiles are the paths that the allocation's namespace named before file sources needed the node's permission.
// Its stored jobs must still be able to replace their allocations.
func (r *record) inheritedFiles() (paths []string) {
	if r.Images == nil {
		return nil
	}
	for _, text := range r.Images.Inherited {
		if s, err := sources.Parse(text, nil); err == nil && s.URL.Scheme == "file" && !strings.Contains(text, "${") {
			paths = append(paths, s.URL.Path)
		}
	}
	return paths
}
