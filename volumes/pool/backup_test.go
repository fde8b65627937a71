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
	for name, tc := range map[string]struct {
		ids                  []string
		slowFlushes, freezes int
	}{
		"idle":                   {[]string{vol}, 0, 1},
		"burst":                  {[]string{vol}, maxFlushPasses, 1},
		"always busy":            {[]string{vol}, 100, 0},
		"always busy, in a unit": {unit, 100, 1},
	} {
		t.Run(name, func(t *testing.T) {
			simtime.Test(t, func(t *testing.T) {
				p := simulatedPool(t)
				for _, id := range tc.ids {
					write(t, p.create(id, MinCapacity), "file", "data")
				}
				sys := &observedSystem{system: p.sys, afterFlush: func() {
					if tc.slowFlushes > 0 {
						tc.slowFlushes--
						time.Sleep(maxPause)
					}
				}}
				p.sys = sys

				dirs, frozen, err := p.MountForBackup(t.Context(), tc.ids, "test")
				check(t, err)
				if sys.freezes != tc.freezes || frozen != (tc.freezes > 0) {
					t.Errorf("got %d freezes and frozen = %t, want %d freezes", sys.freezes, frozen, tc.freezes)
				}
				if got, err := os.ReadFile(filepath.Join(dirs[0], "file")); string(got) != "data" {
					t.Errorf("the file has %q (%v)", got, err)
				}
			})
		})
	}
}
