package containerd

import (
	"errors"
	"os"
	"testing"

	"golang.org/x/sys/unix"
)

// writePing creates dir/ping with cap_net_raw=ep, and returns a function that reports whether it still has that.
func writePing(t *testing.T, dir string) (privileged func() bool) {
	t.Helper()
	if err := writeTaskFile(dir+"/ping", ""); err != nil {
		t.Fatal(err)
	}
	if err := unix.Setxattr(dir+"/ping", capabilityAttr, []byte{0: 1, 3: 2, 5: 0x20, 19: 0}, 0); err != nil {
		t.Skipf("cannot set file capabilities: %v", err)
	}

	return func() bool {
		_, err := unix.Getxattr(dir+"/ping", capabilityAttr, nil)
		return err == nil
	}
}

func TestAdaptRootFS(t *testing.T) {
	root := t.TempDir()
	privileged := writePing(t, root+"/usr/bin")
	if err := errors.Join(os.Mkdir(root+"/etc", 0o755), os.Symlink("usr/bin", root+"/bin")); err != nil {
		t.Fatal(err)
	}

	for _, bounding := range [][]string{{"CAP_NET_RAW"}, nil} {
		if err := adaptRootFS(root, bounding, nil); err != nil || privileged() != (bounding != nil) {
			t.Errorf("with %v: ping has its capability: %t, error: %v", bounding, privileged(), err)
		}
	}
	for _, name := range []string{"/.dockerenv", "/etc/mtab"} {
		if _, err := os.Lstat(root + name); err != nil {
			t.Error(err)
		}
	}
}

func TestAdaptRootFSStaysInTheImage(t *testing.T) {
	root, outside := t.TempDir(), t.TempDir()
	privileged := writePing(t, outside)
	err := errors.Join(os.Symlink(outside, root+"/bin"), os.Symlink(outside, root+"/etc"),
		os.Symlink(outside+"/new", root+"/.dockerenv"), os.Symlink("usr", root+"/usr"), adaptRootFS(root, nil, nil))
	if err != nil {
		t.Fatal(err)
	}

	if entries, err := os.ReadDir(outside); len(entries) != 1 || !privileged() {
		t.Errorf("files outside the image have changed: %v, %v", entries, err)
	}
}
