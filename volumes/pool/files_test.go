package pool

import (
	"bytes"
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/sys/unix"
)

func TestOpenSnapshotIsNotOverwritten(t *testing.T) {
	p, _, s := primaryAndReplica(t)
	f, _, err := p.openSnapshot(filepath.Join(p.root, vol), s.Name)
	check(t, err)
	defer f.Close()

	check(t, p.PruneBases(t.Context(), vol))
	write(t, p.mount(vol), "file", "later write")
	p.checkpoint()
	if data, err := contents(f); err != nil || bytes.Contains(data, []byte("later write")) {
		t.Errorf("the reader's image has changed (%v)", err)
	}
}

func TestExtendNeverShrinksAnImage(t *testing.T) {
	f, err := os.CreateTemp(t.TempDir(), "")
	check(t, err)
	defer f.Close()

	check(t, errors.Join(f.Truncate(2), simulatedPool(t).extend(f, 1)))
	if size, err := f.Seek(0, io.SeekEnd); size != 2 {
		t.Errorf("the image has %d bytes (%v)", size, err)
	}
}

func TestUnreadableImageIsNotReplaced(t *testing.T) {
	p := simulatedPool(t)
	check(t, p.SetRecord(t.Context(), vol, nil))
	check(t, os.Symlink(liveFile, filepath.Join(p.root, vol, liveFile)))

	wantErr(t, p.Create(t.Context(), vol, MinCapacity, nil), unix.ELOOP)
}

func TestNextUseCompletesFailedRenames(t *testing.T) {
	p := simulatedPool(t)
	var renames []renaming
	for _, id := range unit {
		check(t, p.SetRecord(t.Context(), id, nil))
		dir := filepath.Join(p.root, id)
		write(t, dir, "next", "new")
		renames = append(renames, renaming{filepath.Join(dir, "next"), filepath.Join(dir, recordFile)})
	}

	obstacle := renames[1].To
	check(t, errors.Join(os.Remove(obstacle), os.Mkdir(obstacle, 0o700)))
	if p.renameAllLocked(renames) == nil {
		t.Fatal("a file has replaced a directory")
	}

	check(t, os.Remove(obstacle))
	if got, err := p.Record(t.Context(), unit[1]); string(got) != "new" {
		t.Errorf("the record is %q (%v)", got, err)
	}
}

func TestHandlesCannotNameOtherMounts(t *testing.T) {
	p := simulatedPool(t)
	root := p.create(vol, MinCapacity)
	const handle = "/../" + vol

	_, mountErr := p.MountAll(t.Context(), []string{vol}, handle)
	unmountErr := p.UnmountSnapshot(t.Context(), vol, handle)
	if mountErr == nil || unmountErr == nil || !p.IsMounted(root) {
		t.Errorf("mounting returns %v, and unmounting %v", mountErr, unmountErr)
	}
}

func TestSuperblockErrors(t *testing.T) {
	dir := t.TempDir()
	for magicAndState, want := range map[string]bool{
		"\x53\xef\x01\x00": false, "\x53\xef\x03\x00": true, "\x00\x00\x01\x00": true,
	} {
		write(t, dir, liveFile, strings.Repeat("\x00", 1024+0x38)+magicAndState)
		if got := superblockHasErrors(filepath.Join(dir, liveFile)); got != want {
			t.Errorf("%x: got %t, want %t", magicAndState, got, want)
		}
	}
}
