package exec

import (
	"fmt"
	"os"
	"strconv"

	"golang.org/x/sys/unix"

	"github.com/drover-io/drover/runtime"
)

// openTerminal creates a pseudo-terminal. The master supports read deadlines.
func openTerminal() (master, slave *os.File, err error) {
	fd, err := unix.Open("/dev/ptmx", unix.O_RDWR|unix.O_NOCTTY|unix.O_CLOEXEC|unix.O_NONBLOCK, 0)
	if err != nil {
		return nil, nil, fmt.Errorf("open a terminal: %w", err)
	}
	master = os.NewFile(uintptr(fd), "ptmx")
	defer func() {
		if err != nil {
			_ = master.Close() // never used
		}
	}()
	n, err := unix.IoctlGetInt(fd, unix.TIOCGPTN)
	if err != nil {
		return nil, nil, fmt.Errorf("find the terminal's name: %w", err)
	}
	if err := unix.IoctlSetPointerInt(fd, unix.TIOCSPTLCK, 0); err != nil {
		return nil, nil, fmt.Errorf("unlock the terminal: %w", err)
	}
	name := "/dev/pts/" + strconv.Itoa(n)
	// os.OpenFile would make it non-blocking, which the command would inherit.
	slaveFD, err := unix.Open(name, unix.O_RDWR|unix.O_NOCTTY|unix.O_CLOEXEC, 0)
	if err != nil {
		return nil, nil, fmt.Errorf("open the terminal %s: %w", name, err)
	}
	return master, os.NewFile(uintptr(slaveFD), name), nil
}

// forwardResizes applies terminal size changes until done is closed.
func forwardResizes(tty *os.File, sizes <-chan runtime.TTYSize, done <-chan struct{}) {
	for {
		select {
		case <-done:
			return
		case size, open := <-sizes:
			if !open {
				return
			}
			resize(tty, size)
		}
	}
}

func resize(tty *os.File, size runtime.TTYSize) {
	conn, err := tty.SyscallConn()
	if err != nil {
		return // closed
	}
	_ = conn.Control(func(fd uintptr) { // a failed resize is harmless
		_ = unix.IoctlSetWinsize(int(fd), unix.TIOCSWINSZ, &unix.Winsize{Row: uint16(size.Rows),
			Col: uint16(size.Columns)})
	})
}
