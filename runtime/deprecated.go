package runtime

import "golang.org/x/sys/unix"

// PunctualThread resets the timer slack of the calling thread to the Linux default of 50 µs. It does nothing if the
// kernel refuses.
//
// Deprecated: The agent no longer changes the timer slack of its threads.
func PunctualThread() {
	const defaultSlackNanos = 50_000
	_ = unix.Prctl(unix.PR_SET_TIMERSLACK, defaultSlackNanos, 0, 0, 0)
}
