package archive

import (
	"archive/tar"
	"bytes"
	"errors"
	"io"
	"io/fs"
	"os"
	"strings"
	"testing"
)

func fileEntry(name string) tar.Header { return tar.Header{Typeflag: tar.TypeReg, Name: name, Size: 3} }
func dirEntry(name string) tar.Header  { return tar.Header{Typeflag: tar.TypeDir, Name: name} }

func linkEntry(kind byte, name, target string) tar.Header {
	return tar.Header{Typeflag: kind, Name: name, Linkname: target}
}

// extractInto extracts entries into the directory "in" of the returned root. That has the file "old" with the second
// name "same", the empty directory "dir", and the link "link" to it. The new files contain "new".
func extractInto(t *testing.T, overwrite Overwrite, entries ...tar.Header) (*os.Root, error) {
	t.Helper()
	top, err := os.OpenRoot(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = top.Close() })
	err = errors.Join(top.MkdirAll("in/dir", 0o755), top.WriteFile("in/old", []byte("earlier"), 0o644),
		top.Link("in/old", "in/same"), top.Symlink("dir", "in/link"), top.WriteFile("outside", []byte("kept"), 0o644))
	root, openErr := top.OpenRoot("in")
	if err := errors.Join(err, openErr); err != nil {
		t.Fatal(err)
	}
	defer root.Close()

	var data bytes.Buffer
	w := tar.NewWriter(&data)
	for _, h := range entries {
		err = errors.Join(err, w.WriteHeader(&h))
		_, _ = io.WriteString(w, "new") // refused for entries without content
	}
	if err := errors.Join(err, w.Close()); err != nil {
		t.Fatal(err)
	}

	x := Extractor{Root: root, Overwrite: overwrite}
	return top, Walk(NewReader(&data, Limits{}), x.Extract)
}

func TestExtractCreatesParentsAndLinks(t *testing.T) {
	global := tar.Header{Typeflag: tar.TypeXGlobalHeader, PAXRecords: map[string]string{"comment": "x"}}
	top, err := extractInto(t, Never, global, dirEntry("./"), fileEntry("./a/b/file"), dirEntry("a/"),
		linkEntry(tar.TypeLink, "c/hard", "./a/b/file"), linkEntry(tar.TypeSymlink, "d/soft", "../c/hard"))
	if text, readErr := top.ReadFile("in/d/soft"); err != nil || string(text) != "new" {
		t.Errorf("got %q, %v, %v", text, err, readErr)
	}
	if info, err := top.Stat("in/a/b/file"); err != nil || info.Mode() != 0o600 {
		t.Errorf("got %v, %v; want a private file", info, err)
	}
}

func TestExtractStaysBelowRoot(t *testing.T) {
	up, out := linkEntry(tar.TypeSymlink, "up", ".."), linkEntry(tar.TypeSymlink, "out", "../outside")
	for i, c := range []struct {
		entries []tar.Header
		want    error // nil for an error of os.Root
	}{
		{[]tar.Header{fileEntry("../outside")}, ErrOutside},
		{[]tar.Header{fileEntry("/outside")}, ErrOutside},
		{[]tar.Header{linkEntry(tar.TypeLink, "a", "../outside")}, ErrOutside},
		{[]tar.Header{{Typeflag: tar.TypeChar, Name: "null"}}, ErrType},
		{[]tar.Header{up, fileEntry("up/outside")}, nil},
		{[]tar.Header{up, linkEntry(tar.TypeLink, "a", "up/outside")}, nil},
		{[]tar.Header{up, dirEntry("up")}, nil},
		{[]tar.Header{out, fileEntry("out")}, nil},
	} {
		top, err := extractInto(t, InPlace, c.entries...)
		if err == nil || (c.want != nil && !errors.Is(err, c.want)) {
			t.Errorf("archive %d: got %v, want %v", i, err, c.want)
		}
		if text, _ := top.ReadFile("outside"); string(text) != "kept" {
			t.Errorf("archive %d has changed a file outside to %q", i, text)
		}
	}
}

func TestOverwrite(t *testing.T) {
	for _, c := range []struct {
		entry tar.Header
		read  string // the file to report, if any
		want  string // for each value of Overwrite
	}{
		{fileEntry("old"), "old", "error new new new"},
		{fileEntry("old"), "same", "error earlier earlier new"},
		{fileEntry("dir"), "dir", "error error new error"},
		{linkEntry(tar.TypeSymlink, "dir", "old"), "dir", "error error earlier earlier"},
		{linkEntry(tar.TypeLink, "old", "./old"), "old", "error earlier earlier earlier"},
		{dirEntry("dir"), "", "ok ok ok ok"},
		{dirEntry("link"), "", "error error ok ok"},
		{dirEntry("old"), "", "error error error error"},
	} {
		var got []string
		for _, overwrite := range []Overwrite{Never, ReplaceFiles, Replace, InPlace} {
			top, err := extractInto(t, overwrite, c.entry)
			text := []byte("ok")
			if c.read != "" {
				text, _ = top.ReadFile("in/" + c.read)
			}
			if err != nil {
				text = []byte("error")
			}
			got = append(got, string(text))
		}
		if got := strings.Join(got, " "); got != c.want {
			t.Errorf("entry %c %s: got %s, want %s", c.entry.Typeflag, c.entry.Name, got, c.want)
		}
	}
}

func TestWalkDistinguishesItsOwnErrors(t *testing.T) {
	var data bytes.Buffer
	if err := tar.NewWriter(&data).WriteHeader(new(dirEntry("a"))); err != nil { // without a trailer
		t.Fatal(err)
	}

	for visited, want := range map[error]error{nil: HeaderError{io.ErrUnexpectedEOF}, fs.ErrExist: fs.ErrExist} {
		err := Walk(NewReader(bytes.NewReader(data.Bytes()), Limits{}), func(*tar.Header, io.Reader) error {
			return visited
		})
		if !errors.Is(err, want) {
			t.Errorf("got %#v, want %#v", err, want)
		}
	}
}
