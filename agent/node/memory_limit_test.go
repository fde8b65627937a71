package node

import "testing"

func TestTaskMemoryLimit(t *testing.T) {
	for _, c := range []struct{ offered, reserved, limit, margin int }{
		{400, 0, 320, 80}, {1000, 0, 800, 200}, {16000, 0, 15584, 416}, {15900, 100, 15584, 416},
		{14000, 2000, 14000, 416},
	} {
		if limit, margin := taskMemoryLimit(c.offered, c.reserved); limit != c.limit || margin != c.margin {
			t.Errorf("taskMemoryLimit(%d, %d) = %d, %d, want %d, %d", c.offered, c.reserved, limit, margin, c.limit,
				c.margin)
		}
	}
}
