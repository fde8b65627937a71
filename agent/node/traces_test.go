package node

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
)

func TestOwnMount(t *testing.T) {
	for _, c := range []struct {
		path, fsType string
		own          bool
	}{
		{"client/allocs/a/web/secrets", "tmpfs", true},
		{"containerd/tasks/a-web/m0", "ext4", true},
		{"client/allocs", "ext4", false},
		{"containerd/root", "ext4", false},
		{"containerd/root/io.containerd.snapshotter.v1.overlayfs", "xfs", false},
		{"volumes", "ext4", false},
		{"volumes/db/data/wal", "tmpfs", false},
	} {
		if got := ownMount(c.path, c.fsType); got != c.own {
			t.Errorf("%+v: got %v", c, got)
		}
	}
}

func TestForwardingConfigured(t *testing.T) {
	for text, want := range map[string]bool{
		"#net.ipv4.ip_forward=1\n":            false,
		"net.ipv4.ip_forward = 0\n":           false,
		"vm.x = 1\nnet.ipv4.ip_forward = 1\n": true,
		"net/ipv4/conf/all/forwarding=1":      true,
	} {
		root := t.TempDir()
		file := filepath.Join(root, "etc/sysctl.d/99-router.conf")
		err := errors.Join(os.MkdirAll(filepath.Dir(file), 0o755), os.WriteFile(file, []byte(text), 0o644))
		if err != nil {
			t.Fatal(err)
		}
		if got := forwardingConfigured(root); (got == file) != want {
			t.Errorf("%q: got %q", text, got)
		}
	}
}
