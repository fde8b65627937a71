//go:build unix

package apply

import (
	"archive/tar"
	"bytes"
	"errors"
	"os"
	"strings"
	"testing"

	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/jobspecs/compose"
	"github.com/drover-io/drover/state"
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

func TestDroppedVolumeIsNamed(t *testing.T) {
	job := func(other string) *state.Job {
		volumes := map[string]state.VolumeRequest{"a": {Source: "kept"}, "b": {Source: other}}
		return &state.Job{TaskGroups: []state.TaskGroup{{Count: 1, Volumes: volumes}}}
	}

	var out strings.Builder
	warnOfDroppedVolumes(&cli.App{Err: &out}, job("old"), job("new"))
	if got := out.String(); strings.Count(got, "Warning") != 1 || !strings.Contains(got, `"old"`) {
		t.Errorf("got %q", got)
	}
}
