package safefs

import (
	"context"
	"errors"
	"os"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/drover-io/drover/internal/testing/need"
)

func TestGroupAndSubPaths(t *testing.T) {
	need.Root(t)
	t.Chdir(t.TempDir())
	must := func(errs ...error) {
		t.Helper()
		if err := errors.Join(errs...); err != nil {
			t.Fatal(err)
		}
	}
	want := func(path string, mode, gid uint32) {
		t.Helper()
		var st unix.Stat_t
		if err := unix.Stat(path, &st); err != nil || st.Mode&0o7777 != mode || st.Gid != gid {
			t.Errorf("%s has mode %o and group %d (%v), want %o and %d", path, st.Mode, st.Gid, err, mode, gid)
		}
	}
	must(os.MkdirAll("v/d", 0o700), os.Mkdir("outside", 0o700), os.WriteFile("v/d/f", nil, 0o500),
		os.Symlink("../outside", "v/link"))

	canceled, cancel := context.WithCancel(t.Context())
	cancel()
	if err := SetGroup(canceled, "v", 7); !errors.Is(err, context.Canceled) {
		t.Errorf("got %v after cancellation", err)
	}
	want("v", 0o700, 0)

	must(SetGroup(t.Context(), "v", 7))
	want("v", 0o2770, 7)
	want("v/d/f", 0o760, 7)
	want("outside", 0o700, 0)

	must(os.Chmod("v/d/f", 0o600), SetGroup(t.Context(), "v", 7))
	must(MkdirLikeRoot("v", "d/f"), MkdirLikeRoot("v", "a/b/"))
	want("v/d/f", 0o600, 7)
	want("v/a/b", 0o2770, 7)

	for _, rel := range []string{"link/x", "../outside/x", "d/f/x"} {
		if MkdirLikeRoot("v", rel) == nil {
			t.Errorf("%s was created", rel)
		}
	}
	must(os.Remove("outside")) // it is still empty
}
