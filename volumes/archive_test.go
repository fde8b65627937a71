package volumes

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"errors"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/klauspost/compress/zstd"
	"golang.org/x/sys/unix"

	"github.com/drover-io/drover/internal/testing/need"
)

func must(t *testing.T, errs ...error) {
	t.Helper()
	if err := errors.Join(errs...); err != nil {
		t.Fatal(err)
	}
}

// exported returns a directory with one file of every kind, and its archive.
func exported(t *testing.T) (dir string, archive []byte) {
	t.Helper()
	dir = t.TempDir()
	fill(t, dir)
	odd := filepath.Join(dir, strings.Repeat("long ", 30)+"\xff 9 GNU_sparse.name")
	must(t, os.WriteFile(odd, []byte("head"), 0o600), os.Truncate(odd, 1<<20))
	must(t, os.WriteFile(filepath.Join(dir, "hole"), nil, 0o600), os.Truncate(filepath.Join(dir, "hole"), 1<<20))
	var out bytes.Buffer
	must(t, Export(t.Context(), dir, &out))
	return dir, out.Bytes()
}

func sameTree(t *testing.T, got, want string) {
	t.Helper()
	if got, want := describeTree(t, got), describeTree(t, want); got != want {
		t.Errorf("got\n%s\nwant\n%s", got, want)
	}
}

func TestExportAndImport(t *testing.T) {
	from, archive := exported(t)
	if len(archive) > 1<<20 {
		t.Errorf("the archive has %d bytes, so it includes the holes", len(archive))
	}
	var gz, zst bytes.Buffer
	z, err := zstd.NewWriter(&zst)
	must(t, err)
	for _, w := range []io.WriteCloser{gzip.NewWriter(&gz), z} {
		_, err := w.Write(archive)
		must(t, err, w.Close())
	}
	for _, data := range [][]byte{archive, gz.Bytes(), zst.Bytes()} {
		to := t.TempDir()
		got, err := Import(t.Context(), to, bytes.NewReader(data), Limits{Bytes: 1 << 20})
		if err != nil || got.Entries != 11 {
			t.Fatalf("imported %+v, %v; want 11 entries", got, err)
		}
		sameTree(t, to, from)
		var st unix.Stat_t
		must(t, unix.Stat(filepath.Join(to, "sparse"), &st))
		if st.Blocks*512 > 1<<20 {
			t.Errorf("the sparse file takes %d blocks", st.Blocks)
		}
	}
	damaged := gz.Bytes()
	damaged[len(damaged)-6]++ // the checksum
	if _, err := Import(t.Context(), t.TempDir(), bytes.NewReader(damaged), Limits{Bytes: 1 << 20}); !errors.Is(err,
		ErrArchive) {
		t.Errorf("importing with a wrong checksum: %v", err)
	}
}

func TestArchivesOfGNUTar(t *testing.T) {
	if version, _ := exec.Command("tar", "--version").Output(); !bytes.Contains(version, []byte("GNU tar")) {
		need.Missing(t, "GNU tar")
	}
	from, archive := exported(t)
	to := t.TempDir()
	extract := exec.Command("tar", "-xp", "--xattrs", "-C", to)
	extract.Stdin = bytes.NewReader(archive)
	if out, err := extract.CombinedOutput(); err != nil {
		t.Fatalf("tar: %v: %s", err, out)
	}
	sameTree(t, to, from)

	archive, err := exec.Command("tar", "-cS", "--xattrs", "--format=posix", "-C", from, ".").Output()
	must(t, err)
	to = t.TempDir()
	_, err = Import(t.Context(), to, bytes.NewReader(archive), Limits{Bytes: 1 << 20})
	must(t, err)
	sameTree(t, to, from)

	// The default format, without the file's directory, and with one file twice.
	archive, err = exec.Command("tar", "-cS", "-C", from, "deep/data", "sparse", "sparse").Output()
	must(t, err)
	to = t.TempDir()
	_, err = Import(t.Context(), to, bytes.NewReader(archive), Limits{Bytes: 1 << 20})
	data, readErr := os.ReadFile(filepath.Join(to, "deep/data"))
	must(t, err, readErr)
	if string(data) != "precious" {
		t.Errorf("deep/data has %q", data)
	}
}

func TestImportRejectsEveryTruncation(t *testing.T) {
	_, archive := exported(t)
	for _, step := range []int{tarBlock, 3001} {
		for n := 0; n < len(archive); n += step {
			if _, err := Import(t.Context(), t.TempDir(), bytes.NewReader(archive[:n]),
				Limits{Bytes: 1 << 20}); !errors.Is(err,
				ErrArchive) {
				t.Fatalf("the first %d of %d bytes: %v", n, len(archive), err)
			}
		}
	}
}

