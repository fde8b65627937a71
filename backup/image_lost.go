package backup

import (
	"fmt"
	"slices"
	"strings"

	"github.com/drover-io/drover/images"
	"github.com/drover-io/drover/state"
)

// LostImageWarnings returns a warning if jobs use imported images that neither a ready node nor a backup has.
func LostImageWarnings(snap *state.Snapshot) []state.Problem {
	const maxListed = 3

	var lost []*state.Image
	for img := range snap.Images() {
		if !img.Removed && len(snap.LiveHolders(img)) == 0 && !ImageNeedsRestore(snap, img) {
			lost = append(lost, img)
		}
	}
	if len(lost) == 0 {
		return nil // without reading all job versions
	}

	var names []string
	unused := images.Unused(snap)
	for _, img := range lost {
		if !slices.ContainsFunc(unused, func(u *state.Image) bool { return u.Digest == img.Digest }) {
			names = append(names, append(slices.Clone(img.Names), img.Digest)[0])
		}
	}
	if len(names) == 0 {
		return nil
	}
	if more := len(names) - maxListed; more > 0 {
		names = append(names[:maxListed], fmt.Sprintf("%d more", more))
	}

	return []state.Problem{{
		Kind: state.ProblemDriver, Subject: state.Subject{Type: "cluster", Name: "Images"},
		What: "no ready node has a copy of an imported image",
		Why: fmt.Sprintf("Tasks cannot start from these images until you import them again, or a node that has them "+
			"returns: %s.", strings.Join(names, ", ")),
		Suggestions: []state.Suggested{{Text: "List the copies", Command: "drover image list"}},
	}}
}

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
