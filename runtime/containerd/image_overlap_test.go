package containerd

import (
	"net/http"
	"sync"
	"testing"
	"time"

	"github.com/opencontainers/go-digest"

	"github.com/drover-io/drover/jobspecs/taskconfig"
	"github.com/drover-io/drover/runtime"
)

// testCommonLayer pulls two names with the same layer at once.
func testCommonLayer(t *testing.T, h *host) {
	d := pullDriver(t, h, PullConfig{})
	img := randomImage(t, "", 100_000)
	s := newStubRegistry(t, img, func(next http.Handler) http.Handler {
		return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if isLayer(r, img) {
				time.Sleep(time.Second) // real time: so that the pulls overlap
			}
			next.ServeHTTP(w, r)
		})
	})

	var wg sync.WaitGroup
	for _, name := range []string{s.name(), s.host + "/t/probe:latest"} {
		spec := runtime.TaskSpec{Config: map[string]any{"image": name}, ImageUser: runtime.ImageUser{Tenant: "shop"}}
		wg.Go(func() {
			if _, err := d.EnsureImage(t.Context(), spec); err != nil {
				t.Error(err)
			}
		})
	}
	wg.Wait()

	if got := s.requestsTo(manifestOf(t, img).Layers[0].Digest.String()); len(got) != 1 {
		t.Errorf("the layer was requested %d times", len(got))
	}
}

func TestOverlappingPullsKeepLayersPrivate(t *testing.T) {
	pull := func(tenant string, private bool) *pullState {
		p := newPullState("", "", taskconfig.Options{}, 0)
		p.user.Tenant = tenant
		p.UsedJobCredentials.Store(private)
		return p
	}

	layer := digest.FromString("layer")
	for p, want := range map[*pullState]bool{
		pull("bank", true): true, pull("bank", false): false, pull("shop", true): false, pull("shop", false): false,
	} {
		var o overlappingPulls
		first := pull("bank", true)
		end := o.add(first)
		o.add(p)
		if o.delivered(p, layer) {
			t.Error("the layer counts as delivered before its download")
		}

		first.Add(layer)
		end()
		if got := o.delivered(p, layer); got != want {
			t.Errorf("for %q: got %t, want %t", p.recipient(), got, want)
		}
	}
}
