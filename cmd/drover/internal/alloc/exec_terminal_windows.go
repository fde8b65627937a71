package alloc

import (
	"errors"
	"io"
	"os"
	"time"

	"golang.org/x/sys/windows"
	"golang.org/x/term"

	"github.com/drover-io/drover/cmd/drover/internal/cli"
)

// watchSize returns a channel that receives whenever the terminal may have been resized. Windows has no signal for
// that.
func watchSize() (changed <-chan time.Time, stop func()) {
	ticker := time.NewTicker(250 * time.Millisecond)
	return ticker.C, ticker.Stop
}

// makeRaw puts a console into raw mode. It returns the reader of its keys, and a function that restores the mode.
func makeRaw(tty *os.File) (keys io.Reader, restore func(), err error) {
	saved, err := term.MakeRaw(int(tty.Fd()))
	if err != nil {
		return nil, nil, err
	}

	restoreOutput := cli.AddConsoleMode(windows.DISABLE_NEWLINE_AUTO_RETURN)
	return rawConsole{tty}, func() {
		restoreOutput()
		_ = term.Restore(int(tty.Fd()), saved) // a failure cannot be handled
	}, nil
}

// rawConsole passes on Ctrl-Z, which package os reports as the end of a console's input.
type rawConsole struct{ file *os.File }

// Read implements io.Reader.
func (c rawConsole) Read(p []byte) (int, error) {
	n, err := c.file.Read(p)
	if errors.Is(err, io.EOF) {
		return copy(p, "\x1a"), nil
	}
	return n, err
}

// terminalSize returns the size of the console's window, which only an output handle has.
func terminalSize(*os.File) (width, height int, err error) {
	if width, height, err = term.GetSize(int(windows.Stdout)); err == nil {
		return width, height, nil
	}
	return term.GetSize(int(windows.Stderr))
}
