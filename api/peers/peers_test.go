package peers

import (
	"context"
	"slices"
	"testing"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/internal/testing/simtime"
)

// An unresponsive server costs one timeout. After that the other servers are tried first.
func TestUnresponsiveServerIsTriedLast(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		p, err := New(nil, nil, "me", func() []string { return []string{"dead:1", "alive:1"} })
		if err != nil {
			t.Fatal(err)
		}
		dead := true
		var tried []string
		fn := func(ctx context.Context, c *api.Client) error {
			tried = append(tried, c.Addr())
			if c.Addr() == "http://dead:1" && dead {
				<-ctx.Done()
				return api.NewError(api.CodeTimeout, "", "no response")
			}
			return nil
		}
		round := func(wantTook time.Duration, want ...string) {
			t.Helper()
			tried = nil
			start := time.Now()
			ctx, cancel := context.WithTimeout(t.Context(), 11*time.Second)
			defer cancel()
			if err := p.EachWithin(ctx, 2*time.Second, fn); err != nil {
				t.Fatal(err)
			}
			if took := time.Since(start); took != wantTook || !slices.Equal(tried, want) {
				t.Errorf("tried %v in %s, want %v in %s", tried, took, want, wantTook)
			}
		}
		round(2*time.Second, "http://dead:1", "http://alive:1")
		round(0, "http://alive:1")
		dead = false
		time.Sleep(avoidDuration)
		round(0, "http://dead:1")
	})
}
