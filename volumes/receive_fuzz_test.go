package volumes

import (
	"archive/tar"
	"bytes"
	"io/fs"
	"os"
	"path/filepath"
	"testing"

	"github.com/klauspost/compress/zstd"
)

func archiveOf(f *testing.F, entries ...tar.Header) []byte {
	var out bytes.Buffer
	w := tar.NewWriter(&out)
	for _, h := range append([]tar.Header{{Name: ".", Typeflag: tar.TypeDir, Mode: 0o700}}, entries...) {
		if err := w.WriteHeader(&h); err != nil {
			f.Fatal(err)
		}
	}
	if err := w.Close(); err != nil {
		f.Fatal(err)
	}
	return out.Bytes()
}

// safeToUnpack reports whether an archive has neither devices nor large sparse files.
func safeToUnpack(archive []byte) bool {
	for r := tar.NewReader(bytes.NewReader(archive)); ; {
		h, err := r.Next()
		if err != nil {
			return true
		}
		if h.Typeflag == tar.TypeChar || h.Typeflag == tar.TypeBlock || h.Size > 1<<20 {
			return false
		}
	}
}

// FuzzUnpack checks that unpacking any archive terminates and changes nothing outside its directory.
func FuzzUnpack(f *testing.F) {
	up := tar.Header{Name: "up", Typeflag: tar.TypeSymlink, Linkname: ".."}
	f.Add(archiveOf(f, tar.Header{Name: "a", Typeflag: tar.TypeDir, Mode: 0o700}, tar.Header{Name: "a/b", Mode: 0o600}))
	f.Add(archiveOf(f, up, tar.Header{Name: "up/new"}))
	f.Add(archiveOf(f, up, tar.Header{Name: "up/pipe", Typeflag: tar.TypeFifo}))
	f.Add(archiveOf(f, tar.Header{Name: "link", Typeflag: tar.TypeLink, Linkname: "../canary", Mode: 0o777}))
	f.Add(archiveOf(f, tar.Header{Name: "p", Typeflag: tar.TypeFifo, Mode: 0o600},
		tar.Header{Name: "p/q", Typeflag: tar.TypeFifo}))
	z, err := zstd.NewWriter(nil, zstd.WithEncoderConcurrency(1))
	if err != nil {
		f.Fatal(err)
	}
	f.Fuzz(func(t *testing.T, archive []byte) {
		if !safeToUnpack(archive) {
			return
		}
		outer := t.TempDir()
		dir := filepath.Join(outer, "volume")
		canary := filepath.Join(outer, "canary")
		if os.Mkdir(dir, 0o700) != nil || os.WriteFile(canary, nil, 0o600) != nil {
			t.Fatal("cannot prepare the directory")
		}
		_ = Unpack(dir, bytes.NewReader(z.EncodeAll(archive, nil)), func(int64, int64) {})
		_, _ = Import(t.Context(), dir, bytes.NewReader(archive), Limits{Bytes: 16 << 20})
		_ = filepath.WalkDir(dir, func(path string, d fs.DirEntry, _ error) error { // so that it can be removed
			if d != nil && d.IsDir() {
				_ = os.Chmod(path, 0o700)
			}
			return nil
		})
		entries, _ := os.ReadDir(outer)
		if info, err := os.Stat(canary); err != nil || info.Size() != 0 || info.Mode() != 0o600 || len(entries) != 2 {
			t.Fatalf("outside the volume: %v, %v, %v", entries, info, err)
		}
	})
}
