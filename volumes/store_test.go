package volumes

import (
	"archive/tar"
	"bytes"
	"errors"
	"os"
	"strings"
	"testing"

	"github.com/klauspost/compress/zstd"
)

func wantFile(t *testing.T, path, want string) {
	t.Helper()
	if got, err := os.ReadFile(path); string(got) != want {
		t.Errorf("%s has %q (%v), want %q", path, got, err, want)
	}
}

// storeWithVolume returns a store with the empty volume "v" in the directory "v-1".
func storeWithVolume(t *testing.T) (s *Store, dir string) {
	s = Open(t.TempDir())
	dir, err := s.Make("v", "v-1", "", Owner{})
	must(t, err)
	return s, dir
}

func TestRemoveKeepsANewerVolumeOfTheSameName(t *testing.T) {
	s, _ := storeWithVolume(t)
	newer, err := s.Make("v", "v-2", "", Owner{})
	must(t, err, s.Remove("v", "v-1"))

	if got := s.Path("v"); got != newer {
		t.Errorf("the volume is at %q, want %q", got, newer)
	}
}

func TestFailedAdoptionCreatesNoEmptyVolume(t *testing.T) {
	dir := t.TempDir()
	s := Open(dir + "/volumes")

	// A directory cannot be moved into itself.
	if _, err := s.Make("v", "v-1", dir, Owner{}); err == nil || s.Path("v") != "" {
		t.Errorf("got %v, and a volume at %q", err, s.Path("v"))
	}
}

func TestRepeatedCopyKeepsTheVolume(t *testing.T) {
	s, dir := storeWithVolume(t)
	must(t, os.WriteFile(dir+"/file", []byte("data"), 0o600))

	_, err := s.Receive("v", "v-1", strings.NewReader(""), nil)
	must(t, err)
	wantFile(t, dir+"/file", "data")
}

func TestCopyWithoutEntriesCreatesNoVolume(t *testing.T) {
	var empty bytes.Buffer
	z, err := zstd.NewWriter(&empty)
	must(t, err, tar.NewWriter(z).Close(), z.Close())

	s := Open(t.TempDir())
	if _, err := s.Receive("v", "v-1", &empty, nil); !errors.Is(err, ErrSource) || s.Path("v") != "" {
		t.Errorf("got %v, and a volume at %q", err, s.Path("v"))
	}
}

func TestFillDoesNotRecreateADeletedVolume(t *testing.T) {
	s, dir := storeWithVolume(t)

	err := s.Fill("v-1", func(string) error { return os.Remove(dir) })
	if _, statErr := os.Stat(dir); err == nil || statErr == nil {
		t.Errorf("got %v, and %v for the directory", err, statErr)
	}
}

func TestVolumeWithoutItsDirectoryIsNotListed(t *testing.T) {
	s, dir := storeWithVolume(t)
	if got := s.Paths(); got["v"] != dir {
		t.Errorf("got %v", got)
	}

	must(t, os.Remove(dir))
	if got := s.Paths(); len(got) > 0 {
		t.Errorf("got %v", got)
	}
}

func TestRemoveDirectoryIgnoresTheEmptyPath(t *testing.T) {
	t.Chdir(t.TempDir())
	kept := replacedDir("v")
	must(t, os.MkdirAll(kept, 0o700), os.WriteFile(kept+"/file", []byte("data"), 0o600))

	must(t, RemoveDirectory(""))
	wantFile(t, kept+"/file", "data")
}

func TestImportLimitsEachEntry(t *testing.T) {
	for name, h := range map[string]tar.Header{
		"":               {Name: "a"},
		"block device":   {Name: "a", Typeflag: tar.TypeBlock},
		"negative owner": {Name: "a", Uid: -1},
		"long path":      {Name: strings.Repeat("a/", maxPathBytes)},
		"huge hole":      {Name: "a", Size: 2 * maxHoleBytes},
		"path outside":   {Name: "../a"},
		"link outside":   {Name: "a", Typeflag: tar.TypeLink, Linkname: "../a"},
	} {
		if err := (&importLimits{maxBytes: 1 << 20}).checkEntry(&h); (err == nil) != (name == "") {
			t.Errorf("%q: got %v", name, err)
		}
	}
}

func TestImportRefusesUnknownEntryTypes(t *testing.T) {
	var data bytes.Buffer
	w := tar.NewWriter(&data)
	must(t, w.WriteHeader(&tar.Header{Name: "a", Typeflag: 'M'}), w.Close())

	if _, err := Import(t.Context(), t.TempDir(), &data, Limits{Bytes: 1 << 20}); !errors.Is(err, ErrArchive) {
		t.Errorf("got %v, want ErrArchive", err)
	}
}
