package pool

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/drover-io/drover/internal/testing/simtime"
)

// observedSystem calls a function after each flush, and counts the freezes.
type observedSystem struct {
	system
	afterFlush func()
	freezes    int
	timeOut    bool // makes freezes fail
}

func (s *observedSystem) flush(image, dir string) error {
	defer s.afterFlush()
	return s.system.flush(image, dir)
}

func (s *observedSystem) whileFrozen(dirs []string, f func() error) error {
	s.freezes++
	if s.timeOut {
		time.Sleep(maxPause)
		return errors.New("writes resumed")
	}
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

		dirs, frozen, err := p.MountForBackup(t.Context(), []string{vol}, "test")
		check(t, err)
		got, err := os.ReadFile(filepath.Join(dirs[0], "file"))
		check(t, errors.Join(err, p.UnmountSnapshot(t.Context(), vol, "test")))
		if !frozen {
			t.Skip("the disk is too busy for a freeze")
		}
		if string(got) != fmt.Sprint(version) {
			t.Errorf("the file has version %s, want %d", got, version)
		}
	})
}

func TestBackupAvoidsALongFreeze(t *testing.T) {
	one := []string{vol}
	for name, tc := range map[string]struct {
		ids                    []string
		slowFlushes, freezes   int
		timeOut, frozen, fails bool
	}{
		"idle":                   {ids: one, freezes: 1, frozen: true},
		"burst":                  {ids: one, slowFlushes: maxCatchUpPasses, freezes: 1, frozen: true},
		"always busy":            {ids: one, slowFlushes: 100},
		"always busy, in a unit": {ids: unit, slowFlushes: 100, freezes: 1, frozen: true},
		"timeout":                {ids: one, timeOut: true, freezes: 1},
		"timeout in a unit":      {ids: unit, timeOut: true, freezes: 1, fails: true},
	} {
		t.Run(name, func(t *testing.T) {
			simtime.Test(t, func(t *testing.T) {
				p := simulatedPool(t)
				var root string
				for _, id := range tc.ids {
					root = p.create(id, MinCapacity)
				}
				sys := &observedSystem{system: p.sys, timeOut: tc.timeOut, afterFlush: func() {
					if tc.slowFlushes > 0 {
						tc.slowFlushes--
						write(t, root, fmt.Sprint("file", tc.slowFlushes), "data")
						time.Sleep(maxPause)
					}
				}}
				p.sys = sys

				_, frozen, err := p.MountForBackup(t.Context(), tc.ids, "test")
				if sys.freezes != tc.freezes || frozen != tc.frozen || (err != nil) != tc.fails {
					t.Errorf("got %d freezes, frozen = %t and error %v, want %+v", sys.freezes, frozen, err, tc)
				}
			})
		})
	}
}
