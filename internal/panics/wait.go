package panics

import "sync"

// Wait waits for wg unless the caller is panicking. It must be deferred directly.
//
// A deferred wg.Wait holds up a panic for as long as the goroutines run. The process would then continue without the
// caller's loop, and report nothing.
func Wait(wg *sync.WaitGroup) {
	if p := recover(); p != nil {
		panic(p) // the trace includes the original stack
	}
	wg.Wait()
}
