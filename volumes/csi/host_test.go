package csi_test

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/drover-io/drover/internal/testing/ownnet"
	"github.com/drover-io/drover/volumes/csi"
)

// TestMain runs the tests in their own mount namespace.
func TestMain(m *testing.M) { os.Exit(ownnet.Run(m)) }

// TestLocalHost inspects a working mount, and a FUSE mount whose daemon has exited.
func TestLocalHost(t *testing.T) {
	fuse, err := unix.Open("/dev/fuse", unix.O_RDWR, 0)
	if err != nil {
		t.Skip("requires FUSE:", err)
	}
	dir := t.TempDir()
	alive, dead := filepath.Join(dir, "a"), filepath.Join(dir, "a b")
	must(0, errors.Join(os.Mkdir(alive, 0o700), os.Mkdir(dead, 0o700), unix.Mount("tmpfs", alive, "tmpfs", 0, ""),
		unix.Mount("test", dead, "fuse", 0, fmt.Sprintf("fd=%d,rootmode=40000,user_id=0,group_id=0", fuse)),
		unix.Close(fuse)))
	var host csi.LocalHost
	if all, one := must(host.Mounts(dir)), must(host.Mounts(alive)); len(all) != 2 || all[0].Path != dead ||
		len(one) != 1 {
		t.Errorf("mounts: %v and %v", all, one)
	}
	for path, want := range map[string]error{alive: nil, dead: csi.ErrDeadMount} {
		if err := host.Check(t.Context(), path); !errors.Is(err, want) {
			t.Errorf("check %s: got %v, want %v", path, err, want)
		}
		must(0, errors.Join(host.Unmount(t.Context(), path), host.Unmount(t.Context(), path)))
	}
	if left := must(host.Mounts(dir)); left != nil {
		t.Errorf("still mounted: %v", left)
	}
}
