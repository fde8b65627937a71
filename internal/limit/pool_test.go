package limit

import (
	"errors"
	"testing"
	"time"

	"github.com/drover-io/drover/internal/testing/simtime"
)

func TestPoolLeavesRoomForNewGroups(t *testing.T) {
	p := &Pool{Size: 64}
	for i, want := range []int{32, 16, 8, 4} {
		got := 0
		for (&Claim{Pool: p, Group: string(rune('a' + i))}).Grow(t.Context(), 1, 0) == nil {
			got++
		}
		if got != want {
			t.Errorf("group %d got %d, want %d", i, got, want)
		}
	}
}

func TestClaimWaitsForARelease(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		p := &Pool{Size: 10}
		first, second := &Claim{Pool: p, Group: "a"}, &Claim{Pool: p, Group: "a"}
		if err := first.Grow(t.Context(), 8, 0); err != nil {
			t.Fatalf("a first claim above the share: %v", err)
		}
		for n, want := range map[int]error{1: ErrShare, 3: ErrFull} {
			if err := second.Grow(t.Context(), n, time.Second); !errors.Is(err, want) {
				t.Errorf("%d more: %v, want %v", n, err, want)
			}
		}

		time.AfterFunc(time.Second, first.Release)
		if err := second.Grow(t.Context(), 3, time.Minute); err != nil {
			t.Error(err)
		}
		second.Release()
		if p.Used()+len(p.groups)+len(p.clients) != 0 {
			t.Errorf("left in the pool: %+v", p)
		}
	})
}
