package voldata

import (
	"context"
	"slices"

	"github.com/drover-io/drover/internal/backup/restic"
)

// frozenTag marks the snapshots of a pool volume in which the times of the files match their contents.
const frozenTag = "frozen"

// parentAndTags returns the parent and the tags of a new snapshot. restic skips the files that have the same times as
// in the parent, so a pool volume must have been frozen for both snapshots.
func parentAndTags(previous string, live, frozen bool, wasFrozen func(id string) bool) (parent string, tags []string) {
	switch {
	case live:
		return previous, nil
	case !frozen:
		return "", nil
	case previous != "" && wasFrozen(previous):
		parent = previous
	}
	return parent, []string{frozenTag}
}

// frozenSnapshots returns a function that reports whether a snapshot has frozenTag.
func frozenSnapshots(ctx context.Context, r *restic.Repository) func(id string) bool {
	return func(id string) bool {
		// After an error, all files are read. The backup itself reports a repository that it cannot use.
		tagged, err := r.Snapshots(ctx, frozenTag)
		return err == nil && slices.ContainsFunc(tagged, func(s restic.Snapshot) bool { return s.ID == id })
	}
}
