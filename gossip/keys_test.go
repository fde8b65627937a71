package gossip

import (
	"bytes"
	"testing"
	"time"

	"github.com/drover-io/drover/internal/testing/simtime"
)

// Members enable encryption and then rotate the key, one member at a time. No member is ever marked as dead, and one
// that missed the rotation is rejected.
func TestKeyRotation(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		p := joined(t, 5)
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
			for _, g := range p.all {
				if err := g.SetKeys(keys); err != nil {
					t.Fatalf("step %d: %v", i+1, err)
				}
				time.Sleep(300 * time.Millisecond)
			}
			time.Sleep(10 * time.Second)
			for _, g := range p.all {
				for _, m := range g.Members() {
					if m.Status != Alive || m.Since.After(began) {
						t.Errorf("step %d: %s sees %s %s since %s", i+1, g.cfg.Name, m.ID, m.Status, m.Since.Sub(began))
					}
				}
				p.wantStatus(g, 5, Alive)
			}
		}
		cfg := p.config("late", "10.0.0.9")
		cfg.Keys.List = [][]byte{a}
		late := p.open(cfg)
		if p.join(late, p.all[0].Addr()) == nil {
			t.Error("a member with an old key joined")
		}
		if err := late.SetKeys(Keys{List: [][]byte{b}}); err != nil {
			t.Fatal(err)
		}
		if err := p.join(late, p.all[0].Addr()); err != nil {
			t.Errorf("with the new key: %v", err)
		}
	})
}
