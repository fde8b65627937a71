package containerd

import (
	"context"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/containerd/containerd/v2/client"
	"github.com/opencontainers/go-digest"
	"github.com/opencontainers/image-spec/identity"

	"github.com/drover-io/drover/api/imageshare"
	"github.com/drover-io/drover/internal/testing/simtime"
	"github.com/drover-io/drover/internal/testing/waitfor"
	"github.com/drover-io/drover/jobspecs/taskconfig"
	"github.com/drover-io/drover/runtime"
)

// oneHolder is a cluster whose other nodes are a dead one and the holder.
type oneHolder struct {
	fakeCluster
	holder *Driver
	pinned string // for every tag
}

func (*oneHolder) CopiesChanged() {}

func (o *oneHolder) PinTag(context.Context, imageshare.ImageUse, imageshare.TagQuery) (string, error) {
	return o.pinned, nil
}

func (o *oneHolder) Locate(ctx context.Context, use imageshare.ImageUse,
	_ imageshare.ClaimAction) (*imageshare.ImageSources, error) {
	out := &imageshare.ImageSources{}
	copies, err := o.holder.Copies(ctx)
	for _, c := range copies {
		hasLayer := slices.Contains(c.Layers, use.Layer.ID) && !use.Layer.Public
		if (hasLayer || c.ID == imageshare.ID(use.Name)) && slices.Contains(c.Tenants, use.Tenant) {
			out.Holders = []imageshare.CopyHolder{{NodeID: "dead", Copy: c.ImageCopy}, {Copy: c.ImageCopy}}
		}
	}
	return out, err
}

func (o *oneHolder) ReadBlob(ctx context.Context, from runtime.ImageHolder, alias string,
	offset int64) (io.ReadCloser, error) {
	copies, err := o.holder.Copies(ctx)
	if err != nil || from.NodeID == "dead" {
		return nil, errors.New("connection refused")
	}

	blobs := copies[0].Blobs
	i := slices.IndexFunc(blobs, func(id string) bool { return imageshare.BlobAlias("", id) == alias })
	b, err := o.holder.OpenCopyBlob(ctx, blobs[i])
	if err != nil {
		return nil, err
	}
	return io.NopCloser(io.NewSectionReader(b, offset, b.Size()-offset)), nil
}

func TestPulledImages(t *testing.T) {
	h := embeddedHost(t)
	t.Run("from another node", func(t *testing.T) { testPulledFromPeer(t, h) })
	t.Run("unpinned tag", func(t *testing.T) { testUnpinnedTag(t, h) })
	t.Run("common base", func(t *testing.T) { testBaseFromPeer(t, h) })
	t.Run("failed check", func(t *testing.T) { testFailedCheck(t, h) })
	t.Run("damaged", func(t *testing.T) { testDamagedImage(t, h) })
	t.Run("failed task", func(t *testing.T) { testCheckAfterFailure(t, h) })
	t.Run("refused blob", func(t *testing.T) { testRefusedBlob(t, h) })
}

func testPulledFromPeer(t *testing.T, h *host) {
	s, down := privateRegistry(t)
	holder, reader := embeddedHost(t).driver(t, "holder"), h.driver(t, "reader")
	reader.UseImages(&oneHolder{holder: holder})
	image := s.name() + "@" + s.digest(t)
	tryImage(t, holder, image, imageUse{tenant: "bank/7", password: "secret", works: true})

	down.Store(true)
	tryImage(t, reader, image, imageUse{tenant: "shop/8"}, imageUse{tenant: "bank/7", works: true},
		imageUse{tenant: "shop/8"}, imageUse{tenant: "default"})

	copies, err := reader.Copies(t.Context())
	if err != nil || len(copies) != 1 || !slices.Equal(copies[0].Tenants, []string{"bank/7"}) {
		t.Fatalf("the reader's copies: %+v, %v", copies, err)
	}

	if _, err := ensure(t, reader, map[string]any{"image": image, "force_pull": true}); err != nil {
		t.Errorf("force_pull of a pinned image: %v", err)
	}

	sess, ctx, err := reader.session(t.Context())
	if err == nil {
		err = sess.removeBlob(ctx, digest.Digest(copies[0].Blobs[2])) // the first layer
	}
	complete := func() bool {
		copies, err := reader.Copies(t.Context())
		return err == nil && !copies[0].Partial && reader.pulls.find(copies[0].Name) == nil
	}
	if err != nil || complete() {
		t.Fatalf("the copy is complete without a layer: %v", err)
	}
	tryImage(t, reader, image, imageUse{tenant: "bank/7", works: true})
	waitfor.Until(t, "the layer is fetched again", complete)

	reader.forgetGrants(imageshare.Name(image)) // it must not look like an operator's image
	tryImage(t, reader, image, imageUse{tenant: "shop/8"})
}

