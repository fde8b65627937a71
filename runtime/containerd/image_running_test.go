package containerd

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/containerd/containerd/v2/client"
	c8dimages "github.com/containerd/containerd/v2/core/images"
	"github.com/containerd/platforms"
	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/empty"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/static"
	"github.com/opencontainers/go-digest"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"
	"github.com/opencontainers/runtime-spec/specs-go"

	"github.com/drover-io/drover/runtime"
	"github.com/drover-io/drover/state"
)

// leaveContainer creates a container without verifying its image, as version 0.5.0 did.
func leaveContainer(t *testing.T, d *Driver, alloc, image string) (remove func()) {
	s, ctx, err := d.session(t.Context())
	labels := map[string]string{runtime.LabelNode: d.cfg.NodeID, runtime.LabelAlloc: alloc, runtime.LabelTask: "main"}
	id := containerID(runtime.TaskID{AllocID: alloc, Task: "main"})
	img := valueOf(valueOf(s, err).GetImage(ctx, image))
	c := valueOf(s.NewContainer(ctx, id, client.WithImage(img), client.WithSnapshotter(s.snapshotter),
		client.WithNewSnapshot(id, img), client.WithContainerLabels(labels), client.WithSpec(&specs.Spec{})))

	return func() {
		if err := c.Delete(ctx, client.WithSnapshotCleanup); err != nil {
			t.Error(err)
		}
	}
}

// expectUnverified checks the allocations that are not verified. An invalid one has the suffix "!".
func expectUnverified(t *testing.T, d *Driver, want ...string) {
	t.Helper()
	var got []string
	for _, task := range valueOf(d.UnverifiedTasks(t.Context())) {
		got = append(got, task.AllocID+map[bool]string{true: "!"}[task.Invalid])
	}

	slices.Sort(got)
	if !slices.Equal(got, want) {
		t.Errorf("unverified allocations: got %q, want %q", got, want)
	}
}

// verifyOnNode calls VerifyImage for every task, and returns the allocations for which it fails.
func verifyOnNode(t *testing.T, d *Driver) (failed []string) {
	for _, task := range valueOf(d.UnverifiedTasks(t.Context())) {
		if _, err := d.VerifyImage(t.Context(), task.Image); err != nil {
			failed = append(failed, task.AllocID)
		}
	}
	slices.Sort(failed)
	return failed
}

// storeUnverified calls importUnverified, and returns the digest of the import and containerd's name for the file.
func storeUnverified(t *testing.T, d *Driver, archive []byte) (id, file string) {
	imported, _ := importUnverified(t, d, archive)
	_, id, _ = strings.Cut(imported, "@")
	return id, fileImagePrefix + digest.FromBytes(archive).Hex()
}

func testRunningFromInvalidArchive(t *testing.T, h *host) {
	d := pullDriver(t, h, PullConfig{})
	private, _ := privateRegistry(t)
	tryImage(t, d, private.name(), bankLogin)

	l := newLayout(t)
	ids := valueOf(private.img.ConfigFile()).RootFS.DiffIDs
	layer := l.descriptor(ocispec.MediaTypeImageLayerGzip, zipped(t, tarOf(t)))
	id, file := storeUnverified(t, d, l.tar(l.manifest("linux", ids, slices.Repeat([]any{layer}, len(ids))...)))
	stopImport, stopFile := leaveContainer(t, d, "import", importedName(id)), leaveContainer(t, d, "file", file)
	stopIndex := leaveContainer(t, d, "index", storeWithoutManifest(t, d, private))
	expectUnverified(t, d, "file", "import", "index")
	expectUnverified(t, h.driver(t, "neighbor")) // it has the same daemon

	if failed := verifyOnNode(t, d); failed != nil {
		t.Errorf("cannot verify %q", failed)
	}
	if err := d.DropImage(t.Context(), id); err != nil {
		t.Fatal(err)
	}
	expectUnverified(t, d, "file!", "import!", "index!")

	stopFile()
	stopIndex()
	stopImport()
	expectUnverified(t, d)
}

// testRunningFromFileWithoutLayers tests a file that has taken its layers from the cache.
func testRunningFromFileWithoutLayers(t *testing.T, h *host) {
	d := pullDriver(t, h, PullConfig{})
	private, _ := privateRegistry(t)
	tryImage(t, d, private.name(), bankLogin)

	l := newLayout(t)
	_, file := storeUnverified(t, d, l.tar(l.add(private.img, true)))
	defer leaveContainer(t, d, "without", file)()
	l = newLayout(t)
	_, file = storeUnverified(t, d, l.tar(l.add(randomImage(t, t.Name(), 1000), false)))
	defer leaveContainer(t, d, "with", file)()

	verifyOnNode(t, d)
	expectUnverified(t, d, "without")
}

