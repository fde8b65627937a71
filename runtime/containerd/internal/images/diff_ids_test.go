package images

import (
	"bytes"
	"compress/gzip"
	"context"
	"errors"
	"testing"

	"github.com/containerd/containerd/v2/core/content"
	"github.com/containerd/containerd/v2/plugins/content/local"
	"github.com/opencontainers/go-digest"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"
)

func emptyTree(t *testing.T) *Tree {
	store, err := local.NewStore(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	return NewTree(store, nil)
}

// verifyZeros stores and verifies a compressed layer that unpacks to size bytes.
func verifyZeros(ctx context.Context, t *testing.T, tree *Tree, size int) error {
	var packed bytes.Buffer
	plain, w := make([]byte, size), gzip.NewWriter(&packed)
	_, _ = w.Write(plain)
	_ = w.Close()

	layer := ocispec.Descriptor{Digest: digest.FromBytes(packed.Bytes()), Size: int64(packed.Len())}
	if err := content.WriteBlob(t.Context(), tree.cs, layer.Digest.String(), &packed, layer); err != nil {
		t.Fatal(err)
	}
	return tree.verifyDiffID(ctx, layer, digest.FromBytes(plain))
}

func TestUnpackedLayersShareOneLimit(t *testing.T) {
	tree := emptyTree(t)
	tree.layers.remaining = 3000
	for _, size := range []int{1000, 2000, 1000} { // a repeated layer counts once
		if err := verifyZeros(t.Context(), t, tree, size); err != nil {
			t.Fatal(err)
		}
	}
	if verifyZeros(t.Context(), t, tree, 1) == nil {
		t.Error("a layer beyond the limit is accepted")
	}
}

func TestUnpackingStopsWhenCanceled(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if err := verifyZeros(ctx, t, emptyTree(t), 1<<20); !errors.Is(err, context.Canceled) {
		t.Errorf("got %v", err)
	}
}