func TestImportRejectsUnsafeArchives(t *testing.T) {
	up := tar.Header{Name: "up", Typeflag: tar.TypeSymlink, Linkname: ".."}
	for name, c := range map[string]struct {
		entries []tar.Header
		suffix  string
		want    error
	}{
		"empty":          {want: ErrArchive},
		"parent":         {entries: []tar.Header{{Name: "a/../../new"}}, want: ErrArchive},
		"absolute":       {entries: []tar.Header{{Name: "/new"}}, want: ErrArchive},
		"through a link": {entries: []tar.Header{up, {Name: "up/new"}}, want: ErrArchive},
		"hard link": {entries: []tar.Header{{Name: "a", Typeflag: tar.TypeLink, Linkname: "../x"}},
			want: ErrArchive},
		"device": {entries: []tar.Header{{Name: "a", Typeflag: tar.TypeChar}}, want: ErrArchive},
		"root as a link": {entries: []tar.Header{{Name: ".", Typeflag: tar.TypeSymlink, Linkname: ".."}},
			want: ErrArchive},
		"owner":          {entries: []tar.Header{{Name: "a", Uid: 1 << 32}}, want: ErrArchive},
		"second archive": {entries: []tar.Header{{Name: "a"}}, suffix: "more", want: ErrArchive},
		"too large":      {entries: []tar.Header{{Name: "a", Size: 2 << 20}}, want: ErrTooLarge},
	} {
		var archive bytes.Buffer
		w := tar.NewWriter(&archive)
		for _, h := range c.entries {
			must(t, w.WriteHeader(&h))
			_, err := w.Write(bytes.Repeat([]byte("x"), int(h.Size)))
			must(t, err)
		}
		must(t, w.Close())
		archive.WriteString(c.suffix)
		outer := t.TempDir()
		s := Open(outer)
		dir, err := s.Make("v", "v-1", "", Owner{})
		must(t, err)
		before := describeTree(t, outer)
		err = s.Fill("v-1", func(staging string) error {
			_, err := Import(t.Context(), staging, &archive, Limits{Bytes: 1 << 20})
			return err
		})
		if !errors.Is(err, c.want) || describeTree(t, outer) != before || s.Path("v") != dir {
			t.Errorf("%s: got %v, want %v and no change:\n%s", name, err, c.want, describeTree(t, outer))
		}
	}
}

func TestFillRequiresAnEmptyVolume(t *testing.T) {
	s := Open(t.TempDir())
	dir, err := s.Make("v", "v-1", "", Owner{Mode: "0750"})
	must(t, err)
	write := func(dir string) error { return os.WriteFile(filepath.Join(dir, "a"), nil, 0o600) }
	must(t, s.Fill("v-1", write))
	if info, err := os.Stat(dir); err != nil || info.Mode().Perm() != 0o750 {
		t.Errorf("the volume is %v, %v; want its mode to stay", info, err)
	}
	if err := s.Fill("v-1", write); !errors.Is(err, ErrNotEmpty) {
		t.Errorf("filling it again: %v", err)
	}
	must(t, os.Remove(filepath.Join(dir, "a")))
	if err := s.Fill("v-1", func(string) error { return write(dir) }); !errors.Is(err, ErrNotEmpty) {
		t.Errorf("filling it while a task writes: %v", err)
	}
}

func TestCopyVerified(t *testing.T) {
	from, _ := exported(t)
	to := t.TempDir()
	must(t, CopyVerified(t.Context(), from, to))
	sameTree(t, to, from)

	to = t.TempDir()
	must(t, os.WriteFile(filepath.Join(to, "stray"), nil, 0o600))
	if err := CopyVerified(t.Context(), from, to); err == nil || !strings.Contains(err.Error(), "differs") {
		t.Errorf("a copy with an additional file: %v", err)
	}
}

func TestJoinExtents(t *testing.T) {
	got := joinExtents([]extent{{0, 4}, {6, 2}, {20, 1}}, 4)
	if len(got) != 2 || got[0] != (extent{0, 8}) || got[1] != (extent{20, 1}) {
		t.Errorf("got %v", got)
	}
}

func TestImportLeavesFreeSpace(t *testing.T) {
	_, archive := exported(t)
	limits := Limits{Bytes: 1 << 30, Free: func() (int64, error) { return 0, nil }}
	if _, err := Import(t.Context(), t.TempDir(), bytes.NewReader(archive), limits); !errors.Is(err, ErrTooLarge) {
		t.Errorf("importing without free space: %v", err)
	}
}

func TestUnpackRejectsAnArchiveWithoutTrailer(t *testing.T) {
	var b bytes.Buffer
	z, err := zstd.NewWriter(&b)
	must(t, err)
	must(t, tar.NewWriter(z).WriteHeader(&tar.Header{Name: "./", Mode: 0o755, Uid: os.Getuid(), Gid: os.Getgid()}))
	must(t, z.Close())

	if err := Unpack(t.TempDir(), &b, func(_, _ int64) {}); !errors.Is(err, ErrSource) {
		t.Errorf("got %v, want ErrSource", err)
	}
}

func TestExportEscapesAttributeNames(t *testing.T) {
	from, to := t.TempDir(), t.TempDir()
	names := []string{"user.a=b", "user.a%3Db", "user.%25", "user.%=%"}
	must(t, os.WriteFile(filepath.Join(from, "f"), nil, 0o600))
	for _, name := range names {
		err := unix.Setxattr(filepath.Join(from, "f"), name, []byte(name), 0)
		if errors.Is(err, unix.ENOTSUP) {
			need.Missing(t, "extended attributes")
		}
		must(t, err)
	}

	var archive bytes.Buffer
	must(t, Export(t.Context(), from, &archive))
	_, err := Import(t.Context(), to, &archive, Limits{Bytes: 1 << 20})
	must(t, err)

	value := make([]byte, 64)
	for _, name := range names {
		if n, err := unix.Getxattr(filepath.Join(to, "f"), name, value); err != nil || string(value[:n]) != name {
			t.Errorf("%s: got %q, %v", name, value[:max(n, 0)], err)
		}
	}
}
