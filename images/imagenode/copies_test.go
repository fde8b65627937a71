package imagenode

import (
	"context"
	"errors"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"golang.org/x/sync/errgroup"

	"github.com/drover-io/drover/api/imageshare"
	"github.com/drover-io/drover/internal/testing/simtime"
	"github.com/drover-io/drover/runtime"
	"github.com/drover-io/drover/status/condition"
)

// twoCopies has no imported image, and two pulled ones with one blob each.
type twoCopies struct {
	runtime.ImageStore
	imageshare.Store
}

func (twoCopies) UseImages(runtime.ImageSource) {}

func (twoCopies) OpenBlob(context.Context, string) (runtime.Blob, error) {
	return nil, runtime.ErrNoContent
}

func (twoCopies) OpenCopyBlob(context.Context, string) (imageshare.Blob, error) { return nil, nil }

func (twoCopies) Copies(context.Context) ([]imageshare.LocalCopy, error) {
	return []imageshare.LocalCopy{
		{ImageCopy: imageshare.ImageCopy{ID: "bank"}, Blobs: []string{"private"}},
		{ImageCopy: imageshare.ImageCopy{ID: "shop"}, Blobs: []string{"public"}},
	}, nil
}

func TestPulledBlobNeedsTheKeyOfItsImage(t *testing.T) {
	m := New(twoCopies{}, Config{})
	if err := m.pulled.list(t.Context()); err != nil {
		t.Fatal(err)
	}

	alias := func(i int) string { return imageshare.BlobAlias(m.pulled.copies[i].Key, "private") }
	for id, served := range map[string]bool{alias(0): true, alias(1): false, "private": false} {
		if _, err := m.OpenBlob(t.Context(), id); (err == nil) != served {
			t.Errorf("open %s: %v, want served = %t", id, err, served)
		}
	}
}

// faultyStore fails while it is broken, and sends the blobs that it has verified.
type faultyStore struct {
	twoCopies
	broken   atomic.Bool
	verified chan []string
}

func (s *faultyStore) failure() error {
	if s.broken.Load() {
		return errors.New("input/output error")
	}
	return nil
}

func (s *faultyStore) RecheckImages(context.Context) error { return s.failure() }

func (s *faultyStore) FetchCopy(context.Context, imageshare.ImageUse) error { return s.failure() }

func (s *faultyStore) VerifyBlobs(_ context.Context, digests []string) error {
	if !s.broken.Load() {
		s.verified <- digests
	}
	return s.failure()
}

func TestKeptAndServedBlobsAreVerified(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		store := &faultyStore{verified: make(chan []string, 8)}
		m, start := New(store, Config{}), time.Now()
		if err := m.pulled.list(t.Context()); err != nil {
			t.Fatal(err)
		}
		m.pulled.copies[0].Kept = true
		if _, err := m.OpenBlob(t.Context(), imageshare.BlobAlias(m.pulled.copies[1].Key, "public")); err != nil {
			t.Fatal(err)
		}
		go m.pulled.verify(t.Context())

		check := func(want string, after time.Duration) {
			t.Helper()
			if got := <-store.verified; !slices.Equal(got, []string{want}) || time.Since(start) != after {
				t.Errorf("verified %q after %s, want %s after %s", got, time.Since(start), want, after)
			}
		}
		check("public", time.Minute)
		check("private", 11*time.Minute)
		check("private", 24*time.Hour+12*time.Minute)
	})
}

func TestLastingFailuresRaiseConditions(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		var conditions condition.Set
		ctx := condition.NewContext(t.Context(), &conditions)
		store := &faultyStore{verified: make(chan []string, 8)}
		s := newSharer(store, Config{Logger: hclog.NewNullLogger()})
		s.served["public"] = true
		go s.verify(ctx)

		failing := func(broken bool) (work []string) {
			store.broken.Store(broken)
			for range 2 {
				var fetches errgroup.Group
				s.startFetches(ctx, &fetches, &imageshare.CopyOrders{Fetch: []imageshare.ImageUse{{Name: "partial"}}})
				_ = fetches.Wait()
				time.Sleep(failureCooldown + time.Second)
			}
			for _, c := range conditions.OnNode() {
				work = append(work, c.Subject)
			}
			return work
		}

		want := []string{"check images for damage", "fetch a spare image", "verify spare images"}
		if got := failing(true); !slices.Equal(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
		if got := failing(false); got != nil {
			t.Errorf("after the repair: %q", got)
		}
	})
}
