package containerd

import (
	"bytes"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"path/filepath"
	"slices"
	"testing"

	"github.com/containerd/containerd/v2/core/content"
	c8dimages "github.com/containerd/containerd/v2/core/images"
	"github.com/containerd/platforms"
	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/empty"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/static"
	"github.com/opencontainers/go-digest"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"

	"github.com/drover-io/drover/runtime"
	"github.com/drover-io/drover/runtime/containerd/internal/images"
	"github.com/drover-io/drover/state"
)

func valueOf[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func (l *layout) descriptor(mediaType string, data []byte) map[string]any {
	return map[string]any{"mediaType": mediaType, "digest": l.blob(data), "size": len(data)}
}

// manifest stores a manifest whose config has the given OS and diff IDs. Its descriptor has this node's platform.
func (l *layout) manifest(os string, diffIDs any, layers ...any) map[string]any {
	config := valueOf(json.Marshal(map[string]any{"os": os, "architecture": platforms.DefaultSpec().Architecture,
		"rootfs": map[string]any{"type": "layers", "diff_ids": diffIDs}}))
	desc := l.descriptor(ocispec.MediaTypeImageManifest, valueOf(json.Marshal(map[string]any{"schemaVersion": 2,
		"config": l.descriptor(ocispec.MediaTypeImageConfig, config), "layers": layers})))
	desc["platform"] = platforms.DefaultSpec()
	return desc
}

// twoPrivateLayers serves a private image, and returns the text whose digest is the image's chain ID.
func twoPrivateLayers(t *testing.T) (private *stubRegistry, chain []byte) {
	private, _ = privateRegistry(t)
	private.publish(t, valueOf(mutate.AppendLayers(private.img, valueOf(randomImage(t, "top", 1000).Layers())...)))
	ids := valueOf(private.img.ConfigFile()).RootFS.DiffIDs
	return private, []byte(ids[0].String() + " " + ids[1].String())
}

// testArchiveNamesPrivateContent tests archives that refer to a cached private image without containing it.
func testArchiveNamesPrivateContent(t *testing.T, h *host) {
	d := pullDriver(t, h, PullConfig{})
	private, chain := twoPrivateLayers(t)
	tryImage(t, d, private.name(), bankLogin)
	ids := valueOf(private.img.ConfigFile()).RootFS.DiffIDs
	absent := newLayout(t).add(private.img, true)
	own, foreign := smallImage(t, t.Name(), ""), smallImage(t, t.Name(), "s390x")
	_, withoutLayers := twoRepositories(t, private.img, func(r *http.Request) bool { return isLayer(r, private.img) })
	falseLayer := func(l *layout) map[string]any {
		return l.manifest("linux", ids[:1], l.descriptor(ocispec.MediaTypeImageLayerGzip, zipped(t, tarOf(t))))
	}

	for name, root := range map[string]func(*layout) any{
		"layers":           func(l *layout) any { return l.add(private.img, true) },
		"manifest":         func(*layout) any { return absent },
		"diff ID":          func(l *layout) any { return falseLayer(l) },
		"missing platform": func(l *layout) any { return l.nested("a:1", absent, l.add(foreign, false)) },
		"first of two":     func(l *layout) any { return l.nested("a:1", absent, l.add(own, false)) },
		"inline manifest": func(l *layout) any {
			inline := withRefName(absent, "")
			inline["data"] = valueOf(private.img.RawManifest())
			return l.nested("a:1", inline, l.add(foreign, false))
		},
		"attestation": func(l *layout) any {
			return l.nested("a:1", l.manifest("unknown", ids), l.add(foreign, false))
		},
		"manifest with two media types": func(l *layout) any {
			leaf := falseLayer(l)
			leaf["mediaType"], leaf["platform"] = "text/plain", nil
			return l.nested("a:1", leaf, falseLayer(l), l.add(foreign, false))
		},
		"chain ID": func(l *layout) any {
			return l.manifest("linux", []any{digest.FromBytes(chain)}, l.descriptor(ocispec.MediaTypeImageLayer, chain))
		},
		"compressed chain ID": func(l *layout) any {
			layer := l.descriptor(ocispec.MediaTypeImageLayerGzip, zipped(t, chain))
			return l.manifest("linux", []any{digest.FromBytes(chain)}, layer)
		},
	} {
		t.Run(name, func(t *testing.T) {
			l, path := newLayout(t), filepath.Join(t.TempDir(), "image.tar")
			data := l.tar(root(l))
			writeTestFile(t, path, string(data))
			tryImage(t, d, "file://"+path, shopRefused, shopRefused)

			shared, err := d.ImportShared(t.Context(), bytes.NewReader(data), "a:1", rulesOf("shop", 1<<20))
			if !errors.Is(err, runtime.ErrBadImage) {
				tryImage(t, d, "a:1@"+valueOf(shared, err)[0].Digest, shopRefused)
			}

			got, err := d.ImportImage(t.Context(), bytes.NewReader(data), "a:1")
			if errors.Is(err, runtime.ErrBadImage) {
				return
			}
			imported := valueOf(got, err)[0].Digest
			tryImage(t, d, "a:1@"+imported, shopRefused)
			tryImage(t, d, withoutLayers, shopRefused)
			layer := manifestOf(t, private.img).Layers[0].Digest.String()
			if _, err := d.OpenBlob(t.Context(), layer); !errors.Is(err, runtime.ErrNoContent) {
				t.Errorf("open a private layer: got %v, want %v", err, runtime.ErrNoContent)
			}
		})
	}
	tryImage(t, d, private.name(), bankLogin)
}

// importUnverified stores an archive as version 0.5.0 did, both as an imported image and as the image of a file.
func importUnverified(t *testing.T, d *Driver, archive []byte) (imported, file string) {
	s, ctx, err := d.session(t.Context())
	ctx, release, err := valueOf(s, err).withImportLease(ctx)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = release(ctx) }()

	in := &images.ImportStore{Store: s.ContentStore(), Prefix: t.Name()}
	root := valueOf(images.ReadArchive(ctx, in, bytes.NewReader(archive)))
	img := state.Image{Digest: root.Digest.String(), MediaType: root.MediaType, RootSize: root.Size,
		Platforms: []string{platforms.DefaultString()}}
	if err := d.storeImage(ctx, s, img, root); err != nil {
		t.Fatal(err)
	}
	imported = "a:1@" + img.Digest
	d.UseImages(&fakeCluster{known: map[string]*runtime.ClusterImage{imported: {Image: img}}})

	path := filepath.Join(t.TempDir(), "image.tar")
	writeTestFile(t, path, string(archive))
	valueOf(s.saveImage(ctx, c8dimages.Image{Name: fileImagePrefix + digest.FromBytes(archive).Hex(), Target: root}))
	return imported, "file://" + path
}

