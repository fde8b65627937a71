package alloc

import (
	"archive/tar"
	"bytes"
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"testing"

	"pgregory.net/rapid"

	"github.com/drover-io/drover/cmd/drover/internal/cli"
)

// archives generates tar archives of files and links with valid and invalid names. Some archives are corrupted.
func archives() *rapid.Generator[[]byte] {
	names := rapid.SampledFrom([]string{"a", "d/b", "d", "l", "l/outside", "../outside", "there", "/etc/drover-test",
		"l/l", "d/l", "", ".", ".."})
	kinds := rapid.SampledFrom([]byte{tar.TypeReg, tar.TypeReg, tar.TypeSymlink, tar.TypeSymlink, tar.TypeDir,
		tar.TypeLink, tar.TypeFifo})
	return rapid.Custom(func(t *rapid.T) []byte {
		var b bytes.Buffer
		w := tar.NewWriter(&b)
		for range rapid.IntRange(0, 6).Draw(t, "entries") {
			h := tar.Header{Typeflag: kinds.Draw(t, "kind"), Name: names.Draw(t, "name"), Mode: 0o644}
			switch h.Typeflag {
			case tar.TypeReg:
				h.Size = 4
			case tar.TypeSymlink, tar.TypeLink:
				h.Linkname = rapid.SampledFrom([]string{"..", ".", "a", "../outside", "d/..", "l/..", "/etc",
					"d/l/../.."}).Draw(t, "to")
			}
			if w.WriteHeader(&h) == nil && h.Size > 0 {
				_, _ = io.WriteString(w, "text") // writes to memory
			}
		}
		_ = w.Close() // writes to memory
		data := b.Bytes()
		if rapid.IntRange(0, 3).Draw(t, "damage") == 0 {
			data = data[:rapid.IntRange(0, len(data)).Draw(t, "cut")]
			for range rapid.IntRange(0, 3).Draw(t, "flips") {
				if len(data) > 0 {
					data[rapid.IntRange(0, len(data)-1).Draw(t, "at")] ^= 1 << rapid.IntRange(0, 7).Draw(t, "bit")
				}
			}
		}
		return data
	})
}

// TestUnpackStaysInsideTarget checks that no archive sent by an agent can modify files outside the target directory.
func TestUnpackStaysInsideTarget(t *testing.T) {
	dir, n := t.TempDir(), 0
	rapid.Check(t, func(t *rapid.T) {
		n++
		data := archives().Draw(t, "archive")
		name := rapid.SampledFrom([]string{"", "", "one"}).Draw(t, "name")
		base := filepath.Join(dir, strconv.Itoa(n))
		for _, path := range []string{"outside", "target/there"} {
			path = filepath.Join(base, path)
			if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
				t.Fatal(err)
			}
			if err := os.WriteFile(path, []byte("untouched"), 0o644); err != nil {
				t.Fatal(err)
			}
		}
		root, err := os.OpenRoot(filepath.Join(base, "target"))
		if err != nil {
			t.Fatal(err)
		}
		defer root.Close()
		cp := copier{app: &cli.App{Out: io.Discard, Err: io.Discard}}
		_ = cp.unpack(root, name, bytes.NewReader(data)) // the archive may be rejected
		entries, err := os.ReadDir(base)
		if err != nil || len(entries) != 2 {
			t.Fatalf("entries next to the target changed: %v, %v", entries, err)
		}
		if text, err := os.ReadFile(filepath.Join(base, "outside")); err != nil || string(text) != "untouched" {
			t.Fatalf("content of a file outside the target changed: %q, %v", text, err)
		}
		if info, err := os.Lstat(filepath.Join(base, "outside")); err != nil || info.Mode() != 0o644 {
			t.Fatalf("mode of a file outside the target changed: %v, %v", info.Mode(), err)
		}
		err = filepath.WalkDir(filepath.Join(base, "target"), func(path string, e fs.DirEntry, err error) error {
			if err != nil || e.Type()&(fs.ModeDevice|fs.ModeNamedPipe|fs.ModeSocket) != 0 {
				t.Errorf("%s is %v, %v", path, e.Type(), err)
			}
			return nil
		})
		if err != nil {
			t.Fatal(err)
		}
	})
}

func TestUnpackRejectsAnArchiveWithoutTrailer(t *testing.T) {
	var b bytes.Buffer
	root, err := os.OpenRoot(t.TempDir())
	if err := errors.Join(err, tar.NewWriter(&b).WriteHeader(&tar.Header{Name: "a", Mode: 0o644})); err != nil {
		t.Fatal(err)
	}
	defer root.Close()

	if err := new(copier).unpack(root, "", &b); !errors.Is(err, io.ErrUnexpectedEOF) {
		t.Errorf("got %v, want io.ErrUnexpectedEOF", err)
	}
}

func TestParseLocations(t *testing.T) {
	for _, c := range []struct {
		a, b     string
		from, to location
	}{
		{"hello:a/b", ".", location{"hello", "a/b"}, location{"", "."}},
		{"./conf", "8f3c:", location{"", "./conf"}, location{"8f3c", "/"}},
		{"team/web:local/x", "out/", location{"team/web", "local/x"}, location{"", "out/"}},
		{"logs/12:30.txt", "hello:local", location{"", "logs/12:30.txt"}, location{"hello", "local"}},
		{"/tmp/x:y", "team/web:local", location{"", "/tmp/x:y"}, location{"team/web", "local"}},
		{"team/web:x", "logs/12:30.txt", location{"", "team/web:x"}, location{"", "logs/12:30.txt"}}, // ambiguous
	} {
		if from, to := parseLocations(c.a, c.b); from != c.from || to != c.to {
			t.Errorf("%s %s: %v %v", c.a, c.b, from, to)
		}
	}
}
