package node

import "testing"

func TestTaskMemoryLimit(t *testing.T) {
	for _, c := range []struct{ offered, reserved, want int }{
		{400, 0, 300}, {1000, 0, 750}, {16000, 0, 15584}, {15900, 100, 15584}, {14000, 2000, 14000},
	} {
		if got := taskMemoryLimit(c.offered, c.reserved); got != c.want {
			t.Errorf("taskMemoryLimit(%d, %d) = %d, want %d", c.offered, c.reserved, got, c.want)
		}
	}
}
