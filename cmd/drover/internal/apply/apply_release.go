package apply

import (
	"context"
	"path/filepath"
	"slices"

	"github.com/drover-io/drover/cmd/drover/internal/builder"
)

// completeReleases adds the commit and the builds to the records of the files, whose jobs have their final images.
func (o *applyOptions) completeReleases(ctx context.Context, files []jobFile) {
	commit, dirty := o.checkedOut(ctx)
	for _, f := range files {
		f.release.Commit, f.release.Dirty = commit, dirty
		if f.job == o.projectJob {
			f.release.Builds = slices.Concat(o.build.records, o.storedRelease.Builds)
		}
	}
}

// checkedOut returns the commit that all applied paths are from, or "". The leader knows that of a run from Git.
func (o *applyOptions) checkedOut(ctx context.Context) (commit string, dirty bool) {
	if o.git != nil || slices.Contains(o.paths, "-") {
		return "", false
	}

	seen := map[string]bool{}
	for _, dir := range o.paths {
		if !isDir(dir) {
			dir = filepath.Dir(dir)
		}
		if seen[dir] {
			continue
		}
		seen[dir] = true

		own, changed := builder.Commit(ctx, dir)
		if own == "" || (commit != "" && own != commit) {
			return "", false
		}
		commit, dirty = own, dirty || changed
	}
	return commit, dirty
}
