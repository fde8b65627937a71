package atomicfile

import (
	"errors"
	"os"
	"time"

	"golang.org/x/sys/windows"
)

// renameTimeout limits the wait for other processes to close a file.
const renameTimeout = 2 * time.Second

// rename retries, because Windows cannot replace a file while another command or a virus scanner has it open.
func rename(from, to string) error {
	for start := time.Now(); ; time.Sleep(10 * time.Millisecond) {
		err := os.Rename(from, to)
		inUse := errors.Is(err, windows.ERROR_ACCESS_DENIED) || errors.Is(err, windows.ERROR_SHARING_VIOLATION)
		if !inUse || time.Since(start) > renameTimeout {
			return err
		}
	}
}

// SyncDir does nothing, because Windows cannot flush a directory.
func SyncDir(string) error { return nil }
