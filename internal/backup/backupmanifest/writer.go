package backupmanifest

import (
	"crypto/rand"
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
