package containerd

import (
	"archive/tar"
	"bytes"
	"errors"
	"strings"
	"testing"

	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/opencontainers/go-digest"

	"github.com/drover-io/drover/api/imageimport"
	"github.com/drover-io/drover/runtime"
	"github.com/drover-io/drover/runtime/containerd/internal/images"
	"github.com/drover-io/drover/state"
)

// omitting adds entries to the start of an archive that stand for blobs.
func omitting(t *testing.T, archive []byte, blobs ...string) *bytes.Buffer {
	var b bytes.Buffer
	w := tar.NewWriter(&b)
	for _, id := range blobs {
		err := w.WriteHeader(&tar.Header{Name: "blobs/" + strings.Replace(id, ":", "/", 1),
			PAXRecords: map[string]string{imageimport.OmittedRecord: id}})
		if err != nil {
			t.Fatal(err)
		}
	}
	b.Write(archive)
	return &b
}

func rulesOf(owner string, limit int64) *imageimport.Rules {
	upload := &imageimport.Usage{Share: imageimport.Share{Owner: owner, Limit: limit}}
	final := *upload
	return &imageimport.Rules{Owner: owner, Source: upload.Source(""), Reserve: upload.AddBlob,
		Admit: func(img *state.Image, blobs imageimport.Blobs) error { return final.AddImage(img.Digest, blobs) }}
}

func TestOmittedLayerMustBePublic(t *testing.T) {
	layer, store := digest.FromString(aLayer), newMemStore()
	rest := tarOf(t, entry{name: "c.json", data: savedConfig()}, entry{name: "manifest.json",
		data: `[{"Config":"c.json","Layers":["blobs/sha256/` + layer.Hex() + `"]}]`})
	try := func(public bool) error {
		in := &images.ImportStore{Store: store, Public: func(digest.Digest) bool { return public }}
		_, _, err := images.ReadImages(t.Context(), in, omitting(t, rest, layer.String()), "a:1")
		return err
	}

	unknown, vanished := try(false), try(true)
	store.blobs[layer] = []byte(aLayer)
	for name, err := range map[string]error{"private": try(false), "vanished": vanished} {
		if !errors.Is(err, imageimport.ErrLayerMissing) || err.Error() != unknown.Error() {
			t.Errorf("%s: got %v, want %v", name, err, unknown)
		}
	}
}

func TestSharedImportHasItsOwnDigest(t *testing.T) {
	data := dockerSave(t, map[string]v1.Image{"nginx:1": smallImage(t, "a", "")})
	digests := map[string]bool{}
	for _, rules := range []*imageimport.Rules{nil, rulesOf("shop", 1<<20), rulesOf("shop", 1<<20),
		rulesOf("bank", 1<<20)} {
		in := &images.ImportStore{Store: newMemStore(), Rules: rules}
		_, got, err := images.ReadImages(t.Context(), in, bytes.NewReader(data), "drover.local/a/b:1")
		if err != nil || len(got[0].Names) != 1 || got[0].Names[0] != "drover.local/a/b:1" {
			t.Fatalf("got %+v, %v", got, err)
		}
		digests[got[0].Digest] = true
	}
	if len(digests) != 3 {
		t.Errorf("got %d digests, want one for each owner", len(digests))
	}

	store := newMemStore()
	in := &images.ImportStore{Store: store, Rules: rulesOf("shop", 10)}
	_, _, err := images.ReadImages(t.Context(), in, bytes.NewReader(data), "drover.local/a/b:1")
	if _, full := errors.AsType[*imageimport.LimitError](err); !full || len(store.blobs) > 0 {
		t.Errorf("got %v and %d blobs, want the limit's error and none", err, len(store.blobs))
	}
}

// testOmittedLayers tests uploads that omit the layers of an imported image, and those of an unpacked private one.
func testOmittedLayers(t *testing.T, h *host) {
	d, ctx := pullDriver(t, h, PullConfig{}), t.Context()
	private, _ := twoPrivateLayers(t)
	tryImage(t, d, private.name(), bankLogin)
	own, l := smallImage(t, t.Name(), ""), newLayout(t)
	base := valueOf(d.ImportImage(ctx, bytes.NewReader(l.tar(l.add(own, false))), "a:1"))[0]

	changed := valueOf(mutate.Config(own, v1.Config{Cmd: []string{"changed"}}))
	l = newLayout(t)
	archive, layer := l.tar(l.add(changed, true)), manifestOf(t, own).Layers[0].Digest.String()
	_, err := d.ImportShared(ctx, omitting(t, archive, layer), "drover.local/bank/a:2", rulesOf("bank", 1<<20))
	if !errors.Is(err, imageimport.ErrLayerMissing) {
		t.Errorf("omit the layer of another namespace: got %v, want %v", err, imageimport.ErrLayerMissing)
	}

	ctx = runtime.WithImportBases(ctx, map[string]bool{base.Digest: true})
	img := valueOf(d.ImportShared(ctx, omitting(t, archive, layer), "drover.local/shop/a:2", rulesOf("shop", 1<<20)))[0]
	tryImage(t, d, "drover.local/shop/a:2@"+img.Digest, shopAllowed)

	manifest := manifestOf(t, private.img)
	secrets := []string{private.digest(t), manifest.Config.Digest.String()}
	for i, id := range valueOf(private.img.ConfigFile()).RootFS.DiffIDs {
		secrets = append(secrets, id.String(), manifest.Layers[i].Digest.String())
	}

	l = newLayout(t)
	bare := l.tar(l.add(private.img, true))
	for _, id := range secrets {
		for _, blobs := range valueOf(d.ImportedBlobs(ctx)) {
			if _, offered := blobs[id]; offered {
				t.Errorf("an upload may omit %s", id)
			}
		}
		_, err := d.ImportShared(ctx, omitting(t, bare, id), "drover.local/shop/a:3", rulesOf("shop", 1<<20))
		if !errors.Is(err, imageimport.ErrLayerMissing) {
			t.Errorf("omit %s: got %v, want %v", id, err, imageimport.ErrLayerMissing)
		}
	}
}
