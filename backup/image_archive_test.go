package backup

import (
	"archive/tar"
	"bytes"
	"encoding/json"
	"io"
	"io/fs"
	"path"
	"slices"
	"testing"

	"github.com/opencontainers/go-digest"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"

	"github.com/drover-io/drover/state"
)

type blobs map[string][]byte

func (b blobs) add(mediaType string, value any) ocispec.Descriptor {
	text, _ := json.Marshal(value)
	b[digest.FromBytes(text).String()] = text
	return ocispec.Descriptor{MediaType: mediaType, Digest: digest.FromBytes(text), Size: int64(len(text))}
}

func (b blobs) open(digest string) (io.ReadCloser, error) {
	if b[digest] == nil {
		return nil, fs.ErrNotExist
	}
	return io.NopCloser(bytes.NewReader(b[digest])), nil
}

// testImage has two platforms that share a layer, and a third that was not imported.
func testImage() (*state.Image, blobs) {
	all := blobs{}
	missing := blobs{}.add(ocispec.MediaTypeImageManifest, "riscv64")
	index := ocispec.Index{Manifests: []ocispec.Descriptor{missing}}
	for _, platform := range []string{"amd64", "arm64"} {
		index.Manifests = append(index.Manifests, all.add(ocispec.MediaTypeImageManifest, ocispec.Manifest{
			Config: all.add(ocispec.MediaTypeImageConfig, platform),
			Layers: []ocispec.Descriptor{all.add(ocispec.MediaTypeImageLayer, "shared")},
		}))
	}

	root := all.add(ocispec.MediaTypeImageIndex, index)
	return &state.Image{Digest: root.Digest.String(), MediaType: root.MediaType, RootSize: root.Size,
		Missing: []string{missing.Digest.String()}}, all
}

func TestArchiveHasEachBlobOnce(t *testing.T) {
	img, all := testImage()
	var out bytes.Buffer
	if err := WriteImageArchive(&out, img, all.open); err != nil {
		t.Fatal(err)
	}

	var others []string
	r := tar.NewReader(&out)
	for file, err := r.Next(); err == nil; file, err = r.Next() {
		id := "sha256:" + path.Base(file.Name)
		if content, _ := io.ReadAll(r); !bytes.Equal(content, all[id]) {
			others = append(others, file.Name)
		}
		delete(all, id)
	}
	if len(all) > 0 || !slices.Equal(others, []string{"oci-layout", "index.json"}) {
		t.Errorf("the archive lacks %d blobs, and also has %v", len(all), others)
	}
}

func TestArchiveOfDamagedImageHasNoIndex(t *testing.T) {
	img, all := testImage()
	for id, content := range all {
		for _, damaged := range [][]byte{nil, content[:len(content)-1], bytes.ToUpper(content)} {
			all[id] = damaged
			var out bytes.Buffer
			err := WriteImageArchive(&out, img, all.open)
			if err == nil || bytes.Contains(out.Bytes(), []byte("index.json")) {
				t.Errorf("%q instead of %q: got an index, and the error %v", damaged, content, err)
			}
		}
		all[id] = content
	}
}

func FuzzWriteArchive(f *testing.F) {
	img, all := testImage()
	f.Add(all[img.Digest])
	f.Add([]byte(`{"manifests":[{"digest":"x","size":-1}]}`))
	f.Fuzz(func(_ *testing.T, root []byte) {
		img, all := testImage()
		img.Digest, img.RootSize = digest.FromBytes(root).String(), int64(len(root))
		all[img.Digest] = root
		_ = WriteImageArchive(io.Discard, img, all.open)
	})
}

func TestSnapshot(t *testing.T) {
	backups := []*state.Backup{
		{Images: []state.BackupImage{{Digest: "a", Bytes: 1, Snapshot: "old"}}},
		{Images: []state.BackupImage{{Digest: "a", Bytes: 1, Snapshot: "new"}}},
		{Images: []state.BackupImage{{Digest: "a", Bytes: 1, Error: "no node"}}},
	}
	for size, want := range map[int64]string{1: "new", 2: ""} {
		if got := ImageSnapshot(backups, &state.Image{Digest: "a", Size: size}); got != want {
			t.Errorf("size %d: got %q, want %q", size, got, want)
		}
	}
}
