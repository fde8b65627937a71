package containerd

import (
	"path/filepath"
	"testing"

	"github.com/containerd/containerd/v2/core/content"
	"github.com/containerd/containerd/v2/core/leases"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/random"
	"github.com/google/go-containerregistry/pkg/v1/types"
	"github.com/opencontainers/image-spec/identity"

	"github.com/drover-io/drover/internal/testing/image"
)

// An agent dies after it has unpacked an image, and before the image refers to its files. Its successor finds the
// image, and then the garbage collector runs, because the lease of the unpack has been released.
func testInterruptedUnpack(t *testing.T, h *host) {
	d := h.driver(t, "n-unpack")
	archive := filepath.Join(t.TempDir(), "image.tar")
	unique := valueOf(mutate.AppendLayers(h.built, valueOf(random.Layer(64, types.DockerLayer))))
	if err := image.WriteTar(unique, archive, "example.test/unpack:1"); err != nil {
		t.Fatal(err)
	}
	spec := h.task(t, d, "exit", "0")
	spec.Config["image"] = "file://" + archive
	name := valueOf(d.EnsureImage(t.Context(), spec))

	s, ctx, err := d.session(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	img := valueOf(s.GetImage(ctx, name))
	snapshot := identity.ChainID(valueOf(img.RootFS(ctx))).String()
	lease := valueOf(s.LeasesService().Create(ctx, leases.WithRandomID()))
	files := leases.Resource{ID: snapshot, Type: "snapshots/" + s.snapshotter}
	if err := s.LeasesService().AddResource(ctx, lease, files); err != nil {
		t.Fatal(err)
	}
	config := content.Info{Digest: valueOf(img.Config(ctx)).Digest}
	valueOf(s.ContentStore().Update(ctx, config, "labels."+labelSnapshotRef+s.snapshotter))

	found := valueOf(localImage(ctx, s, name))
	if err := s.LeasesService().Delete(ctx, lease, leases.SynchronousDelete); err != nil {
		t.Fatal(err)
	}
	if !valueOf(found.IsUnpacked(ctx, s.snapshotter)) {
		t.Error("the files of the image were collected after it had been found")
	}
}
