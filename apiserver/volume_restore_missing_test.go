package apiserver

import (
	"strings"
	"testing"

	"github.com/drover-io/drover/internal/testing/statetest"
	"github.com/drover-io/drover/state"
)

func TestRestoreNamesAFullPoolAsTheCause(t *testing.T) {
	c := statetest.New(t)
	c.Member("a").Status.Reclaimed = []string{"reclaimed"}

	for id, want := range map[string]bool{"reclaimed": true, "other": false} {
		err := errMissingSnapshot(c.Volume, state.RestoredSnapshot{ID: id, Name: "update-db-1"}, "a")
		if got := strings.Contains(err.Error(), "storage pool was full"); got != want {
			t.Errorf("%s: got %v", id, err)
		}
	}
}
