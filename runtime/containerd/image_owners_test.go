package containerd

import (
	"bytes"
	"testing"

	"github.com/drover-io/drover/runtime"
)

// testPrivateImport tests the ways in which a task can name an import that its node has cached for another namespace.
func testPrivateImport(t *testing.T, h *host) {
	const name = "drover.local/shop/app:1"
	d, l := pullDriver(t, h, PullConfig{}), newLayout(t)
	d.retry.attempts = 1
	archive := l.tar(l.add(smallImage(t, t.Name(), ""), false))
	img := valueOf(d.ImportImage(t.Context(), bytes.NewReader(archive), name))[0]
	img.Private, img.Namespaces = true, []string{"shop"}

	cluster := &fakeCluster{known: map[string]*runtime.ClusterImage{}}
	d.UseImages(cluster)
	use := func(user runtime.ImageUser, image string) error {
		user.Tenant, user.ChecksImports = user.Namespace, true
		_, err := d.EnsureImage(t.Context(), runtime.TaskSpec{Config: map[string]any{"image": image}, ImageUser: user})
		return err
	}

	for _, image := range []string{name, img.Digest, name + "@" + img.Digest, "drover.local/guests/x@" + img.Digest} {
		cluster.known[image] = &runtime.ClusterImage{Image: img}
		if err := use(runtime.ImageUser{Namespace: "shop"}, image); err != nil {
			t.Errorf("%s for its owner: %v", image, err)
		}
		if use(runtime.ImageUser{Namespace: "guests"}, image) == nil {
			t.Errorf("another namespace can use %s", image)
		}
	}

	s, ctx, err := d.session(t.Context())
	cached := valueOf(valueOf(s, err).GetImage(ctx, importedName(img.Digest)))
	if got := d.access(ctx, cached, runtime.ImageUser{Tenant: "guests", ChecksImports: true}); got != afterPull {
		t.Errorf("by its name in containerd: got the access %d", got)
	}

	cluster.unreachable = true
	if err := use(runtime.ImageUser{Namespace: "shop", Approved: img.Digest}, name+"@"+img.Digest); err != nil {
		t.Errorf("an approved digest needs a server: %v", err)
	}
}
