package images

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/containerd/containerd/v2/core/content"
	c8dimages "github.com/containerd/containerd/v2/core/images"
	"github.com/containerd/containerd/v2/pkg/archive/compression"
	"github.com/containerd/containerd/v2/pkg/labels"
	"github.com/opencontainers/go-digest"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"

	"github.com/drover-io/drover/internal/archive"
	"github.com/drover-io/drover/runtime"
)

// chainTextBytes is the length of "PARENT DIFFID", whose digest names the snapshot of an upper layer. A bottom layer
// that consists of this text would get the same snapshot. No tar archive has this length.
const chainTextBytes = int64(2*(len("sha256:")+64) + 1)

// VerifyDiffIDs checks that the blobs of a manifest have the content that its config lists. containerd finds snapshots
// by the config alone, and does not read a layer whose snapshot exists.
func (t *Tree) VerifyDiffIDs(ctx context.Context, config ocispec.Descriptor, blobs []ocispec.Descriptor) error {
	if err := checkSize(ctx, t.cs, config, maxConfigBytes); err != nil {
		return err
	}
	text, err := content.ReadBlob(ctx, t.cs, config)
	if err != nil {
		return err
	}
	var head imageConfig
	_ = json.Unmarshal(text, &head) // an artifact's config can have any format, and containerd cannot run it then
	want := head.RootFS.DiffIDs

	if len(blobs) > len(want) { // otherwise they all count, as in an attestation
		blobs = slices.DeleteFunc(slices.Clone(blobs),
			func(d ocispec.Descriptor) bool { return !c8dimages.IsLayerType(d.MediaType) })
	}
	if len(blobs) < len(want) {
		return checkLayers(blobs, want)
	}

	for i, id := range want {
		err := t.verifyDiffID(ctx, blobs[i], id)
		switch {
		case err == nil:
		case errors.Is(err, archive.ErrBusy), ctx.Err() != nil, IsDaemonUnavailable(err):
			return err
		default:
			return fmt.Errorf("%w: layer %d: %w; save the image again", runtime.ErrBadImage, i+1, err)
		}
	}
	return nil
}

// VerifyStored is like Tree.VerifyDiffIDs for an image that the cluster has accepted. It decompresses whatever
// containerd can, because earlier versions allowed larger zstd windows than an import does.
func VerifyStored(ctx context.Context, cs content.Store, manifest ocispec.Manifest) error {
	t := NewTree(cs, nil)
	t.layers.decompress = func(_ context.Context, r io.Reader) (io.ReadCloser, error) {
		return compression.DecompressStream(r)
	}
	return t.VerifyDiffIDs(ctx, manifest.Config, manifest.Layers)
}

func (t *Tree) verifyDiffID(ctx context.Context, layer ocispec.Descriptor, want digest.Digest) error {
	info, err := t.cs.Info(ctx, layer.Digest)
	if err != nil {
		return err
	}
	if layer.Digest == want && info.Size != chainTextBytes {
		return nil
	}

	unpacked, labeled := info.Labels[labels.LabelUncompressed]
	if labeled && unpacked == want.String() && t.layers.known[layer.Digest] == "" {
		// A pull also sets the label on blobs that it has only decompressed.
		if _, err := t.layers.copy(ctx, io.Discard, t.cs, layer, chainTextBytes+1); err != nil {
			return err
		}
		t.layers.known[layer.Digest] = want
	}

	got, ok := t.layers.known[layer.Digest]
	if !ok {
		if got, err = t.layers.read(ctx, t.cs, layer); err != nil {
			return err
		}
		t.layers.known[layer.Digest] = got
	}
	if got != want {
		return fmt.Errorf("its content is %s, but the image config lists %.100q", got, want)
	}
	return nil
}

// layerDigests decompresses the layers of one archive, whose images may share them.
type layerDigests struct {
	known     map[digest.Digest]digest.Digest // diff IDs by layer
	remaining int64                           // bytes that further layers may unpack to

	decompress func(context.Context, io.Reader) (io.ReadCloser, error)
}

func newLayerDigests() *layerDigests {
	return &layerDigests{
		known: map[digest.Digest]digest.Digest{}, remaining: runtime.MaxImageBytes, decompress: archive.Detect,
	}
}

// read returns the digest of a layer's uncompressed content.
func (l *layerDigests) read(ctx context.Context, cs content.Store, layer ocispec.Descriptor) (digest.Digest, error) {
	hash := digest.SHA256.Digester()
	size, err := l.copy(ctx, hash.Hash(), cs, layer, l.remaining+1)
	if l.remaining -= size; l.remaining < 0 {
		return "", fmt.Errorf("the layers unpack to more than %d GiB", runtime.MaxImageBytes>>30)
	}
	return hash.Digest(), err
}

// copy writes up to limit bytes of a layer's uncompressed content to w. It rejects content of chainTextBytes.
func (l *layerDigests) copy(ctx context.Context, w io.Writer, cs content.Store, layer ocispec.Descriptor,
	limit int64) (int64, error) {
	r, err := cs.ReaderAt(ctx, layer)
	if err != nil {
		return 0, err
	}
	defer r.Close()
	plain, err := l.decompress(ctx, io.NewSectionReader(r, 0, r.Size()))
	if err != nil {
		return 0, err
	}
	defer plain.Close()

	size, err := io.Copy(w, io.LimitReader(contextReader{ctx, plain}, limit))
	if err == nil && size == chainTextBytes {
		return size, errors.New("not a tar archive")
	}
	return size, err
}

// contextReader fails once its context is canceled. One read from the store can decompress to gigabytes.
type contextReader struct {
	ctx context.Context
	r   io.Reader
}

// Read implements io.Reader.
func (c contextReader) Read(p []byte) (int, error) {
	if err := c.ctx.Err(); err != nil {
		return 0, err
	}
	return c.r.Read(p)
}
