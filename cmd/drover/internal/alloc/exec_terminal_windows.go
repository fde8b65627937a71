package alloc

import (
	"bytes"
	"io"
	"os"
	"time"
	"unicode/utf16"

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
	return &rawConsole{handle: windows.Handle(tty.Fd())}, func() {
		restoreOutput()
		_ = term.Restore(int(tty.Fd()), saved) // a failure cannot be handled
	}, nil
}

// rawConsole reads the keys of a console as UTF-8. Package os would take Ctrl-Z, and a read without characters, for
// the end of the input.
type rawConsole struct {
	handle  windows.Handle
	pending bytes.Buffer
}

// Read implements io.Reader.
func (c *rawConsole) Read(p []byte) (int, error) {
	const batch = 1024

	var units []uint16
	for c.pending.Len() == 0 {
		var buf [batch]uint16
		var n uint32
		if err := windows.ReadConsole(c.handle, &buf[0], batch, &n, nil); err != nil {
			return 0, err
		}

		units = append(units, buf[:n]...)
		if n > 0 && !startsSurrogatePair(buf[n-1]) {
			c.pending.WriteString(string(utf16.Decode(units)))
		}
	}
	return c.pending.Read(p)
}

func startsSurrogatePair(unit uint16) bool { return unit >= 0xd800 && unit < 0xdc00 }

// terminalSize returns the size of the console's window, which only an output handle has.
func terminalSize(*os.File) (width, height int, err error) {
	if width, height, err = term.GetSize(int(windows.Stdout)); err == nil {
		return width, height, nil
	}
	return term.GetSize(int(windows.Stderr))
}