// storeWithoutManifest stores an import whose index lists the manifest of a private image as missing.
func storeWithoutManifest(t *testing.T, d *Driver, private *stubRegistry) (name string) {
	l := newLayout(t)
	absent := l.add(private.img, false)
	id, _ := storeUnverified(t, d, l.tar(absent))

	s, ctx, err := d.session(t.Context())
	row := valueOf(valueOf(s, err).ImageService().Get(ctx, importedName(id)))
	labels := valueOf(d.imageLabels(state.Image{Digest: id, Missing: []string{private.digest(t)}}))
	return valueOf(s.saveImage(ctx, c8dimages.Image{Name: row.Name, Target: row.Target, Labels: labels})).Name()
}

// testRunningFromValidArchive checks that an image that cannot be checked counts as neither valid nor invalid.
func testRunningFromValidArchive(t *testing.T, h *host) {
	d := pullDriver(t, h, PullConfig{})
	s, ctx, err := d.session(t.Context())
	blobs := filepath.Join(filepath.Dir(valueOf(s, err).root), "io.containerd.content.v1.content/blobs/sha256")

	for name, change := range map[string]func(image string, layer digest.Digest) error{
		"intact":  func(string, digest.Digest) error { return nil },
		"removed": func(image string, _ digest.Digest) error { return d.DropImage(ctx, image) },
		"partial": func(_ string, layer digest.Digest) error { return s.ContentStore().Delete(ctx, layer) },
		"damaged": func(_ string, layer digest.Digest) error {
			return os.Truncate(filepath.Join(blobs, layer.Hex()), 12)
		},
	} {
		l, img := newLayout(t), randomImage(t, t.Name()+name, 1000)
		id, _ := storeUnverified(t, d, l.tar(l.add(img, false)))
		defer leaveContainer(t, d, name, importedName(id))()
		if err := change(id, digest.Digest(manifestOf(t, img).Layers[0].Digest.String())); err != nil {
			t.Fatal(err)
		}
	}

	want := []string{"damaged", "partial", "removed"}
	if got := verifyOnNode(t, d); !slices.Equal(got, want) {
		t.Errorf("failed checks: got %q, want %q", got, want)
	}
	expectUnverified(t, d, want...)
}

// testChainIDPulledEarlier tests an image that version 0.5.0 has pulled and granted, whose layer names a private image.
func testChainIDPulledEarlier(t *testing.T, h *host) {
	d := pullDriver(t, h, PullConfig{})
	private, chain := twoPrivateLayers(t)
	tryImage(t, d, private.name(), bankLogin)

	config := &v1.ConfigFile{OS: "linux", Architecture: platforms.DefaultSpec().Architecture}
	img := valueOf(mutate.ConfigFile(empty.Image, config))
	img = valueOf(mutate.AppendLayers(img, static.NewLayer(chain, ocispec.MediaTypeImageLayer)))
	valid := randomImage(t, "valid", 1000)
	registry := newStubRegistry(t, valid, noFaults)
	tryImage(t, d, registry.name(), shopAllowed)
	defer leaveContainer(t, d, "before", registry.name())()
	registry.publish(t, img)

	s, ctx, err := d.session(t.Context())
	snapshotter := client.WithPullSnapshotter(valueOf(s, err).snapshotter)
	pulled := valueOf(s.Pull(ctx, registry.name(), client.WithPullUnpack, snapshotter))
	valueOf(d.publish(ctx, s, registry.name(), everyTenant, pulled.Target()))

	stop := leaveContainer(t, d, "chain", registry.name())
	verifyOnNode(t, d)
	expectUnverified(t, d, "before", "chain!")

	for _, name := range []string{registry.name(), registry.host + "/t/probe@" + registry.digest(t)} {
		spec := runtime.TaskSpec{Config: map[string]any{"image": name}, ImageUser: runtime.ImageUser{Tenant: "shop/8"}}
		_, err := d.EnsureImage(ctx, spec)
		if !errors.Is(err, errChainID) || !errors.Is(err, runtime.ErrNotRetryable) {
			t.Errorf("%s: got %v, want %v and %v", name, err, errChainID, runtime.ErrNotRetryable)
		}
	}
	tryImage(t, d, private.name(), bankLogin)

	registry.publish(t, valid)
	tryImage(t, d, registry.name(), shopAllowed)
	if err := verifyPulled(t, d, "before", registry.name(), shopAllowed); err != nil {
		t.Errorf("with the corrected tag: %v", err)
	}
	expectUnverified(t, d, "chain!")
	stop()
}
