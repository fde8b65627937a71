package artifacts_test

import (
	"archive/tar"
	"archive/zip"
	"bytes"
	"errors"
	"io/fs"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"testing"

	"github.com/drover-io/drover/runtime"
)

func TestDamagedDownloadsLeaveNothing(t *testing.T) {
	plain := tarball(t, entry{name: "a", text: "1", kind: tar.TypeReg}, entry{name: "b", text: "2", kind: tar.TypeReg})
	badChecksum := gzipped(t, plain)
	badChecksum[len(badChecksum)-6] ^= 1
	files := map[string][]byte{
		"boundary.tar":    plain[:1024],
		"boundary.tar.gz": gzipped(t, plain[:1024]),
		"checksum.tar.gz": badChecksum,
		"checksum.gz":     badChecksum,
		"empty.zst":       {},
		"checksum.zip":    bytes.Replace(zipped(t, "a"), []byte("#!a"), []byte("#!b"), 1),
		"cut.zip":         zipped(t, "a", "b")[:100],
	}
	interrupted := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Length", "100")
		_ = write(w, "less")
	}))
	defer interrupted.Close()

	baseURL, sources := serve(t, files), []string{interrupted.URL + "/file"}
	for name := range files {
		sources = append(sources, baseURL+"/"+name)
	}
	for _, source := range sources {
		path, err := get(t, runtime.Download{Source: source})
		if err == nil || errors.Is(err, runtime.ErrNotRetryable) {
			t.Errorf("%s: got %v, want a retryable error", source, err)
		}
		if _, err := os.Lstat(path); err == nil {
			t.Errorf("%s left files", source)
		}
	}
}

func TestDirectoriesKeepTheirMode(t *testing.T) {
	var tarred, zipped bytes.Buffer
	tw, zw := tar.NewWriter(&tarred), zip.NewWriter(&zipped)
	private := &zip.FileHeader{Name: "private/"}
	private.SetMode(fs.ModeDir | 0o700)
	_, privateErr := zw.CreateHeader(private)
	_, publicErr := zw.Create("public/")
	err := errors.Join(privateErr, publicErr, zw.Close(),
		tw.WriteHeader(&tar.Header{Name: "./", Mode: 0o700}),
		tw.WriteHeader(&tar.Header{Name: "public/file", Mode: 0o644}),
		tw.WriteHeader(&tar.Header{Name: "private/file", Mode: 0o644}),
		tw.WriteHeader(&tar.Header{Name: "private/", Mode: 0o700}), tw.Close())
	if err != nil {
		t.Fatal(err)
	}

	baseURL := serve(t, map[string][]byte{"a.tar": tarred.Bytes(), "a.zip": zipped.Bytes()})
	for _, name := range []string{"a.tar", "a.zip"} {
		top, err := get(t, runtime.Download{Source: baseURL + "/" + name})
		if err != nil {
			t.Fatal(err)
		}
		for dir, want := range map[string]fs.FileMode{".": 0o755, "public": 0o755, "private": 0o700} {
			if info, err := os.Stat(filepath.Join(top, dir)); err != nil || info.Mode().Perm() != want {
				t.Errorf("%s: %s is %v (%v), want mode %o", name, dir, info, err, want)
			}
		}
	}
}
