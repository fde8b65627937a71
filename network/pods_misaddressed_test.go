package network

import (
	"slices"
	"testing"
)

func TestPodsThatSharedAnAddressAreRepaired(t *testing.T) {
	n := open(t, testConfig(t))
	add := func(pods ...Pod) {
		t.Helper()
		for _, p := range pods {
			if err := n.AddPod(t.Context(), p); err != nil {
				t.Fatal(err)
			}
		}
	}
	wantMisaddressed := func(want ...string) {
		t.Helper()
		if got, err := n.Misaddressed(); err != nil || !slices.Equal(got, want) {
			t.Fatalf("Misaddressed() = %v, %v; want %v", got, err, want)
		}
	}
	a, b, c := Pod{AllocID: "a", Slot: 1}, Pod{AllocID: "b", Slot: 2}, Pod{AllocID: "c", Slot: 3}

	add(c, Pod{AllocID: "a", Slot: 3}, Pod{AllocID: "b", Slot: 3}) // the last one takes the link
	wantMisaddressed("a", "c")

	n.pods["b"] = b // as after a restart of an agent that has only recorded the right address
	wantMisaddressed("a", "b", "c")

	add(b, a, c)
	wantMisaddressed()
	for _, pair := range [][2]Pod{{a, b}, {b, c}, {c, a}} {
		if got, want := connectPods(t, n, pair[0], pair[1]), n.cfg.podAddr(pair[1].Slot).String(); got != want {
			t.Errorf("pod %s connects from %s, want %s", pair[1].AllocID, got, want)
		}
	}
}
