package artifacts

import (
	"context"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"testing"
	"time"

	"github.com/drover-io/drover/internal/limit"
	"github.com/drover-io/drover/runtime"
	"github.com/drover-io/drover/state"
)

func TestNamespaceWaitsForItsShareOfMemory(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		_, _ = io.WriteString(w, "\x28\xb5\x2f\xfd\x00\x00\x1b\x00\x00a") // "aaa"
	}))
	defer server.Close()

	b := NewBudget()
	get := func(namespace string, wait time.Duration) error {
		ctx, cancel := context.WithTimeout(t.Context(), wait)
		defer cancel()

		dir := t.TempDir()
		if err := os.Chmod(dir, 0o777); err != nil {
			t.Fatal(err)
		}
		d := runtime.Download{Source: server.URL + "/a.zst", Mode: state.ArtifactAny, Namespace: namespace}
		return b.Get(ctx, dir, d)
	}

	for name, pool := range map[string]*limit.Pool{"fetching": &b.fetching, "unpacking": &b.unpacking} {
		slow := limit.Claim{Pool: pool, Group: "shop"}
		if err := slow.Grow(t.Context(), pool.Size/2, 0); err != nil {
			t.Fatal(err)
		}

		if err := get("shop", 200*time.Millisecond); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("%s beyond the share: got %v, want it to wait", name, err)
		}
		if err := get("bank", time.Hour); err != nil {
			t.Errorf("%s in another namespace: %v", name, err)
		}
		slow.Release()
	}
	if n := b.fetching.Used() + b.unpacking.Used(); n != 0 {
		t.Errorf("%d bytes were not released", n)
	}
}