func testUnpinnedTag(t *testing.T, h *host) {
	s, down := privateRegistry(t)
	holder, reader := embeddedHost(t).driver(t, "holder"), h.driver(t, "tag-reader")
	latest, pinned := s.host+"/t/probe:latest", imageshare.Name(s.name()+"@"+s.digest(t))
	reader.UseImages(&oneHolder{holder: holder, pinned: pinned})
	tryImage(t, holder, latest, bankLogin)

	down.Store(true)
	tryImage(t, reader, latest, shopRefused, bankLogin, shopRefused)
	tryImage(t, holder, pinned, shopRefused, bankLogin)
	reader.UseImages(&oneHolder{holder: holder})
	tryImage(t, reader, latest, imageUse{tenant: "shop/8", inherited: true})

	down.Store(false)
	s.publish(t, randomImage(t, "newer", 1000))
	reader.UseImages(&oneHolder{holder: holder, pinned: pinned})
	tryImage(t, reader, latest, imageUse{tenant: "bank/7", password: "expired", works: true}, bankLogin)
	if got := reader.grants(latest)["bank/7"]; got != s.digest(t) || strings.HasSuffix(pinned, got) {
		t.Errorf("the node uses %s although the registry has a newer build", got)
	}
}

func testFailedCheck(t *testing.T, h *host) {
	registry := newStubRegistry(t, randomImage(t, "", 1000), noFaults)
	d := pullDriver(t, h, PullConfig{})
	d.UseImages(&oneHolder{holder: d})
	s, ctx, err := d.session(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	img, err := d.image(ctx, s, taskconfig.Options{Image: registry.name()}, true)
	if err != nil {
		t.Fatal(err)
	}

	config := manifestOf(t, registry.img).Config.Digest
	file := filepath.Join(filepath.Dir(s.root), "io.containerd.content.v1.content/blobs/sha256", config.Hex)
	d.checks.invalidate(img)
	if err := errors.Join(os.Truncate(file, 0), d.VerifyBlobs(ctx, []string{config.String()})); err != nil {
		t.Fatal(err)
	}
	if err := d.checkImage(ctx, s, client.NewImage(s.Client, img.Metadata())); err != nil {
		t.Fatal(err)
	}
	if d.RecheckImages(ctx) == nil {
		t.Error("the failed check is not reported")
	}
	if d.FetchCopy(ctx, imageshare.ImageUse{Name: pinnedName(img.Metadata())}) == nil {
		t.Error("the partial copy without a source is not reported")
	}

	tryImage(t, d, registry.name(), shopAllowed)
	if err := d.RecheckImages(ctx); err != nil {
		t.Errorf("after another pull: %v", err)
	}
}

func testDamagedImage(t *testing.T, h *host) {
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	registry := newStubRegistry(t, randomImage(t, "", 10_000), noFaults)
	d := pullDriver(t, h, PullConfig{})
	s, ctx, err := d.session(t.Context())
	must(err)

	use := func() (file, snapshot string) {
		d.checks.recent.Clear()
		img, err := d.image(ctx, s, taskconfig.Options{Image: registry.name()}, true)
		must(err)
		layers, err := img.RootFS(ctx)
		must(err)
		chain := identity.ChainIDs(layers)
		dirs, err := s.snapshotDirs(ctx, chain)
		must(err)
		return dirs[len(dirs)-1] + "/etc/noise", chain[len(chain)-1].String()
	}
	file, snapshot := use()
	want := read(t, file)
	if info, err := s.SnapshotService(s.snapshotter).Stat(ctx, snapshot); info.Labels[labelVerified] != "" {
		t.Errorf("an intact layer was unpacked twice: %v", err)
	}

	blobs := filepath.Join(filepath.Dir(s.root), "io.containerd.content.v1.content/blobs/sha256") + "/"
	manifest := manifestOf(t, registry.img)
	layer, config := blobs+manifest.Layers[len(manifest.Layers)-1].Digest.Hex, blobs+manifest.Config.Digest.Hex
	for _, damaged := range [][]string{nil, {layer}, {config}, {layer, config, blobs + registry.digest(t)[7:]}} {
		for _, path := range append(damaged, file) {
			must(os.Truncate(path, 0))
		}

		before := len(registry.requestsTo(""))
		file, _ = use()
		pulled := len(registry.requestsTo("")) > before
		if got := read(t, file); got != want || pulled != (damaged != nil) {
			t.Errorf("with the damaged blobs %v, the file has %d bytes, and pulled = %t", damaged, len(got), pulled)
		}
	}
}

func testRefusedBlob(t *testing.T, h *host) {
	for _, status := range []int{http.StatusForbidden, http.StatusNotFound} {
		img := randomImage(t, http.StatusText(status), 1000)
		refuse := failWith(&countdown{left: 2}, status, func(r *http.Request) bool { return isLayer(r, img) })
		s := newStubRegistry(t, img, refuse)
		if _, err := ensure(t, pullDriver(t, h, PullConfig{}), map[string]any{"image": s.name()}); err != nil {
			t.Errorf("status %d: %v", status, err)
		}
	}
}

func TestOnlyTheRegistryDeniesAnImage(t *testing.T) {
	serve := func(status int) string {
		s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			w.WriteHeader(status)
		}))
		t.Cleanup(s.Close)
		return s.Listener.Addr().String()
	}

	mirrors := []string{serve(http.StatusNotFound), serve(http.StatusForbidden)}
	for status, permanent := range map[int]bool{http.StatusNotImplemented: false, http.StatusNotFound: true} {
		host := serve(status)
		d := &Driver{cfg: Config{Pulls: PullConfig{Registries: map[string]Registry{host: {Mirrors: mirrors}}}}}
		p := newPullState(host+"/app:1", host, taskconfig.Options{}, time.Minute)

		_, _, err := d.resolver(t.Context(), p).Resolve(t.Context(), p.ref)
		if err == nil || (p.permanentCause(err) != "") != permanent {
			t.Errorf("status %d: got %v, want permanent = %t", status, err, permanent)
		}
	}
}

