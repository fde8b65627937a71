//go:build unix

package apply

import (
	"archive/tar"
	"bytes"
	"errors"
	"os"
	"strings"
	"testing"

	"github.com/drover-io/drover/jobspecs/compose"
)

func TestPack(t *testing.T) {
	var packed bytes.Buffer
	dir := t.TempDir()
	fill := compose.Fill{Source: dir, Path: "wiki.js", Copied: map[string]string{"wiki.js/a": "1"}}
	err := errors.Join(os.WriteFile(dir+"/a", []byte("1"), 0o644), os.Link(dir+"/a", dir+"/b"),
		pack(&packed, fill, nil))
	if err != nil {
		t.Fatal(err)
	}

	var entries []string
	archive := tar.NewReader(&packed)
	for h, err := archive.Next(); err == nil; h, err = archive.Next() {
		entries = append(entries, strings.TrimSuffix(h.Name+"="+h.Linkname, "="))
	}
	if got, want := strings.Join(entries, " "), "wiki.js wiki.js/a wiki.js/b=wiki.js/a .drover-copies"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
