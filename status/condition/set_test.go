package condition

import (
	"errors"
	"os"
	"strconv"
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
	page, err := os.ReadFile("../../docs/reference/conditions.md")
	if err != nil {
		t.Fatal(err)
	}
	for _, k := range Kinds() {
		if !strings.Contains(string(page), "| `"+string(k.Code)+"` |") {
			t.Errorf("the table has no row for %s", k.Code)
		}
	}
}

func TestConditionExpiresWithItsWork(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		var s Set
		ctx := NewContext(t.Context(), &s)
		fail := func(pause time.Duration) {
			ObserveVolume(ctx, "team/db", "expand it", errors.New("no space"))
			time.Sleep(pause)
		}

		fail(time.Hour)
		fail(30 * time.Second)
		if got := s.List(); len(got) != 0 {
			t.Errorf("two failures an hour apart raise %v", got)
		}

		fail(30 * time.Second)
		got := s.List()
		if len(got) != 1 || VolumeOf(got[0]) != "team/db" || got[0].Message != "cannot expand it: no space" {
			t.Errorf("repeated failures raise %v", got)
		}

		time.Sleep(time.Minute)
		if got := s.List(); len(got) != 0 {
			t.Errorf("%v remains after the last attempt", got)
		}
	})
}

func TestOneCodeCannotDisplaceOthers(t *testing.T) {
	var s Set
	n := &state.Node{Drivers: map[string]state.DriverInfo{}, Attributes: map[string]string{state.AttrPodsFault: "down"}}
	for i := range 100 {
		n.Drivers[strconv.Itoa(i)] = state.DriverInfo{Detected: true}
	}
	ObserveFingerprint(NewContext(t.Context(), &s), n)

	n.Conditions = s.OnNode()
	if len(n.Conditions) != maxPerCode+1 || !n.HasCondition(state.ConditionPodNetworkFailing) {
		t.Errorf("the node reports %v", n.Conditions)
	}
}

func TestMaintenanceMessageFollowsTheError(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		var s Set
		got := ""
		for minute := range 6 {
			s.Observe(state.ConditionMaintenanceFailing, "work", errors.New(strconv.Itoa(minute)))
			for _, c := range s.List() {
				got += c.Message
			}
			time.Sleep(time.Minute)
		}

		if want := "11335"; got != want {
			t.Errorf("got the messages of the minutes %s, want %s", got, want)
		}
	})
}
