package containerd

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/random"
	"github.com/google/go-containerregistry/pkg/v1/types"
	"github.com/opencontainers/go-digest"

	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/internal/testing/simtime"
	"github.com/drover-io/drover/internal/testing/waitfor"
	"github.com/drover-io/drover/jobspecs/taskconfig"
	"github.com/drover-io/drover/runtime"
)

func TestOnlyAnIdleTransferTimesOut(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		start := time.Now()
		waitIdle(t.Context(), time.Minute, func() int64 {
			return int64(min(time.Since(start), time.Hour) / (30 * time.Second))
		})
		if got, want := time.Since(start), 61*time.Minute; got != want {
			t.Errorf("ended after %s, want %s", got, want)
		}
	})
}

// tricklingWriter sends a body in steps of 1000 bytes.
type tricklingWriter struct {
	http.ResponseWriter
	ctx context.Context
}

func (w tricklingWriter) Write(p []byte) (int, error) {
	for part := range slices.Chunk(p, 1000) {
		_, _ = w.ResponseWriter.Write(part) // a disconnect cancels ctx
		_ = http.NewResponseController(w.ResponseWriter).Flush()
		if err := pause.For(w.ctx, 100*time.Millisecond); err != nil {
			return 0, err
		}
	}
	return len(p), nil
}

func testSlowLayer(t *testing.T, h *host) {
	img := randomImage(t, "", 120_000)
	s := newStubRegistry(t, img, func(next http.Handler) http.Handler {
		return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			next.ServeHTTP(tricklingWriter{w, r.Context()}, r)
		})
	})

	d := pullDriver(t, h, PullConfig{Timeout: 8 * time.Second})
	_, err := d.EnsureImage(t.Context(), runtime.TaskSpec{Config: map[string]any{"image": s.name()}})
	noError(t, err)
}

// testResumedAfterRestart stops the agent within the second layer. The next one finds the registry failing at first.
func testResumedAfterRestart(t *testing.T, h *host) {
	top, err := random.Layer(3<<20, types.DockerLayer)
	noError(t, err)
	img, err := mutate.AppendLayers(randomImage(t, "", 10_000), top)
	noError(t, err)

	const sent = 2 << 20
	var restarted atomic.Bool
	outage := &countdown{left: 2}
	s := newStubRegistry(t, img, func(next http.Handler) http.Handler {
		return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			switch {
			case !isLayer(r, img):
			case !restarted.Load():
				next.ServeHTTP(&truncatingWriter{ResponseWriter: w, left: sent + 10_000}, r)
				<-r.Context().Done()
				return
			case outage.take():
				w.WriteHeader(http.StatusBadGateway)
				return
			}
			next.ServeHTTP(w, r)
		})
	})
	spec := runtime.TaskSpec{Config: map[string]any{"image": s.name()}, ImageUser: runtime.ImageUser{Tenant: "shop"}}

	first, ended := pullDriver(t, h, PullConfig{}), make(chan error)
	go func() { // ends with the pull
		_, err := first.EnsureImage(t.Context(), spec)
		ended <- err
	}()
	sess, ctx, err := first.session(t.Context())
	noError(t, err)
	layers, err := img.Layers()
	noError(t, err)
	bottom, err := layers[0].Digest()
	noError(t, err)
	waitfor.Until(t, "the first layer and a part of the second are stored", func() bool {
		done, _, _ := first.PullProgress(ctx, spec)
		info, _ := sess.ContentStore().Info(ctx, digest.Digest(bottom.String()))
		return done > sent && info.Labels[deliveredLabel(everyTenant)] != ""
	})
	first.cancel()
	<-ended

	restarted.Store(true)
	before := len(s.requestsTo("/blobs/"))
	_, err = pullDriver(t, h, PullConfig{}).EnsureImage(t.Context(), spec)
	noError(t, err)
	config, err := img.ConfigName()
	noError(t, err)
	for _, r := range s.requestsTo("/blobs/")[before:] {
		if r.byteRange == "" && !strings.HasSuffix(r.target, config.String()) {
			t.Errorf("a layer was downloaded again: %v", r)
		}
	}
}

func testWithoutRanges(t *testing.T, h *host) {
	for _, status := range []int{http.StatusOK, http.StatusRequestedRangeNotSatisfiable} {
		img, breaks := randomImage(t, fmt.Sprint(status), 100_000), &countdown{left: 1}
		s := newStubRegistry(t, img, func(next http.Handler) http.Handler {
			return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				if isLayer(r, img) && breaks.take() {
					next.ServeHTTP(&truncatingWriter{ResponseWriter: w, left: 30_000}, r)
					panic(http.ErrAbortHandler)
				}
				if r.Header.Get("Range") != "" && status != http.StatusOK {
					w.WriteHeader(status)
					return
				}
				r.Header.Del("Range")
				next.ServeHTTP(w, r)
			})
		})

		if _, err := ensure(t, pullDriver(t, h, PullConfig{}), map[string]any{"image": s.name()}); err != nil {
			t.Errorf("a range is answered with %d: %v", status, err)
		}
	}
}

func testLimitIsShared(t *testing.T, h *host) {
	s := newStubRegistry(t, randomImage(t, "", 1000), func(next http.Handler) http.Handler {
		return refuse(http.StatusTooManyRequests, "pull rate limit", "Retry-After", "600")
	})

	d := pullDriver(t, h, PullConfig{})
	for _, image := range []string{s.name(), s.name(), s.host + "/other:1"} {
		_, err := ensure(t, d, map[string]any{"image": image})
		if !errors.Is(err, taskconfig.ErrRateLimited) || !strings.Contains(err.Error(), "pull rate limit") ||
			!strings.Contains(err.Error(), "drover registry login") {
			t.Errorf("%s: %v", image, err)
		}
	}
	if got := s.requestsTo(""); len(got) != 2 {
		t.Errorf("got %v, want one request and one for its reason", got)
	}
}
