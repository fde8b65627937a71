package backupmanifest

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

// Inherits reports whether the backups of author are in the history of writer. Those from before feature level 6 have
// no author, and are in every history.
func Inherits(writer, author string) bool {
	return author == "" || strings.HasPrefix(writer+".", author+".")
}

// selectable omits the backups outside the history of the location's writer, except one that started in the second at.
func selectable(entries []Entry, writer string, at time.Time) []Entry {
	return slices.DeleteFunc(entries, func(e Entry) bool {
		return !Inherits(writer, e.Writer) && e.Time.Unix() != at.Unix()
	})
}

// inferWriter returns the writer of a location without a marker. If there have been several, the newest backup may be
// that of a rehearsal, so at must name a backup. entries are ordered oldest first, and not empty.
func inferWriter(entries []Entry, at time.Time) (string, error) {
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
