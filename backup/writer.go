package backup

import (
	"crypto/rand"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"
)

// Successor returns the writer ID of a cluster that was restored from a writer's state. It extends that writer's ID, so
// an ID names all its predecessors.
func Successor(writer string) string { return writer + "." + rand.Text()[:8] }

const unfencedSuffix, unrelatedSuffix = "-unfenced", "-unrelated"

// SuccessorOfUnfenced is like Successor for a cluster that may displace a writer below feature level 6. That writer may
// read the marker only between repositories, and so finish pruning the one that it has started.
func SuccessorOfUnfenced(writer string) string { return Successor(writer) + unfencedSuffix }

// SuccessorOfUnrelated is like SuccessorOfUnfenced for a location whose backups without an author may be those of
// another copy of the cluster. The writers that follow inherit that doubt.
func SuccessorOfUnrelated(writer string) string {
	return Successor(writer) + unrelatedSuffix + unfencedSuffix
}

// FollowsUnrelated reports whether displaced is, or has displaced, a copy with an earlier release that is not in the
// history of writer. Such a copy chooses an ID that has nothing in common with its original's.
func FollowsUnrelated(writer, displaced string) bool {
	original, _, _ := strings.Cut(displaced, ".")
	isNewDoubt := strings.Contains(displaced, unrelatedSuffix) && !strings.Contains(writer, unrelatedSuffix)
	return !Inherits(writer, original) || isNewDoubt
}

// DisplacedUnfenced reports whether a writer ID comes from SuccessorOfUnfenced.
func DisplacedUnfenced(writer string) bool { return strings.HasSuffix(writer, unfencedSuffix) }

// Inherits reports whether the backups of author are in the history of writer. Those from before feature level 6 have
// no author, and are in every history.
func Inherits(writer, author string) bool {
	return author == "" || strings.HasPrefix(writer+".", author+".")
}

// selectable omits the backups outside the history of the location's writer, except one that started in the second at.
func selectable(entries []ManifestEntry, writer string, at time.Time) []ManifestEntry {
	return slices.DeleteFunc(slices.Clone(entries), func(e ManifestEntry) bool {
		return !Inherits(writer, e.Writer) && e.Time.Unix() != at.Unix()
	})
}

// checkUnambiguous fails if a copy of the cluster that runs an earlier release has written to the location, so that
// another backup may be the wanted one. Such a copy has an unrelated writer ID, and its backups name no writer.
func checkUnambiguous(entries []ManifestEntry, chosen ManifestEntry, writer string, at time.Time) error {
	if chosen.Writer != "" || chosen.Time.Unix() == at.Unix() {
		return nil
	}

	original, _, _ := strings.Cut(writer, ".")
	for _, e := range slices.Backward(entries) {
		if e.Writer == "" || !at.IsZero() && e.Time.After(at) {
			continue
		}

		hiddenByCopy := e.Time.After(chosen.Time) && !Inherits(e.Writer, original)
		mayBeTakenBack := writer == "" || Inherits(writer, e.Writer) && DisplacedUnfenced(writer)
		followedByCopy := e.Time.Before(chosen.Time) && mayBeTakenBack
		if hiddenByCopy || followedByCopy {
			return fmt.Errorf("a copy of the cluster with an earlier release may have used the location; add "+
				"--at %s for the newest backup by that release, or --at %s for the newest other one", chosen.ID, e.ID)
		}
	}

	if writer == "" || strings.Contains(writer, unrelatedSuffix) { // a copy may have deleted all the others
		return fmt.Errorf("backup %s may be that of a copy of the cluster with an earlier release; to restore it "+
			"anyway, add --at %[1]s", chosen.ID)
	}
	return nil
}

// inferWriter returns the writer of a location without a marker. If there have been several, the newest backup may be
// that of a rehearsal, so at must name a backup. entries are ordered oldest first, and not empty.
func inferWriter(entries []ManifestEntry, at time.Time) (string, error) {
	newest := map[string]string{}
	for _, e := range entries {
		if e.Time.Unix() == at.Unix() {
			return e.Writer, nil
		}
		_, restores, _ := strings.Cut(e.Writer, ".") // "" for the original, at any feature level
		newest[restores] = e.ID
	}

	if len(newest) > 1 {
		return "", fmt.Errorf("several copies of the cluster have written backups, and no drover.json names the "+
			"current one; add --at with an ID, such as that of a copy's newest backup: %s",
			strings.Join(slices.Sorted(maps.Values(newest)), ", "))
	}
	return entries[len(entries)-1].Writer, nil
}
