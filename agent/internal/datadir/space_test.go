package datadir

import "testing"

func TestSpaceReserve(t *testing.T) {
	const gib = 1 << 30
	for _, c := range []struct {
		free, total, freeFiles, files uint64
		ok                            bool
	}{
		{10 * gib, 100 * gib, 1e6, 1e7, true},
		{maxReserve, 100 * gib, 1e6, 1e7, true},
		{maxReserve - 1, 100 * gib, 1e6, 1e7, false},
		{7 << 20, 64 << 20, 1e6, 1e7, true}, // a small disk reserves a tenth
		{6 << 20, 64 << 20, 1e6, 1e7, false},
		{10 * gib, 100 * gib, 999, 1e7, false},
		{10 * gib, 100 * gib, 0, 0, true}, // a file system without an inode limit
	} {
		if err := checkSpace("/d", c.free, c.total, c.freeFiles, c.files); (err == nil) != c.ok {
			t.Errorf("%+v: got %v", c, err)
		}
	}
	if err := CheckFreeSpace(t.TempDir()); err != nil {
		t.Skip("this machine's disk is nearly full: ", err)
	}
}
