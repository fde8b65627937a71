//go:build !linux

package alloc

import "io"

// newInterruptibleReader wraps r so that Close interrupts a blocked Read. These systems cannot poll a terminal, so a
// goroutine reads it.
func newInterruptibleReader(r io.Reader) io.Reader {
	pr, pw := io.Pipe()
	go func() { // ends with the first input after Close, or with the process
		_, err := io.Copy(pw, r)
		pw.CloseWithError(err)
	}()
	return pr
}
