package safefs

import (
	"os"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/drover-io/drover/internal/testing/need"
	"github.com/drover-io/drover/internal/testing/ownnet"
)

// TestMain gives the tests their own mount namespace. The root of a user namespace could not change groups.
func TestMain(m *testing.M) {
	if os.Geteuid() != 0 {
		os.Exit(m.Run())
	}
	os.Exit(ownnet.Run(m))
}

func mount(t *testing.T, source, target, fsType string, flags uintptr) {
	t.Helper()
	need.Root(t)
	check(t, os.MkdirAll(target, 0o700), unix.Mount(source, target, fsType, flags, ""))
	t.Cleanup(func() { _ = unix.Unmount(target, unix.MNT_DETACH) }) // the test may have unmounted it
}

func TestRemoveTreeKeepsMountedFiles(t *testing.T) {
	for _, remove := range []func(string) error{RemoveTree, removeByMountTable} {
		task, host := taskAndHost(t)
		neighbor := task + "2"
		for _, target := range []string{task + "/a volume", task + "/sub", neighbor} {
			mount(t, host, target, "", unix.MS_BIND)
		}

		check(t, remove(task+"/sub"), remove(task))
		if _, err := os.Lstat(task); err == nil {
			t.Error("the tree remains")
		}
		wantMode(t, neighbor+"/file", 0o600)
	}
}

func TestSetGroupSkipsOtherFileSystems(t *testing.T) {
	task, _ := taskAndHost(t)
	mount(t, "tmpfs", task+"/sub", "tmpfs", 0)
	check(t, os.WriteFile(task+"/sub/secret", nil, 0o600))

	check(t, SetGroup(t.Context(), task, 7))
	wantMode(t, task+"/sub/secret", 0o600)
}
