package runtime

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/drover-io/drover/internal/testing/linkswap"
	"github.com/drover-io/drover/jobspecs/taskconfig"
)

// renderedFiles writes templates' files, given as pairs of a name and a text.
func renderedFiles(t *testing.T, pairs ...string) map[string]TaskFile {
	dir, files := t.TempDir(), map[string]TaskFile{}
	for i := 0; i < len(pairs); i += 2 {
		f := TaskFile{Root: dir, Path: pairs[i], UID: -1, GID: -1}
		if err := f.write([]byte(pairs[i+1]), 0o644); err != nil {
			t.Fatal(err)
		}
		files[f.Path] = f
	}
	return files
}

func TestCopiedFilesKeepWritesUntilTheirTemplateChanges(t *testing.T) {
	root := t.TempDir()
	start := func(pairs ...string) []string {
		c := volumeCopier{root: root, mounted: "."}
		if err := c.update(renderedFiles(t, pairs...)); err != nil {
			t.Fatal(err)
		}
		return c.kept
	}
	want := func(name, text string) {
		t.Helper()
		if got, _ := os.ReadFile(filepath.Join(root, name)); string(got) != text {
			t.Errorf("%s has %q, want %q", name, got, text)
		}
	}

	start("a", "1", "b", "1", "d/c", "1")
	for _, name := range []string{"a", "b"} {
		if err := os.WriteFile(filepath.Join(root, name), []byte("written"), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	if kept := start("a", "1", "b", "1", "d/c", "2"); len(kept) > 0 {
		t.Errorf("kept %q", kept)
	}
	want("a", "written")
	want("d/c", "2")

	mounted, _ := os.Stat(root + "/a")
	kept := start("a", "2")
	if now, _ := os.Stat(root + "/a"); !os.SameFile(mounted, now) {
		t.Error("a task that has mounted the file no longer shares it")
	}
	if len(kept) != 2 {
		t.Fatalf("kept %q, want the removed file and the replaced one", kept)
	}
	want("a", "2")
	want(kept[0], "2")
	want(kept[1], "written")
	want("b", "written")
	want("d/c", "")
}

func TestCopyIntoVolumeFollowsNoLinks(t *testing.T) {
	files := renderedFiles(t, "conf/app", "new")
	for _, swapped := range []string{"conf/app", taskconfig.CopyRecordName} {
		linkswap.Run(t, "volume", swapped, func(dir string) error {
			c := volumeCopier{root: filepath.Join(dir, "volume"), mounted: "conf"}
			if err := giveVolumeFile(c.file("conf/app"), os.Getuid(), os.Getgid()); err != nil {
				return err
			}
			return c.update(files)
		})
	}
}

func TestFirstCopyKeepsAnExistingFile(t *testing.T) {
	file := TaskFile{Root: t.TempDir(), Path: "a", UID: -1, GID: -1}
	if err := file.write([]byte("live"), 0o600); err != nil {
		t.Fatal(err)
	}

	for _, step := range []struct{ template, want string }{{"stale", "live"}, {"stale", "live"}, {"edit", "edit"}} {
		c := volumeCopier{root: file.Root, mounted: "a"}
		err := c.update(renderedFiles(t, "a", step.template))
		got, _ := file.read()
		if mode := file.regularMode() & 0o777; err != nil || string(got) != step.want || mode != 0o600 {
			t.Errorf("%+v: got %q with the mode %o, error: %v", step, got, mode, err)
		}
	}
}
