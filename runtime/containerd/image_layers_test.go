package containerd

import (
	"slices"
	"testing"
	"time"

	"github.com/containerd/containerd/v2/core/content"
	"github.com/containerd/containerd/v2/pkg/labels"
	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/opencontainers/go-digest"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"

	"github.com/drover-io/drover/internal/testing/simtime"
	"github.com/drover-io/drover/jobspecs/taskconfig"
)

func testBaseFromPeer(t *testing.T, h *host) {
	first := randomImage(t, "base", 2*minSharedLayer)
	next, err := mutate.Config(first, v1.Config{User: "next"})
	if err != nil {
		t.Fatal(err)
	}
	layers := manifestOf(t, first).Layers
	base := layers[len(layers)-1].Digest.String()

	private, _ := privateRegistry(t)
	private.publish(t, first)
	holder, reader := embeddedHost(t).driver(t, "holder"), h.driver(t, "base-reader")
	reader.UseImages(&oneHolder{holder: holder})
	tryImage(t, holder, private.name(), bankLogin)

	before := len(private.requestsTo(base))
	private.publish(t, next)
	tryImage(t, reader, private.name()+"@"+private.digest(t), bankLogin)
	if n := len(private.requestsTo(base)) - before; n != 0 {
		t.Errorf("the common layer was requested %d more times", n)
	}

	public := newStubRegistry(t, next, noFaults) // it only names the layer
	delete(public.files, "/blobs/"+base)
	tryImage(t, reader, public.name()+"@"+public.digest(t), imageUse{tenant: "bank/7"}, shopRefused)

	s, ctx, err := holder.session(t.Context())
	if err == nil {
		_, err = s.ContentStore().Update(ctx, content.Info{Digest: digest.Digest(base)},
			"labels."+labels.LabelUncompressed)
	}
	if err != nil {
		t.Fatal(err)
	}
	if copies, err := holder.Copies(ctx); err != nil || len(copies[0].Layers) > 0 {
		t.Errorf("the node offers a blob that the image was not unpacked from: %+v, %v", copies, err)
	}
}

func TestWaitForLayerIsLimited(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		for want, turns := range map[time.Duration][]string{
			0: {"a", "b"}, 15 * time.Second: slices.Repeat([]string{"a"}, 100),
		} {
			f := &peerPull{cluster: &claimants{left: turns}, p: newPullState("", "", taskconfig.Options{}, 0)}
			start := time.Now()
			fetched := f.layerFromSite(t.Context(), ocispec.Descriptor{Size: 10 << 20})
			if got := time.Since(start).Truncate(5 * time.Second); fetched || got != want {
				t.Errorf("got %t after %s, want false after %s", fetched, got, want)
			}
		}
	})
}
