package volumes

import (
	"archive/tar"
	"bytes"
	"errors"
	"io"
	"os"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/drover-io/drover/internal/testing/linkswap"
)

func TestArchivesFollowNoLinks(t *testing.T) {
	linkswap.Run(t, "", "a/b/file", func(dir string) error { return Export(t.Context(), dir, io.Discard) })

	var upload bytes.Buffer
	w := tar.NewWriter(&upload)
	if err := errors.Join(w.WriteHeader(&tar.Header{Name: "a/b/file", Mode: 0o666}), w.Close()); err != nil {
		t.Fatal(err)
	}
	linkswap.Run(t, "", "a/b/file", func(dir string) error {
		_, err := Import(t.Context(), dir, bytes.NewReader(upload.Bytes()), Limits{Bytes: 1 << 20})
		return err
	})
}

func TestSenderDoesNotOpenReplacedFile(t *testing.T) {
	listed, err := os.Stat(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}

	linkswap.Run(t, "", "file", func(dir string) error {
		root, err := os.OpenRoot(dir)
		if err != nil {
			return err
		}
		if f, err := (&sender{root: root}).open("file", listed); err == nil {
			t.Error("another file was opened", f.Close())
		}
		return root.Close()
	})
}

func TestExportRejectsVeryLongPaths(t *testing.T) {
	dir := t.TempDir()
	linkswap.Nest(t, dir, maxSentPathBytes/100+1)
	if err := Export(t.Context(), dir, io.Discard); !errors.Is(err, unix.ENAMETOOLONG) {
		t.Errorf("got %v, want ENAMETOOLONG", err)
	}
}