func testCheckAfterFailure(t *testing.T, h *host) {
	d := pullDriver(t, h, PullConfig{})
	spec := h.task(t, d, "exit", "3")
	s, ctx, err := d.session(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	o, _ := d.options(spec) // the next call fails without them
	img, err := d.image(ctx, s, o, true)
	if err != nil {
		t.Fatal(err)
	}
	d.checks.recent.Store(img.Target().Digest.String(), time.Time{}) // never expires

	run(t, d, spec)
	for id := range d.checks.recent.Range {
		t.Errorf("the check of %s is still valid", id)
	}
}

// claimants is a cluster that names each of them in turn as the node that is fetching an image.
type claimants struct {
	imageshare.Cluster
	left []string
}

func (c *claimants) Locate(context.Context, imageshare.ImageUse, imageshare.ClaimAction) (*imageshare.ImageSources,
	error) {
	next := c.left[0]
	c.left = c.left[1:]
	return &imageshare.ImageSources{Claimant: next}, nil
}

func TestPullWaitsForTwoClaimantsAtMost(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		for _, turns := range [][]string{{""}, {"a", "a", "a", ""}, {"a", "b", "b", "c"}} {
			cluster := &claimants{left: append(turns, "")}
			(&peerPull{cluster: cluster, p: &pullState{}}).fromSite(t.Context())
			if len(cluster.left) != 1 {
				t.Errorf("%q: the node stopped waiting before %q", turns, cluster.left)
			}
		}
	})
}
