package archive

import (
	"archive/tar"
	"bytes"
	"errors"
	"io"
	"io/fs"
	"os"
	"slices"
	"strings"
	"testing"
	"testing/iotest"
)

var formats = []string{"", "gz", "bz2", "xz", "zst"}

// sample returns an archive of two files from GNU tar, without padding. The xz file has several blocks.
func sample(t testing.TB, format string) []byte {
	t.Helper()
	data, err := os.ReadFile(strings.TrimSuffix("testdata/two.tar."+format, "."))
	if err != nil {
		t.Fatal(err)
	}
	return data
}

func readFile(data []byte, format string) ([]byte, error) {
	r, err := Decompress(iotest.DataErrReader(bytes.NewReader(data)), format)
	if err != nil {
		return nil, err
	}
	defer r.Close()
	return io.ReadAll(r)
}

func readTar(data []byte, format string, limits Limits) (string, error) {
	r, err := Decompress(bytes.NewReader(data), format)
	if err != nil {
		return "", err
	}
	defer r.Close()

	var contents strings.Builder
	for tr := NewReader(r, limits); ; {
		if _, err := tr.Next(); errors.Is(err, io.EOF) {
			return contents.String(), nil
		} else if err != nil {
			return "", err
		}
		if _, err := io.Copy(&contents, tr); err != nil {
			return "", err
		}
	}
}

func TestIntactArchives(t *testing.T) {
	for _, format := range formats {
		for _, padding := range []int{0, 4, 8, 10240} {
			got, err := readTar(append(sample(t, format), make([]byte, padding)...), format, Limits{Entries: 2})
			if err != nil || !strings.HasSuffix(got, "49\n50\n") {
				t.Errorf("%q with %d zeros: got %d bytes, %v", format, padding, len(got), err)
			}
		}

		got, err := readFile(bytes.Repeat(sample(t, format), 2), format)
		if err != nil || !bytes.Equal(got, bytes.Repeat(sample(t, ""), 2)) {
			t.Errorf("%q with two streams: got %d bytes, %v", format, len(got), err)
		}
	}
}

func TestTruncation(t *testing.T) {
	plain := sample(t, "")
	for n := 0; n < len(plain); n += 128 {
		if _, err := readTar(plain[:n], "", Limits{}); !errors.Is(err, io.ErrUnexpectedEOF) {
			t.Errorf("%d of %d bytes: got %v, want io.ErrUnexpectedEOF", n, len(plain), err)
		}
	}

	for _, format := range formats[1:] {
		data := sample(t, format)
		for n := 0; n < len(data); n += 4 { // the parts of an xz file are aligned to 4 bytes
			if _, err := readFile(data[:n], format); err == nil {
				t.Errorf("%q: accepted %d of %d bytes as a file", format, n, len(data))
			}
		}
	}
}

func TestDamage(t *testing.T) {
	want, _ := readTar(sample(t, ""), "", Limits{})
	for _, format := range formats[1:] {
		intact := sample(t, format)
		for i := 0; i < len(intact); i += 13 {
			data := slices.Clone(intact)
			data[i] ^= 1 << (i % 8)
			if got, err := readTar(data, format, Limits{}); err == nil && got != want {
				t.Errorf("%q: accepted damage in byte %d", format, i)
			}
		}
	}

	data := sample(t, "")
	clear(data[:1024])
	if _, err := readTar(data, "", Limits{}); err == nil {
		t.Error("took a zeroed header for the end of the archive")
	}
}

func TestLimits(t *testing.T) {
	data := sample(t, "")
	for _, limits := range []Limits{{Entries: 1}, {Bytes: 600}, {Bytes: int64(len(data) - 1)}} {
		if _, err := readTar(data, "", limits); !errors.Is(err, ErrLimit) {
			t.Errorf("%+v: got %v, want ErrLimit", limits, err)
		}
	}
}

func TestDetect(t *testing.T) {
	skippable := append([]byte("\x50\x2a\x4d\x18\x01\x00\x00\x00x"), sample(t, "zst")...)
	for i, data := range [][]byte{sample(t, ""), sample(t, "gz"), sample(t, "zst"), skippable} {
		r, err := Detect(t.Context(), bytes.NewReader(data))
		if err != nil {
			t.Fatal(err)
		}
		if got, err := io.ReadAll(r); errors.Join(err, r.Close()) != nil || !bytes.Equal(got, sample(t, "")) {
			t.Errorf("input %d: got %d bytes, %v", i, len(got), err)
		}
	}
}

func TestDirMode(t *testing.T) {
	for mode, want := range map[fs.FileMode]fs.FileMode{
		0o700: 0o700, 0o750 | fs.ModeSetgid: 0o750, 0o555: 0o755, 0o644: 0o755, 0o600: 0o700, 0: 0o755,
	} {
		if got := DirMode(mode); got != want {
			t.Errorf("DirMode(%o) = %o, want %o", mode, got, want)
		}
	}
}

func FuzzReader(f *testing.F) {
	for _, format := range []string{"", "gz", "zst"} {
		f.Add(sample(f, format))
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		r, err := Detect(t.Context(), bytes.NewReader(data))
		if err != nil {
			return
		}
		defer r.Close()

		for tr := NewReader(r, Limits{Entries: 100, Bytes: 1 << 20}); err == nil; {
			_, err = tr.Next()
		}
	})
}

func TestOversizedFileIsRefusedBeforeItIsRead(t *testing.T) {
	var header bytes.Buffer
	if err := tar.NewWriter(&header).WriteHeader(&tar.Header{Name: "large", Size: 1<<30 + 1}); err != nil {
		t.Fatal(err)
	}
	if _, err := NewReader(&header, Limits{Bytes: 1 << 30}).Next(); !errors.Is(err, ErrLimit) {
		t.Errorf("got %v, want ErrLimit", err)
	}
}
