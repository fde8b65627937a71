package condition

import (
	"errors"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/drover-io/drover/internal/testing/simtime"
	"github.com/drover-io/drover/state"
)

// Each character is one attempt, 5 s after the last: x fails, and C means that the condition is raised afterwards.
func TestDamping(t *testing.T) {
	for results, want := range map[string]string{
		".x.x..x.":     "........",
		"xxx.....":     ".CCCCC..",
		"xx...x.x....": ".CCCCCCCCCC.",
	} {
		simtime.Test(t, func(t *testing.T) {
			var s Set
			got := ""
			for _, result := range results {
				var err error
				if result == 'x' {
					err = errors.New("read-only file system")
				}

				before := len(s.List())
				changed := s.Observe(state.ConditionDiskFailing, "/data", err)
				if changed != (len(s.List()) != before) {
					t.Errorf("%s: attempt %d reports changed = %t", results, len(got)+1, changed)
				}
				got += []string{".", "C"}[len(s.List())]
				time.Sleep(5 * time.Second)
			}

			if got != want {
				t.Errorf("%s: got %s, want %s", results, got, want)
			}
		})
	}
}

func TestManualListsEveryCode(t *testing.T) {
	page, err := os.ReadFile("../../docs/conditions.md")
	if err != nil {
		t.Fatal(err)
	}
	for _, k := range Kinds() {
		if !strings.Contains(string(page), "| `"+string(k.Code)+"` |") {
			t.Errorf("the table has no row for %s", k.Code)
		}
	}
}
