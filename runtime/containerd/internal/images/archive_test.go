package images

import (
	"archive/tar"
	"bytes"
	"errors"
	"strconv"
	"strings"
	"testing"

	"github.com/containerd/containerd/v2/plugins/content/local"
	"github.com/opencontainers/go-digest"

	"github.com/drover-io/drover/runtime"
)

func TestArchiveMetadataIsLimited(t *testing.T) {
	for want, write := range map[string]func(*tar.Writer){
		"bytes in total": func(w *tar.Writer) {
			for i := range 5 {
				_ = w.WriteHeader(&tar.Header{Typeflag: tar.TypeLink, Name: strconv.Itoa(i),
					Linkname: strings.Repeat("a", 1_000_000)})
			}
		},
		"list elements": func(w *tar.Writer) {
			text := "[" + strings.Repeat("{},", maxJSONElements) + "{}]"
			_ = w.WriteHeader(&tar.Header{Name: "manifest.json", Size: int64(len(text))})
			_, _ = w.Write([]byte(text))
		},
	} {
		var data bytes.Buffer
		write(tar.NewWriter(&data))
		_, err := ReadArchive(t.Context(), nil, &data)
		if !errors.Is(err, runtime.ErrBadImage) || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}

func TestStoredBlobIsVerifiedButNotWrittenAgain(t *testing.T) {
	store, err := local.NewStore(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	in := &ImportStore{Store: store, Prefix: "test-"}
	a := &archiveReader{cs: in, buffer: make([]byte, chunkBytes)}
	layer := strings.Repeat("a", chunkBytes+1)
	size, want := int64(len(layer)), digest.FromString(layer)
	name := "blobs/sha256/" + want.Encoded()

	for range 2 {
		if got, err := a.storeBlob(t.Context(), name, size, strings.NewReader(layer)); got != want || err != nil {
			t.Fatalf("got %s, %v, want %s", got, err, want)
		}
	}
	if in.bytes != size {
		t.Errorf("wrote %d bytes, want %d", in.bytes, size)
	}

	other := strings.NewReader(strings.ToUpper(layer))
	if _, err := a.storeBlob(t.Context(), name, size, other); !errors.Is(err, errDamaged) {
		t.Errorf("other content under the same digest: got %v, want %v", err, errDamaged)
	}
}

func TestFileSystemArchiveIsRefusedEarly(t *testing.T) {
	store, err := local.NewStore(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	var data bytes.Buffer
	w := tar.NewWriter(&data)
	for i := range 10 * maxOtherFiles {
		_ = w.WriteHeader(&tar.Header{Name: "usr/bin/" + strconv.Itoa(i), Size: 1})
		_, _ = w.Write([]byte("a"))
	}

	in := &ImportStore{Store: store, Prefix: "test-"}
	_, err = ReadArchive(t.Context(), in, &data)
	if !errors.Is(err, runtime.ErrBadImage) || !strings.Contains(err.Error(), "docker export") {
		t.Errorf("got %v, want advice against docker export", err)
	}
	if in.bytes != maxOtherFiles {
		t.Errorf("stored %d files, want %d", in.bytes, maxOtherFiles)
	}
}
