package containerd

import (
	"errors"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/containerd/containerd/v2/client"
	"github.com/containerd/containerd/v2/core/leases"
	"github.com/containerd/platforms"
	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/empty"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"golang.org/x/sync/errgroup"

	"github.com/drover-io/drover/api/imageshare"
	"github.com/drover-io/drover/runtime"
)

// grantUnverified replaces the grants of an image with one that version 0.5.0 has made.
func grantUnverified(t *testing.T, d *Driver, name, tenant, digest string) {
	d.forgetGrants(name)
	if err := d.addGrants(name, imageGrants{tenant: digest}); err != nil {
		t.Fatal(err)
	}
}

// verifyPulled verifies the pulled image of an allocation in the two steps that a node takes.
func verifyPulled(t *testing.T, d *Driver, alloc, image string, use imageUse) error {
	spec := runtime.TaskSpec{
		ID: runtime.TaskID{AllocID: alloc, Task: "main"}, ImageUser: runtime.ImageUser{Tenant: use.tenant},
		Config: map[string]any{"image": valueOf(d.VerifyImage(t.Context(), image))},
	}
	if use.password != "" {
		spec.Config["auth"] = map[string]any{"username": "herder", "password": use.password}
	}

	_, err := d.EnsureImage(imageshare.WithVerification(t.Context()), spec)
	return err
}

// offeredTo returns the tenants for which other nodes may fetch an image.
func offeredTo(t *testing.T, d *Driver, name string) []string {
	copies := valueOf(d.Copies(t.Context()))
	return copies[slices.IndexFunc(copies, func(c imageshare.LocalCopy) bool { return c.Name == name })].Tenants
}

// testCopyPulledEarlier tests a public image with private layers that its registry has never delivered.
func testCopyPulledEarlier(t *testing.T, h *host) {
	d := pullDriver(t, h, PullConfig{})
	private, _ := privateRegistry(t)
	tryImage(t, d, private.name(), bankLogin)
	layers := func(r *http.Request) bool { return isLayer(r, private.img) }
	_, copied := twoRepositories(t, private.img, layers)
	_, another := twoRepositories(t, private.img, layers)
	pinned := imageshare.Name(copied + "@" + private.digest(t))

	s, ctx, err := d.session(t.Context())
	root := valueOf(valueOf(s, err).GetImage(ctx, private.name())).Target()
	valueOf(d.publish(ctx, s, copied, everyTenant, root))
	grantUnverified(t, d, copied, everyTenant, private.digest(t))
	defer leaveContainer(t, d, "copy", copied)()

	if err := verifyPulled(t, d, "copy", copied, shopAllowed); err == nil {
		t.Error("the copy was verified")
	}
	expectUnverified(t, d, "copy")
	tryImage(t, d, another, shopRefused)
	tryImage(t, d, pinned, shopRefused)
	if got := offeredTo(t, d, copied); got != nil {
		t.Errorf("the copy is offered to %q", got)
	}

	// The fallback for a tag must not turn an earlier grant into a verified one.
	valueOf(d.publish(ctx, s, pinned, everyTenant, root))
	grantUnverified(t, d, pinned, everyTenant, private.digest(t))
	d.UseImages(&oneHolder{holder: d, pinned: pinned})
	tryImage(t, d, another, shopAllowed)
	if got := d.grants(another).verifiedTenants(private.digest(t)); got != nil {
		t.Errorf("the substitute is verified for %q", got)
	}
}

// withFalseDiffID returns an image that has its own layer, but whose config names the layer of another image.
func withFalseDiffID(t *testing.T, other v1.Image) v1.Image {
	config := &v1.ConfigFile{OS: "linux", Architecture: platforms.DefaultSpec().Architecture}
	own := valueOf(randomImage(t, t.Name(), 1000).Layers())[0]
	forged := layerWithDiffID{own, valueOf(other.ConfigFile()).RootFS.DiffIDs[0]}
	return valueOf(mutate.AppendLayers(valueOf(mutate.ConfigFile(empty.Image, config)), forged))
}

// pullUnverified pulls the public image of a registry as version 0.5.0 did.
func pullUnverified(t *testing.T, d *Driver, registry *stubRegistry) {
	s, ctx, err := d.session(t.Context())
	snapshotter := client.WithPullSnapshotter(valueOf(s, err).snapshotter)
	valueOf(s.Pull(ctx, registry.name(), client.WithPullUnpack, snapshotter))
	grantUnverified(t, d, registry.name(), everyTenant, registry.digest(t))
}

