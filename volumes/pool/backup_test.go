package pool

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/drover-io/drover/internal/testing/simtime"
)

// observedSystem calls a function after each flush, and counts the freezes.
type observedSystem struct {
	system
	afterFlush func()
	freezes    int
}

func (s *observedSystem) flush(image, dir string) error {
	defer s.afterFlush()
	return s.system.flush(image, dir)
}

func (s *observedSystem) whileFrozen(dirs []string, f func() error) error {
	s.freezes++
	return s.system.whileFrozen(dirs, f)
}

// Backups skip files by their times, so they must not see the time of a write without its data.
func TestFrozenBackupHasTheDataOfEveryTimestamp(t *testing.T) {
	bothKinds(t, func(t *testing.T, newPool func() *testPool) {
		p := newPool()
		root := p.create(vol, 32<<20)
		write(t, root, "file", "0")
		version := 0
		p.sys = &observedSystem{system: p.sys, afterFlush: func() {
			version++
			f, err := os.OpenFile(filepath.Join(root, "file"), os.O_WRONLY, 0)
			check(t, err)
			_, err = fmt.Fprint(f, version)
			check(t, errors.Join(err, f.Close()))
		}}

		dirs, err := p.MountAll(t.Context(), []string{vol}, "test")
		check(t, err)
		got, err := os.ReadFile(filepath.Join(dirs[0], "file"))
		check(t, errors.Join(err, p.UnmountSnapshot(t.Context(), vol, "test")))
		if string(got) != fmt.Sprint(version) {
			t.Errorf("the file has version %s, want %d", got, version)
		}
	})
}

func TestBusyVolumesAreFrozenForABackup(t *testing.T) {
	for _, ids := range [][]string{{vol}, unit} {
		simtime.Test(t, func(t *testing.T) {
			p := simulatedPool(t)
			var root string
			for _, id := range ids {
				root = p.create(id, MinCapacity)
			}
			sys := &observedSystem{system: p.sys, afterFlush: func() {
				write(t, root, "file", time.Now().String())
				time.Sleep(maxPause)
			}}
			p.sys = sys

			if _, err := p.MountAll(t.Context(), ids, "test"); err != nil || sys.freezes != 1 {
				t.Errorf("%v: got %d freezes and error %v, want one freeze", ids, sys.freezes, err)
			}
		})
	}
}

func (p *testPool) backUp() {
	_, err := p.MountAll(p.t.Context(), []string{vol}, "test")
	check(p.t, errors.Join(err, p.UnmountSnapshot(p.t.Context(), vol, "test")))
}

func (p *testPool) wantNewLineage(after string, want bool, do func()) {
	p.t.Helper()
	before := p.Lineage(vol)
	do()
	if got := p.Lineage(vol) != before; got != want {
		p.t.Errorf("new lineage after %s: got %t, want %t", after, got, want)
	}
}

func TestLineage(t *testing.T) {
	bothKinds(t, func(t *testing.T, newPool func() *testPool) {
		p, ctx := newPool(), t.Context()
		p.create(vol, MinCapacity)
		p.wantNewLineage("ordinary use", false, func() {
			p.snapshot("s", Manual)
			for range 2 {
				write(t, p.mount(vol), "file", "data")
				p.backUp()
				check(t, p.Unmount(ctx, vol))
				p.backUp()
			}
		})

		p.wantNewLineage("a restore", true, func() { check(t, p.Restore(ctx, vol, "s", "kept")) })
		p.wantNewLineage("a failover", true, func() {
			_, err := p.Demote(ctx, vol, "", "lost")
			check(t, errors.Join(err, p.Promote(ctx, vol, "s")))
		})
		p.wantNewLineage("a restart", true, p.restart)
	})
}

func TestCrashEndsTheLineage(t *testing.T) {
	const ioctlShutdown, noLogFlush = 0x8004587d, 2 // EXT4_IOC_SHUTDOWN
	p := realPool(t, minImageSize)
	root, err := os.Open(p.create(vol, 32<<20))
	check(t, err)
	check(t, errors.Join(unix.IoctlSetPointerInt(int(root.Fd()), ioctlShutdown, noLogFlush), root.Close()))
	check(t, p.sys.unmount(t.Context(), filepath.Join(p.root, vol, liveFile), root.Name()))

	p.wantNewLineage("a backup of a crashed volume", true, p.backUp)
	p.wantNewLineage("its recovery", true, func() { p.mount(vol) })
}
