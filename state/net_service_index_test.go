package state

import (
	"slices"
	"testing"

	"github.com/cespare/xxhash/v2"
	"pgregory.net/rapid"
)

// scanForNumber assigns a number as the releases do.
func scanForNumber(s *Snapshot, key string) int {
	taken := map[int]bool{}
	for row := range tableOf[ServiceName](s).all() {
		taken[row.Number] = true
	}
	for i := range MaxServices {
		if n := 1 + (int(xxhash.Sum64String(key)%MaxServices)+i)%MaxServices; !taken[n] {
			return n
		}
	}
	return 0
}

// TestServiceIndexMatchesScan checks every lookup against a scan of the table, also in earlier snapshots.
func TestServiceIndexMatchesScan(t *testing.T) {
	names, first := []string{"a", "ab", "b", "c"}, scanForNumber(newSnapshot(), "key")
	name := rapid.SampledFrom(names)
	rapid.Check(t, func(t *rapid.T) {
		history := []*Snapshot{newSnapshot()}
		for i := range 30 {
			x := &tx{next: history[i].clone(), now: serviceRetention + rapid.Int64Range(0, 20).Draw(t, "now")}
			table := tableOf[ServiceName](x.next)
			table.put(x, &ServiceName{
				Namespace: name.Draw(t, "namespace"), Name: name.Draw(t, "name"),
				Number:      first + rapid.IntRange(-1, 5).Draw(t, "number"),
				Jobs:        slices.Compact(slices.Sorted(slices.Values(rapid.SliceOfN(name, 0, 3).Draw(t, "jobs")))),
				UnusedSince: rapid.Int64Range(0, 20).Draw(t, "since"),
			})
			want := slices.DeleteFunc(slices.Collect(table.all()), x.expired)
			x.removeExpiredServices()
			if got := slices.Collect(table.all()); !slices.Equal(got, want) {
				t.Fatalf("the remaining services are %v, want %v", got, want)
			}
			history = append(history, x.next)
		}

		for _, s := range history {
			if got, want := s.serviceIndex().freeNumber("key"), scanForNumber(s, "key"); got != want {
				t.Fatalf("the free number is %d, want %d", got, want)
			}
			for _, job := range names {
				want := slices.DeleteFunc(slices.Collect(s.ServiceNames("a", "")),
					func(row *ServiceName) bool { return !inSorted(row.Jobs, job) })
				if got := s.servicesOfJob("a", job); !slices.Equal(got, want) {
					t.Fatalf("job %s has the services %v, want %v", job, got, want)
				}
			}
		}
	})
}

func TestServiceNumbersWrapAndRunOut(t *testing.T) {
	x := newSnapshot().serviceIndex()
	for n := 2; n < MaxServices; n++ {
		x.countNumber(n, 1)
	}
	for _, want := range []int{MaxServices, 1, 0, 0} {
		if got := x.freeNumber("key"); got != want {
			t.Fatalf("the free number is %d, want %d", got, want)
		}
		x.countNumber(want, 1)
	}
}
