//go:build unix

package alloc

import (
	"io"
	"os"
	"os/signal"
	"syscall"

	"golang.org/x/term"
)

// watchSize returns a channel that receives whenever the terminal may have been resized.
func watchSize() (changed <-chan os.Signal, stop func()) {
	signals := make(chan os.Signal, 1)
	signal.Notify(signals, syscall.SIGWINCH)
	return signals, func() { signal.Stop(signals) }
}

// makeRaw puts a terminal into raw mode. It returns the reader of its keys, and a function that restores the mode.
func makeRaw(tty *os.File) (keys io.Reader, restore func(), err error) {
	saved, err := term.MakeRaw(int(tty.Fd()))
	return tty, func() { _ = term.Restore(int(tty.Fd()), saved) }, err // a failure to restore cannot be handled
}

func terminalSize(tty *os.File) (width, height int, err error) { return term.GetSize(int(tty.Fd())) }