// testFalseDiffIDPulledEarlier tests an image whose registry has its own layer, but whose config names a private one.
func testFalseDiffIDPulledEarlier(t *testing.T, h *host) {
	d := pullDriver(t, h, PullConfig{})
	private, _ := privateRegistry(t)
	tryImage(t, d, private.name(), bankLogin)

	registry := newStubRegistry(t, withFalseDiffID(t, private.img), noFaults)
	pullUnverified(t, d, registry)
	defer leaveContainer(t, d, "false", registry.name())()

	if err := verifyPulled(t, d, "false", registry.name(), shopAllowed); err != nil {
		t.Error(err)
	}
	expectUnverified(t, d, "false!")
	tryImage(t, d, registry.name(), shopRefused)
	tryImage(t, d, private.name(), bankLogin)
}

// testTagMovesDuringVerification checks that the result for one digest does not affect the next digest of its tag.
func testTagMovesDuringVerification(t *testing.T, h *host) {
	d := pullDriver(t, h, PullConfig{})
	private, _ := privateRegistry(t)
	tryImage(t, d, private.name(), bankLogin)

	t.Run("valid", func(t *testing.T) { verifyWhileTagMoves(t, d, randomImage(t, "older", 1000)) })
	t.Run("invalid", func(t *testing.T) { verifyWhileTagMoves(t, d, withFalseDiffID(t, private.img), "moving!") })
}

// collectContinuously makes containerd collect garbage until stop is called, as other pulls do on a busy node.
func collectContinuously(t *testing.T, d *Driver) (stop func()) {
	s, ctx, err := d.session(t.Context())
	manager := valueOf(s, err).LeasesService()

	var stopped atomic.Bool
	var collector errgroup.Group
	collector.Go(func() (err error) {
		for err == nil && !stopped.Load() {
			var lease leases.Lease
			if lease, err = manager.Create(ctx, leases.WithRandomID()); err == nil {
				err = manager.Delete(ctx, lease, leases.SynchronousDelete)
			}
		}
		return err
	})

	return func() {
		stopped.Store(true)
		if err := collector.Wait(); err != nil {
			t.Error(err)
		}
	}
}

// verifyWhileTagMoves verifies an image while the node pulls a newer one by the same tag.
func verifyWhileTagMoves(t *testing.T, d *Driver, older v1.Image, wantUnverified ...string) {
	var registry *stubRegistry
	var moveTag atomic.Bool
	registry = newStubRegistry(t, older, func(next http.Handler) http.Handler {
		return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if strings.Contains(r.URL.Path, "/manifests/sha256:") && moveTag.Swap(false) {
				registry.publish(t, randomImage(t, "newer", 1000))
				_, err := d.EnsureImage(t.Context(), runtime.TaskSpec{
					Config:    map[string]any{"image": registry.name(), "force_pull": true},
					ImageUser: runtime.ImageUser{Tenant: shopAllowed.tenant},
				})
				if err != nil {
					t.Error(err)
				}
			}
			next.ServeHTTP(w, r)
		})
	})
	pullUnverified(t, d, registry)
	defer leaveContainer(t, d, "moving", registry.name())()

	defer collectContinuously(t, d)()
	moveTag.Store(true)
	if err := verifyPulled(t, d, "moving", registry.name(), shopAllowed); err != nil || moveTag.Load() {
		t.Fatalf("got the error %v, and the tag has moved: %t", err, !moveTag.Load())
	}
	expectUnverified(t, d, wantUnverified...)

	s, ctx, err := d.session(t.Context())
	if valueOf(localImage(ctx, valueOf(s, err), registry.name())) == nil {
		t.Error("the newer image is no longer usable")
	}
	if got := d.grants(registry.name()).verifiedTenants(registry.digest(t)); !slices.Equal(got, []string{everyTenant}) {
		t.Errorf("the newer image is verified for %q, want every tenant", got)
	}
}

