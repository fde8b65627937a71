package fleet

import (
	"fmt"

	"golang.org/x/sys/unix"
)

// RaiseFileLimit raises the open file limit to the hard limit, because every agent has its own connections. It returns
// an error if that is less than want.
func RaiseFileLimit(want uint64) error {
	var lim unix.Rlimit
	if err := unix.Getrlimit(unix.RLIMIT_NOFILE, &lim); err != nil {
		return fmt.Errorf("read the open file limit: %w", err)
	}
	lim.Cur = lim.Max
	if err := unix.Setrlimit(unix.RLIMIT_NOFILE, &lim); err != nil {
		return fmt.Errorf("raise the open file limit to %d: %w", lim.Max, err)
	}
	if lim.Cur < want {
		return fmt.Errorf("the open file limit is %d, but %d are needed; raise it with ulimit -n", lim.Cur, want)
	}
	return nil
}
