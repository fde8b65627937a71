package images

import (
	"fmt"
	"slices"

	"github.com/drover-io/drover/state"
)

// Unused images cause a warning from this size or number on. A cluster holds at most 1,000 images.
const (
	warnBytes = 2 << 30
	warnCount = 100
)

// PruneWarnings returns a warning if the unused images are large or many, or if one is on a node that is short of
// space.
func PruneWarnings(snap *state.Snapshot) []state.Problem {
	if !needAttention(snap, slices.Collect(snap.Images())) {
		return nil // without reading all job versions
	}
	unused := Unused(snap)
	if !needAttention(snap, unused) {
		return nil
	}

	return []state.Problem{{
		Kind: state.ProblemDriver, Subject: state.Subject{Type: "cluster", Name: "Images"},
		What: "unused images take up disk space",
		Why: fmt.Sprintf("No job version needs %d of the imported images (%d MiB). They are never removed "+
			"automatically.", len(unused), totalSize(unused)>>20),
		Suggestions: []state.Suggested{
			{Text: "List them", Command: "drover image prune --dry-run"},
			{Text: "Remove them", Command: "drover image prune"},
		},
	}}
}

func needAttention(snap *state.Snapshot, images []*state.Image) bool {
	short := func(n *state.Node) bool {
		return n.HasCondition(state.ConditionDiskSpaceLow) || n.HasCondition(state.ConditionDiskNearlyFull)
	}
	onFullDisk := func(img *state.Image) bool { return slices.ContainsFunc(snap.LiveHolders(img), short) }
	return len(images) >= warnCount || totalSize(images) >= warnBytes || slices.ContainsFunc(images, onFullDisk)
}

func totalSize(images []*state.Image) (size int64) {
	for _, img := range images {
		size += img.Size
	}
	return size
}
