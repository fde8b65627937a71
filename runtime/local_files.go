package runtime

import "github.com/drover-io/drover/internal/sources"

// LocalFiles says which files of a node a job may name as the source of an artifact or an image. nil allows all.
type LocalFiles = sources.Local

// localFiles is what a task may read of the node's files. Only the data directory is withheld from a task that sees
// those files anyway, and from an allocation that was placed before the cluster had such a limit.
func (a *alloc) localFiles(rec *record, inContainer bool) *LocalFiles {
	files := a.r.cfg.LocalFiles
	if files == nil || inContainer && rec.Volumes != nil {
		return files
	}
	return &LocalFiles{Allowed: []string{"/"}, DataDir: files.DataDir}
}
