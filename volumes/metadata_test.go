package volumes

import (
	"archive/tar"
	"bytes"
	"encoding/binary"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/drover-io/drover/internal/testing/need"
)

// importEntries imports files of zeros into a volume of 1 MiB.
func importEntries(t *testing.T, entries ...tar.Header) (dir string, err error) {
	var archive bytes.Buffer
	w := tar.NewWriter(&archive)
	for _, h := range entries {
		h.Mode = 0o750
		must(t, w.WriteHeader(&h))
		_, err := w.Write(make([]byte, h.Size))
		must(t, err)
	}
	must(t, w.Close())

	dir = t.TempDir()
	if _, err = Import(t.Context(), dir, &archive, Limits{Bytes: 1 << 20}); errors.Is(err, unix.ENOTSUP) {
		need.Missing(t, "extended attributes and ACLs")
	}
	return dir, err
}

func wantXattr(t *testing.T, path, name string, want []byte) {
	t.Helper()
	got := make([]byte, 256)
	if n, err := unix.Getxattr(path, name, got); err != nil || !bytes.Equal(got[:n], want) {
		t.Errorf("%s: got %x, %v; want %x", name, got[:max(n, 0)], err, want)
	}
}

func TestImportKeepsACLs(t *testing.T) {
	const none = 1<<32 - 1
	want, err := binary.Append([]byte{2, 0, 0, 0}, binary.LittleEndian,
		[]aclEntry{{1, 7, none}, {2, 6, 7070}, {4, 4, none}, {8, 1, 0}, {16, 5, none}, {32, 0, none}})
	must(t, err)
	withEntry := func(entry string) (string, error) {
		text := "user::rwx,group::r--,other::---,mask::r-x,group:root:--x\n" + entry
		return importEntries(t, tar.Header{Name: "d/", Uname: "owner", Uid: 7070,
			PAXRecords: map[string]string{aclKey + "access": text, aclKey + "default": text}})
	}
	check := func(dir string, err error) {
		must(t, err)
		wantXattr(t, filepath.Join(dir, "d"), aclXattr+"access", want)
		wantXattr(t, filepath.Join(dir, "d"), aclXattr+"default", want)
	}

	for _, entry := range []string{"user:7070:rw-\t#effective:r--\n", "user:owner:rw-", "user:stranger:rw-:7070"} {
		check(withEntry(entry))
	}
	for _, entry := range []string{"user:stranger:rw-", "user", "mask:1:r", "user:1:q", "user::r"} {
		if _, err := withEntry(entry); !errors.Is(err, ErrArchive) {
			t.Errorf("%s: got %v, want ErrArchive", entry, err)
		}
	}

	need.Program(t, "tar")
	from, err := withEntry("user:7070:rw-")
	must(t, err)
	for _, flag := range []string{"--acls", "--xattrs"} {
		archive, err := exec.Command("tar", "-c", flag, "-C", from, ".").Output()
		must(t, err)
		to := t.TempDir()
		_, err = Import(t.Context(), to, bytes.NewReader(archive), Limits{Bytes: 1 << 20})
		check(to, err)
	}
}

func TestImportOfUnescapedAttributeNames(t *testing.T) {
	// Earlier versions start with ".", and GNU tar with "./".
	for root, want := range map[string]string{".": "user.%3D%25", "./": "user.=%"} {
		dir, err := importEntries(t, tar.Header{Name: root, Typeflag: tar.TypeDir},
			tar.Header{Name: "f", PAXRecords: map[string]string{xattrKey + "user.%3D%25": "v"}})
		must(t, err)
		wantXattr(t, filepath.Join(dir, "f"), want, []byte("v"))
	}
}

func wantAllocated(t *testing.T, dir string, files map[string]bool) {
	t.Helper()
	for name, want := range files {
		info, err := os.Stat(filepath.Join(dir, name))
		must(t, err)
		if fullyAllocated(info) != want {
			t.Errorf("%s has %d bytes of holes; want allocated = %t", name, holeBytes(info), want)
		}
	}
}

func TestPreallocatedFilesStayAllocated(t *testing.T) {
	from, _ := exported(t)
	f, err := os.Create(filepath.Join(from, "reserved"))
	must(t, err)
	must(t, unix.Fallocate(int(f.Fd()), 0, 0, 1<<20), f.Close())
	must(t, os.WriteFile(filepath.Join(from, "zeros"), make([]byte, 1<<20), 0o400))

	var archive, packed bytes.Buffer
	imported, moved, copied := t.TempDir(), t.TempDir(), t.TempDir()
	must(t, Export(t.Context(), from, &archive), Pack(t.Context(), from, nil, &packed))
	_, err = Import(t.Context(), imported, &archive, Limits{Bytes: 64 << 20})
	must(t, err, Unpack(moved, &packed, func(_, _ int64) {}), CopyVerified(t.Context(), from, copied))
	for _, dir := range []string{imported, moved, copied} {
		sameTree(t, dir, from)
		wantAllocated(t, dir, map[string]bool{"reserved": true, "zeros": true, "sparse": false, "hole": false})
	}

	dir, err := importEntries(t, tar.Header{Name: "large", Size: 2 << 20}, tar.Header{Name: "small", Size: 64 << 10})
	must(t, err)
	wantAllocated(t, dir, map[string]bool{"large": false, "small": true})
}