// testTagMovesAfterVerification checks that a verified grant holds only for its digest.
func testTagMovesAfterVerification(t *testing.T, h *host) {
	d := pullDriver(t, h, PullConfig{})
	private, _ := privateRegistry(t)
	latest, first := private.host+"/t/probe:latest", imageshare.Name(private.name()+"@"+private.digest(t))
	tryImage(t, d, latest, bankLogin)

	private.publish(t, randomImage(t, "newer", 1000))
	lab := imageUse{tenant: "lab/5", password: "secret", works: true}
	tryImage(t, d, latest, lab)
	if got := offeredTo(t, d, latest); !slices.Equal(got, []string{lab.tenant}) {
		t.Errorf("offered to %q, want only %s", got, lab.tenant)
	}

	defer leaveContainer(t, d, "moved", latest)()
	spec := runtime.TaskSpec{ID: runtime.TaskID{AllocID: "moved", Task: "main"}, Config: map[string]any{"image": first}}
	_, err := d.EnsureImage(imageshare.WithVerification(t.Context()), spec)
	if !errors.Is(err, imageshare.ErrReplaced) {
		t.Errorf("verified with the former digest: got %v, want %v", err, imageshare.ErrReplaced)
	}
}

// testEarlierGrantIsVerified tests a valid private image that version 0.5.0 has pulled by a tag.
func testEarlierGrantIsVerified(t *testing.T, h *host) {
	d := pullDriver(t, h, PullConfig{})
	private, down := privateRegistry(t)
	name := private.name()
	tryImage(t, d, name, bankLogin)
	grantUnverified(t, d, name, bankLogin.tenant, private.digest(t))
	defer leaveContainer(t, d, "first", name)()
	defer leaveContainer(t, d, "second", name)()

	down.Store(true)
	tryImage(t, d, name, bankLogin, shopRefused)
	if err := verifyPulled(t, d, "first", name, bankLogin); err == nil {
		t.Error("verified while the registry is down")
	}

	down.Store(false)
	private.publish(t, randomImage(t, "newer", 1000)) // the registry keeps the digest
	expired := imageUse{tenant: bankLogin.tenant, password: "expired"}
	if err := verifyPulled(t, d, "first", name, expired); !errors.Is(err, runtime.ErrNotRetryable) {
		t.Errorf("with a wrong password: got %v, want %v", err, runtime.ErrNotRetryable)
	}
	if err := verifyPulled(t, d, "first", name, bankLogin); err != nil {
		t.Fatal(err)
	}
	expectUnverified(t, d, "second")
	if got := offeredTo(t, d, name); !slices.Equal(got, []string{bankLogin.tenant}) {
		t.Errorf("offered to %q, want only %s", got, bankLogin.tenant)
	}

	down.Store(true)
	if err := verifyPulled(t, d, "second", name, bankLogin); err != nil {
		t.Errorf("the second task needs the registry again: %v", err)
	}
	expectUnverified(t, d)
	tryImage(t, d, name, bankLogin, shopRefused)
}

// testImportDoesNotVouch tests an import that has taken private layers from the cache, and so matches its config.
func testImportDoesNotVouch(t *testing.T, h *host) {
	d := pullDriver(t, h, PullConfig{})
	private, _ := privateRegistry(t)
	tryImage(t, d, private.name(), bankLogin)
	_, withoutLayers := twoRepositories(t, private.img, func(r *http.Request) bool { return isLayer(r, private.img) })

	l := newLayout(t)
	imported, _ := importUnverified(t, d, l.tar(l.add(private.img, true)))
	tryImage(t, d, imported, shopAllowed)
	tryImage(t, d, withoutLayers, shopRefused)
}

// testStartWithEarlierGrant checks that only a container that needs an unverified grant is left to verify.
func testStartWithEarlierGrant(t *testing.T, h *host) {
	d, registry := pullDriver(t, h, PullConfig{}), newStubRegistry(t, h.built, noFaults)
	start := func(image string) (alloc string) {
		spec := h.task(t, d, "exit", "0")
		spec.Config["image"], spec.ImageUser.Tenant = image, shopAllowed.tenant
		valueOf(d.Start(t.Context(), spec))
		return spec.ID.AllocID
	}

	start(h.image)
	start(registry.name())
	expectUnverified(t, d)

	grantUnverified(t, d, registry.name(), everyTenant, registry.digest(t))
	expectUnverified(t, d, start(registry.name()))
}
