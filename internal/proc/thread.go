package proc

import (
	"runtime"
	"sync"

	"golang.org/x/sys/unix"
)

// RunLocked runs fn on a dedicated OS thread that exits when fn returns, so that no other goroutine inherits the
// namespaces that fn entered. It never uses the main thread, which cannot exit and whose namespaces /proc/self reports
// for the whole process.
func RunLocked(fn func()) {
	var wg sync.WaitGroup
	wg.Go(func() {
		runtime.LockOSThread()
		if unix.Gettid() == unix.Getpid() {
			RunLocked(fn) // the main thread stays locked, so this call gets another thread
			runtime.UnlockOSThread()
			return
		}
		fn() // the thread stays locked, so it exits with the goroutine
	})
	wg.Wait()
}
