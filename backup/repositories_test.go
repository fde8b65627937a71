package backup

import (
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/drover-io/drover/backup/store"
	"github.com/drover-io/drover/state"
)

func TestRepositoriesAreOrderedByNumber(t *testing.T) {
	dir := t.TempDir()
	for _, name := range []string{
		ReplacementRepository("cluster-9"), ReplacementRepository(ClusterRepository), "cluster-old", "volumes",
	} {
		if err := os.Mkdir(filepath.Join(dir, name), 0o700); err != nil {
			t.Fatal(err)
		}
	}

	s, _ := store.Open(store.Config{Location: dir})
	got, err := Repositories(t.Context(), s, &state.Backup{}, &state.Backup{Repository: "cluster-3"})
	if want := []string{"cluster", "cluster-2", "cluster-3", "cluster-10"}; !slices.Equal(got, want) {
		t.Errorf("got %v, %v; want %v", got, err, want)
	}
}
