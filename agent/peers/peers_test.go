package peers

import (
	"context"
	"slices"
	"testing"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/internal/testing/simtime"
)

// A server that swallows questions costs its own share of the time once, not the whole of it again and again: the
// others are asked, and asked first from then on.
func TestPeersPassASilentServerBy(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		p, err := New(nil, nil, "me", func() []string { return []string{"dead:1", "alive:1"} })
		if err != nil {
			t.Fatal(err)
		}
		dead := true
		var asked []string
		ask := func(ctx context.Context, c *api.Client) error {
			asked = append(asked, c.Addr())
			if c.Addr() == "http://dead:1" && dead {
				<-ctx.Done()
				return api.NewError(api.CodeTimeout, "", "no answer")
			}
			return nil
		}
		round := func(wantTook time.Duration, want ...string) {
			t.Helper()
			asked = nil
			began := time.Now()
			ctx, cancel := context.WithTimeout(t.Context(), 11*time.Second)
			defer cancel()
			if err := p.EachWithin(ctx, 2*time.Second, ask); err != nil {
				t.Fatal(err)
			}
			if took := time.Since(began); took != wantTook || !slices.Equal(asked, want) {
				t.Errorf("asked %v in %s, want %v in %s", asked, took, want, wantTook)
			}
		}
		round(2*time.Second, "http://dead:1", "http://alive:1")
		round(0, "http://alive:1")
		dead = false
		time.Sleep(avoidFor)
		round(0, "http://dead:1")
	})
}
