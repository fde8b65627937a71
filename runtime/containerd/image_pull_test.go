package containerd

import (
	"context"
	"net/http"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/drover-io/drover/internal/testing/simtime"
	"github.com/drover-io/drover/internal/testing/waitfor"
	"github.com/drover-io/drover/runtime"
)

// testSlowPullOfOtherTenant pulls a layer whose download hangs for another tenant.
func testSlowPullOfOtherTenant(t *testing.T, h *host) {
	d := pullDriver(t, h, PullConfig{})
	var wg sync.WaitGroup
	defer wg.Wait()
	ctx, cancel := context.WithTimeout(t.Context(), 90*time.Second) // less than the timeout of a stalled download
	defer cancel()

	for _, difference := range []string{"registry", "timeout"} {
		img := randomImage(t, difference, 100_000)
		var hanging atomic.Bool
		hangOnce := func(next http.Handler) http.Handler {
			return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				if isLayer(r, img) && !hanging.Swap(true) {
					<-ctx.Done()
				}
				next.ServeHTTP(w, r)
			})
		}

		name := newStubRegistry(t, img, hangOnce).name()
		slow := runtime.TaskSpec{Config: map[string]any{"image": name}, ImageUser: runtime.ImageUser{Tenant: "shop"}}
		if difference == "timeout" {
			slow.Config["image_pull_timeout"] = "1h"
		} else {
			name = newStubRegistry(t, img, hangOnce).name()
		}
		wg.Go(func() {
			if _, err := d.EnsureImage(t.Context(), slow); err != nil {
				t.Errorf("the slow pull with another %s: %v", difference, err)
			}
		})
		waitfor.Until(t, "the download hangs", hanging.Load)

		other := runtime.TaskSpec{Config: map[string]any{"image": name}, ImageUser: runtime.ImageUser{Tenant: "bank"}}
		if _, err := d.EnsureImage(ctx, other); err != nil {
			t.Fatalf("a pull with another %s: %v", difference, err)
		}
	}
}

func TestPullEndsAfterItsLastTask(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		var s transferSet
		time.AfterFunc(time.Second, s.await("image"))
		time.AfterFunc(150*time.Second, s.await("image"))

		start := time.Now()
		s.waitAbandoned(t.Context(), "image", time.Minute)
		if got := time.Since(start); got != 3*time.Minute || len(s.waiting) > 0 {
			t.Errorf("the pull is abandoned after %s, with the waiting tasks %v", got, s.waiting)
		}
	})
}
