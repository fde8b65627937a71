package backup

import (
	"slices"

	"github.com/drover-io/drover/state"
)

// ImageSnapshot returns the newest restic snapshot that has an image, or "". backups are ordered oldest first.
func ImageSnapshot(backups []*state.Backup, img *state.Image) string {
	for _, b := range slices.Backward(backups) {
		for _, saved := range b.Images {
			// An import with other platforms has the same digest, but another size.
			if saved.Digest == img.Digest && saved.Bytes == img.Size && saved.Snapshot != "" {
				return saved.Snapshot
			}
		}
	}
	return ""
}

// ImageNeedsRestore reports whether a backup has an image that no ready node has.
func ImageNeedsRestore(snap *state.Snapshot, img *state.Image) bool {
	return !img.Removed && len(snap.LiveHolders(img)) == 0 && ImageSnapshot(snap.Backups(), img) != ""
}
