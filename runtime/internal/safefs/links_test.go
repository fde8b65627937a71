package safefs

import (
	"os"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/drover-io/drover/internal/errs"
	"github.com/drover-io/drover/internal/testing/linkswap"
	"github.com/drover-io/drover/internal/testing/memdir"
	"github.com/drover-io/drover/runtime/diskspace"
)

func TestOperationsFollowNoLinks(t *testing.T) {
	uid, gid := os.Getuid(), os.Getgid()
	for name, op := range map[string]func(dir string) error{
		"remove":   RemoveTree,
		"usage":    func(dir string) error { _, err := diskspace.Measure(t.Context(), dir); return err },
		"owner":    func(dir string) error { return ReplaceOwner(dir, "a/b", uid, uid, gid) },
		"group":    func(dir string) error { return SetGroup(t.Context(), dir, gid) },
		"sub-path": func(dir string) error { return MkdirLikeRoot(dir, "a/b/new") },
		"mkdir":    func(dir string) error { return MkdirWithGroup(dir, "a/b/new", gid, 0o777) },
		"mode": func(dir string) error {
			return SetOwnerAndMode(dir, "a/b", uid, gid, func(uint32, bool) uint32 { return 0o777 })
		},
		"open": func(dir string) error {
			f, err := Open(dir, "a/b/file", unix.O_CREAT|unix.O_RDWR, 0o600)
			return errs.First(err, f.Close())
		},
	} {
		t.Run(name, func(t *testing.T) { linkswap.Run(t, "", "a/b/file", op) })
	}
}

func TestReplaceOwnerLimitsTheDepth(t *testing.T) {
	for levels, want := range map[int]bool{50: true, maxDepth: false} {
		dir := memdir.TempDir(t)
		check(t, os.Mkdir(dir+"/tree", 0o700))
		linkswap.Nest(t, dir+"/tree", levels)

		if err := ReplaceOwner(dir, "tree", os.Getuid(), -1, -1); (err == nil) != want {
			t.Errorf("%d levels: got %v, want success = %t", levels, err, want)
		}
	}
}
