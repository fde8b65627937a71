package images

import (
	"context"
	"testing"

	"github.com/drover-io/drover/internal/imageshare"
	"github.com/drover-io/drover/runtime"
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
