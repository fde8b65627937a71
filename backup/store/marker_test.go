package store_test

import (
	"context"
	"errors"
	"io"
	"os"
	"testing"

	"github.com/drover-io/drover/backup/store"
)

func TestUnusableMarkerIsRefused(t *testing.T) {
	s := open(t, store.Config{Location: t.TempDir()})
	for text, want := range map[string]error{
		`{"Format":1,"ClusterID":"c"}`: nil,
		`{"Format":2,"ClusterID":"c"}`: store.ErrLocation,
		`{"Format":1,"ClusterID":7}`:   store.ErrLocation,
		`{"ClusterID":"c"}`:            store.ErrLocation,
	} {
		expect(t, os.WriteFile(s.String()+"/drover.json", []byte(text), 0o600), nil)
		if _, err := store.ReadMarker(t.Context(), s); !errors.Is(err, want) {
			t.Errorf("%s: got %v, want %v", text, err, want)
		}
	}
}

// lossy acknowledges every write, but stores content instead, or nothing if that is empty.
type lossy struct {
	store.Store
	content string
}

func (l lossy) Put(ctx context.Context, name string, _ io.Reader, _ int64, _ string) error {
	if l.content == "" {
		return nil
	}
	return store.Write(ctx, l.Store, name, []byte(l.content))
}

func TestProbeDetectsLostWrites(t *testing.T) {
	s := open(t, store.Config{Location: t.TempDir()})
	expect(t, store.Probe(t.Context(), lossy{s, ""}), store.ErrLocation)
	expect(t, store.Probe(t.Context(), lossy{s, "other"}), store.ErrLocation)
}
