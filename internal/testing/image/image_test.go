package image

import (
	"archive/tar"
	"errors"
	"io"
	"os"
	"path/filepath"
	"testing"

	"github.com/google/go-containerregistry/pkg/name"
	"github.com/google/go-containerregistry/pkg/v1/tarball"
	"github.com/google/go-containerregistry/pkg/v1/validate"
)

func TestBuildIsReproducible(t *testing.T) {
	dir := t.TempDir()
	bin := filepath.Join(dir, "prog")
	if err := os.WriteFile(bin, []byte("not really a program"), 0o700); err != nil {
		t.Fatal(err)
	}
	c := Config{Files: map[string]string{"/etc/b": "2", "/etc/a": "1"}, Cmd: []string{"x"}}
	img, err := Build(bin, c)
	if err != nil {
		t.Fatal(err)
	}
	again, err := Build(bin, c)
	if err != nil {
		t.Fatal(err)
	}
	digest1, err1 := img.Digest()
	digest2, err2 := again.Digest()
	if digest1 != digest2 || err1 != nil || err2 != nil {
		t.Errorf("digests differ: %s, %v and %s, %v", digest1, err1, digest2, err2)
	}
	cf, err := img.ConfigFile()
	if err != nil || cf.Config.Entrypoint[0] != "/bin/prog" || cf.Config.Env[0] != "PATH=/bin" {
		t.Errorf("%+v, %v", cf, err)
	}
}

func TestArchives(t *testing.T) {
	dir := t.TempDir()
	bin := filepath.Join(dir, "prog")
	if err := os.WriteFile(bin, []byte("not really a program"), 0o700); err != nil {
		t.Fatal(err)
	}
	img, err := Build(bin, Config{})
	if err != nil {
		t.Fatal(err)
	}
	docker := filepath.Join(dir, "docker.tar")
	oci := filepath.Join(dir, "oci.tar")
	if err := errors.Join(WriteTar(img, docker, "example.test/prog:1"),
		WriteOCITar(img, oci, "example.test/prog:1")); err != nil {
		t.Fatal(err)
	}
	tag, err := name.NewTag("example.test/prog:1")
	if err != nil {
		t.Fatal(err)
	}
	loaded, err := tarball.ImageFromPath(docker, &tag)
	if err == nil {
		err = validate.Image(loaded)
	}
	if err != nil {
		t.Error(err)
	}
	digest, err := img.Digest()
	if err != nil {
		t.Fatal(err)
	}
	if names := tarEntries(t, oci); !names["index.json"] || !names["oci-layout"] ||
		!names["blobs/sha256/"+digest.Hex] ||
		len(names) != 5 {
		t.Errorf("got layout entries %v", names)
	}
	if err := WriteTar(img, docker, "Not A Name"); err == nil {
		t.Error("want an error for an invalid reference")
	}
	if _, err := Build(filepath.Join(dir, "none"), Config{}); err == nil {
		t.Error("want an error for a missing program")
	}
}

func tarEntries(t *testing.T, path string) map[string]bool {
	t.Helper()
	f, err := os.Open(path)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	names := map[string]bool{}
	for r := tar.NewReader(f); ; {
		h, err := r.Next()
		if errors.Is(err, io.EOF) {
			return names
		}
		if err != nil {
			t.Fatal(err)
		}
		names[h.Name] = true
	}
}
