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