func testImportedWithoutVerification(t *testing.T, h *host) {
	d := pullDriver(t, h, PullConfig{})
	private, _ := privateRegistry(t)
	tryImage(t, d, private.name(), bankLogin)
	_, withoutLayers := twoRepositories(t, private.img, func(r *http.Request) bool { return isLayer(r, private.img) })

	l := newLayout(t)
	imported, file := importUnverified(t, d, l.tar(l.add(smallImage(t, t.Name(), ""), false)))
	tryImage(t, d, imported, shopAllowed, shopAllowed)
	tryImage(t, d, file, shopAllowed, shopAllowed)

	l = newLayout(t)
	ids := valueOf(private.img.ConfigFile()).RootFS.DiffIDs
	layer := l.descriptor(ocispec.MediaTypeImageLayerGzip, zipped(t, tarOf(t)))
	imported, file = importUnverified(t, d, l.tar(l.manifest("linux", ids, slices.Repeat([]any{layer}, len(ids))...)))
	tryImage(t, d, withoutLayers, shopRefused)
	tryImage(t, d, file, shopRefused, shopRefused)
	tryImage(t, d, imported, shopRefused)

	_, err := d.EnsureImage(t.Context(), runtime.TaskSpec{Config: map[string]any{"image": imported}})
	if !errors.Is(err, runtime.ErrBadImage) || !errors.Is(err, runtime.ErrNotRetryable) {
		t.Errorf("got %v, want %v and %v", err, runtime.ErrBadImage, runtime.ErrNotRetryable)
	}
	tryImage(t, d, private.name(), bankLogin)
}

// testEarlierImportWithLargeWindow tests a layer that is never unpacked, because another image has the same content.
func testEarlierImportWithLargeWindow(t *testing.T, h *host) {
	d := pullDriver(t, h, PullConfig{})
	plain := tarOf(t)
	ids := []any{digest.FromBytes(plain)}
	l := newLayout(t)
	importUnverified(t, d, l.tar(l.manifest("linux", ids, l.descriptor(ocispec.MediaTypeImageLayer, plain))))

	const window256MiB = (28 - 10) << 3
	lastRawBlock := len(plain)<<3 | 1
	frame := append([]byte{0x28, 0xb5, 0x2f, 0xfd, 0, window256MiB, byte(lastRawBlock), byte(lastRawBlock >> 8), 0},
		plain...)
	layer := l.descriptor(ocispec.MediaTypeImageLayerZstd, frame)
	imported, _ := importUnverified(t, d, l.tar(l.manifest("linux", ids, layer)))
	tryImage(t, d, imported, shopAllowed)
}

func testImportStaysVerified(t *testing.T, h *host) {
	d, l := pullDriver(t, h, PullConfig{}), newLayout(t)
	data := l.tar(l.add(smallImage(t, t.Name(), ""), false))
	img := valueOf(d.ImportImage(t.Context(), bytes.NewReader(data), "a:1"))[0]
	if err := d.NoteImage(t.Context(), img); err != nil {
		t.Fatal(err)
	}

	s, ctx, err := d.session(t.Context())
	if isUnverifiedImport(valueOf(valueOf(s, err).GetImage(ctx, importedName(img.Digest)))) {
		t.Error("the image is not marked as verified")
	}
}

