package backup

import (
	"cmp"
	"context"
	"fmt"
	"regexp"
	"slices"
	"strconv"

	"github.com/drover-io/drover/backup/store"
	"github.com/drover-io/drover/state"
)

// numbered matches a repository that has replaced a damaged one.
var numbered = regexp.MustCompile(`^(.+)-([1-9]\d{0,8})$`)

func splitNumber(repository string) (original string, number int) {
	match := numbered.FindStringSubmatch(repository)
	if match == nil {
		return repository, 1
	}
	number, _ = strconv.Atoi(match[2]) // nine digits fit
	return match[1], number
}

// ReplacementRepository returns the repository that replaces a damaged one: NAME-2 for NAME, then NAME-3, and so on.
func ReplacementRepository(repository string) string {
	original, number := splitNumber(repository)
	return fmt.Sprint(original, "-", number+1)
}

// OriginalRepository returns the first repository in a series of replacements.
func OriginalRepository(repository string) string {
	original, _ := splitNumber(repository)
	return original
}

// RepositoryOf returns the repository that has the manifest, the state and the images of a backup.
func RepositoryOf(b *state.Backup) string { return cmp.Or(b.Repository, ClusterRepository) }

// Repositories returns the cluster's repositories at a location and those of the known backups, oldest first. The list
// starts with ClusterRepository, even if that does not exist.
func Repositories(ctx context.Context, s store.Store, known ...*state.Backup) ([]string, error) {
	names, err := s.Dirs(ctx, "")
	names = append(names, ClusterRepository)
	for _, b := range known {
		names = append(names, RepositoryOf(b))
	}

	names = slices.DeleteFunc(names, func(name string) bool { return OriginalRepository(name) != ClusterRepository })
	slices.SortFunc(names, func(a, b string) int { return cmp.Or(len(a)-len(b), cmp.Compare(a, b)) })
	return slices.Compact(names), err
}
