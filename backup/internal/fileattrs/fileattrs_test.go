package fileattrs

import (
	"crypto/rand"
	"errors"
	"os"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"golang.org/x/sys/unix"
)

func must(t *testing.T, all ...error) {
	t.Helper()
	if err := errors.Join(all...); err != nil {
		t.Fatal(err)
	}
}

func scan(t *testing.T, dir string) []string {
	t.Helper()
	tags, err := Scan(t.Context(), dir, func(int64) {})
	must(t, err)
	return tags
}

func tagsOf(t *testing.T, e entry) []string {
	var c encoder
	must(t, c.add(e))
	tags, err := c.tags()
	must(t, err)
	return tags
}

func TestApplyCorrectsWhatResticRestores(t *testing.T) {
	volume, restored := t.TempDir(), t.TempDir()
	if err := unix.Setxattr(volume, "user.top", []byte("1"), 0); err != nil {
		t.Skip("needs extended attributes: ", err)
	}
	for dir, name := range map[string]string{volume: "\xe9\xe8", restored: "\ufffd\ufffd"} {
		must(t, os.Mkdir(dir+"/sub", 0o700), os.Symlink(name, dir+"/sub/link"),
			unix.Setxattr(dir+"/sub", "user."+name, []byte("2"), 0),
			os.Chtimes(dir+"/sub", time.Time{}, time.Unix(5, 0)))
	}

	want := scan(t, volume)
	must(t, Apply(restored, append([]string{"other"}, want...)))
	if got := scan(t, restored); len(want) == 0 || !cmp.Equal(got, want) {
		t.Errorf("got tags %q, want %q", got, want)
	}
	if info, err := os.Stat(restored + "/sub"); err != nil || info.ModTime().Unix() != 5 {
		t.Errorf("the directory has lost its time: %v, %v", info, err)
	}
}

func TestApplyLeavesOtherFilesAlone(t *testing.T) {
	dir := t.TempDir()
	links := map[string]string{"/outside": "\ufffd", "/volume/up": "..", "/volume/changed": "new"}
	must(t, os.Mkdir(dir+"/volume", 0o700))
	for path, target := range links {
		must(t, os.Symlink(target, dir+path))
	}

	for path, fails := range map[string]bool{"../outside": true, "up/outside": false, "changed": false, "a/b": false} {
		err := Apply(dir+"/volume", tagsOf(t, entry{Path: []byte(path), Target: []byte("\xe9")}))
		if (err != nil) != fails {
			t.Errorf("%s: got error %v, want one: %t", path, err, fails)
		}
	}
	for path, want := range links {
		if got, err := os.Readlink(dir + path); got != want {
			t.Errorf("%s: got target %q, %v, want %q", path, got, err, want)
		}
	}
}

func TestLargeMetadata(t *testing.T) {
	want := entry{Path: []byte("f"), Target: make([]byte, 2*tagBytes)}
	rand.Read(want.Target)
	tags := tagsOf(t, want)

	var got entry
	visit := func(e entry) error { got = e; return nil }
	if err := decode(tags, visit); err != nil || string(got.Target) != string(want.Target) {
		t.Errorf("%d tags do not have the entry: %v", len(tags), err)
	}
	if decode(tags[:1], visit) == nil {
		t.Error("missing tags went unnoticed")
	}

	var c encoder
	var err error
	for range maxCompressed / tagBytes {
		err = c.add(want)
	}
	if !errors.Is(err, errTooLarge) {
		t.Errorf("got error %v, want %v", err, errTooLarge)
	}
}