// testChainIDAfterFailedPull imports a layer that a refused pull has decompressed.
func testChainIDAfterFailedPull(t *testing.T, h *host) {
	d := pullDriver(t, h, PullConfig{})
	private, chain := twoPrivateLayers(t)
	tryImage(t, d, private.name(), bankLogin)
	blob := zipped(t, chain)

	l := newLayout(t)
	layer := l.descriptor(ocispec.MediaTypeImageLayerGzip, blob)
	s, ctx, err := d.session(t.Context())
	ctx, release, err := valueOf(s, err).withImportLease(ctx) // as if the garbage collector had not run yet
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = release(ctx) }()
	desc := ocispec.Descriptor{Digest: digest.FromBytes(blob), Size: int64(len(blob))}
	if err := content.WriteBlob(ctx, s.ContentStore(), t.Name(), bytes.NewReader(blob), desc); err != nil {
		t.Fatal(err)
	}

	config := &v1.ConfigFile{OS: "linux", Architecture: platforms.DefaultSpec().Architecture}
	bottom := valueOf(private.img.ConfigFile()).RootFS.DiffIDs[0]
	forged := layerWithDiffID{static.NewLayer(blob, ocispec.MediaTypeImageLayerGzip), bottom}
	img := valueOf(mutate.AppendLayers(valueOf(mutate.ConfigFile(empty.Image, config)), forged))
	tryImage(t, d, newStubRegistry(t, img, noFaults).name(), shopRefused)

	data := l.tar(l.manifest("linux", []any{digest.FromBytes(chain)}, layer))
	if _, err := d.ImportImage(t.Context(), bytes.NewReader(data), "a:1"); !errors.Is(err, runtime.ErrBadImage) {
		t.Errorf("got %v, want %v", err, runtime.ErrBadImage)
	}
}

type layerWithDiffID struct {
	v1.Layer
	id v1.Hash
}

func (l layerWithDiffID) DiffID() (v1.Hash, error) { return l.id, nil }

func testChainIDFromRegistry(t *testing.T, h *host) {
	d := pullDriver(t, h, PullConfig{})
	private, chain := twoPrivateLayers(t)
	tryImage(t, d, private.name(), bankLogin)

	config := &v1.ConfigFile{OS: "linux", Architecture: platforms.DefaultSpec().Architecture}
	img := valueOf(mutate.ConfigFile(empty.Image, config))
	img = valueOf(mutate.AppendLayers(img, static.NewLayer(chain, ocispec.MediaTypeImageLayer)))
	tryImage(t, d, newStubRegistry(t, img, noFaults).name(), shopRefused, shopRefused)
}

// onRead is an empty reader that calls a function.
type onRead func()

func (f onRead) Read([]byte) (int, error) {
	f()
	return 0, io.EOF
}

// testPullDuringImport tests a file that has the name of a private layer, which the node pulls while it reads the file.
func testPullDuringImport(t *testing.T, h *host) {
	d := pullDriver(t, h, PullConfig{})
	private, _ := privateRegistry(t)
	l, layer := newLayout(t), manifestOf(t, private.img).Layers[0]
	filler := bytes.Repeat([]byte("x"), int(layer.Size))
	l.files["blobs/sha256/"+layer.Digest.Hex] = filler
	data := l.tar(l.add(private.img, true))

	at := bytes.Index(data, filler) + 1
	pull := onRead(func() { tryImage(t, d, private.name(), bankLogin) })
	_, err := d.ImportImage(t.Context(), io.MultiReader(bytes.NewReader(data[:at]), pull, bytes.NewReader(data[at:])),
		"a:1")
	if !errors.Is(err, runtime.ErrBadImage) {
		t.Errorf("got %v, want %v", err, runtime.ErrBadImage)
	}
}

// testPlatformsImportedSeparately imports an image with an attestation from one archive per platform.
func testPlatformsImportedSeparately(t *testing.T, h *host) {
	d := pullDriver(t, h, PullConfig{})
	native, foreign := smallImage(t, "separate native", ""), smallImage(t, "separate foreign", "s390x")
	for i := range 2 {
		l := newLayout(t)
		statement := l.descriptor("application/vnd.in-toto+json", []byte("{}"))
		attestation := l.manifest("unknown", []any{statement["digest"]}, statement)
		attestation["platform"] = ocispec.Platform{OS: "unknown", Architecture: "unknown"}
		data := l.tar(l.nested("a:1", l.add(native, i == 1), l.add(foreign, i == 0), attestation))

		got, err := d.ImportImage(t.Context(), bytes.NewReader(data), "")
		if err != nil || len(got[0].Platforms) != i+1 {
			t.Fatalf("import %d: %+v, %v", i+1, got, err)
		}
		tryImage(t, d, "a:1@"+got[0].Digest, shopAllowed)
	}
}
