package gossip

import (
	"bytes"
	"testing"
	"time"

	"github.com/drover-io/drover/internal/testing/simtime"
)

// TestKeysTurn: members in the clear get a key and later another one, one member after the other. Nobody is taken for
// dead at any time, and who slept meanwhile is kept out.
func TestKeysTurn(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		h := joined(t, 5)
		began := time.Now()
		a := bytes.Repeat([]byte{1}, 32)
		b := bytes.Repeat([]byte{2}, 32)
		for i, keys := range []Keys{
			{List: [][]byte{a}, SpeakClear: true, HearClear: true},
			{List: [][]byte{a}, HearClear: true},
			{List: [][]byte{a}},
			{List: [][]byte{a, b}},
			{List: [][]byte{b, a}},
			{List: [][]byte{b}},
		} {
			for _, g := range h.all {
				if err := g.SetKeys(keys); err != nil {
					t.Fatalf("step %d: %v", i+1, err)
				}
				time.Sleep(300 * time.Millisecond)
			}
			time.Sleep(10 * time.Second)
			for _, g := range h.all {
				for _, m := range g.Members() {
					if m.Status != Alive || m.Since.After(began) {
						t.Errorf("step %d: %s sees %s %s since %s", i+1, g.cfg.Name, m.ID, m.Status, m.Since.Sub(began))
					}
				}
				h.wantStatus(g, 5, Alive)
			}
		}
		cfg := h.config("late", "10.0.0.9")
		cfg.Keys.List = [][]byte{a}
		late := h.open(cfg)
		if h.join(late, h.all[0].Addr()) == nil {
			t.Error("somebody with an old key joined")
		}
		if err := late.SetKeys(Keys{List: [][]byte{b}}); err != nil {
			t.Fatal(err)
		}
		if err := h.join(late, h.all[0].Addr()); err != nil {
			t.Errorf("with the new key: %v", err)
		}
	})
}
