package edge

import (
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"os"
	"sync"
	"sync/atomic"

	"golang.org/x/sys/unix"
)

// link is a connection to an edge.
type link struct {
	conn *net.UnixConn
	pid  int
	fd   int // of the process: its number may be another's later
	in   *json.Decoder
	sent View
	has  map[door]bool // sockets that it has
	ran  bool          // before this agent, and knows a table

	unwatch func()      // stops the watchdog and waits for it; nil without one
	hung    atomic.Bool // the watchdog has killed the edge

	mu        sync.Mutex
	asked     bool // a greeting or a response is due
	writing   bool // a message is being written, which lasts until the edge reads it
	responses int
}

func dial(path string, pid int) (*link, error) {
	conn, err := net.DialUnix("unix", nil, &net.UnixAddr{Net: "unix", Name: path})
	if err != nil {
		return nil, err
	}
	l := &link{conn: conn, pid: pid, fd: -1, in: json.NewDecoder(conn), has: map[door]bool{}, asked: true}
	if pid == 0 {
		l.pid, err = listener(conn)
	}
	if err == nil {
		l.fd, err = unix.PidfdOpen(l.pid, 0)
	}
	if err != nil {
		return nil, errors.Join(fmt.Errorf("find out who listens at %s: %w", path, err), l.Close())
	}
	return l, nil
}

// listener asks the kernel which process listens at the other end.
func listener(conn *net.UnixConn) (pid int, err error) {
	raw, err := conn.SyscallConn()
	if err != nil {
		return 0, err
	}
	var cred *unix.Ucred
	var failed error
	if err := raw.Control(func(fd uintptr) {
		cred, failed = unix.GetsockoptUcred(int(fd), unix.SOL_SOCKET, unix.SO_PEERCRED)
	}); err != nil {
		return 0, err
	}
	if failed != nil {
		return 0, failed
	}
	return int(cred.Pid), nil
}

// runs reports whether the edge is a program.
func (l *link) runs(exe string) bool {
	want, err := os.Stat(exe)
	its, gone := os.Stat(fmt.Sprintf("/proc/%d/exe", l.pid))
	return err == nil && gone == nil && os.SameFile(want, its)
}

// tell says what has changed since it was last told something, and which sockets the edge is to have. An answer is due
// then.
func (l *link) tell(v View, open doors, number int, count bool) error {
	if l.ran && v.Old {
		v.Table = nil
	}
	c := diff(l.sent, v)
	c.Number, c.Count = number, count
	var files []*os.File
	for d, f := range open {
		c.Doors = append(c.Doors, d.String())
		if !l.has[d] {
			files = append(files, f)
		}
	}
	c.Files = len(files)
	message, err := json.Marshal(c) // first, because the time that it takes is not the edge's
	if err != nil {
		return err
	}
	l.update(func() { l.asked, l.writing = true, true })
	defer l.update(func() { l.writing = false })
	if c.Files > 0 {
		if err := sendFiles(l.conn, files); err != nil {
			return fmt.Errorf("hand sockets over: %w", l.explain(err))
		}
	}
	clear(l.has)
	for d := range open {
		l.has[d] = true
	}
	l.sent = v
	_, err = l.conn.Write(append(message, '\n'))
	return l.explain(err)
}

// greet takes the sockets that the edge has.
func (l *link) greet() ([]*os.File, error) {
	m := &mail{UnixConn: l.conn}
	_, err := m.Read(make([]byte, 1))
	l.responded()
	return m.collect(maxDoors), l.explain(err)
}

func (l *link) hear() (s said, err error) {
	err = l.in.Decode(&s)
	l.responded()
	return s, l.explain(err)
}

func (l *link) responded() { l.update(func() { l.asked, l.responses = false, l.responses+1 }) }

func (l *link) update(change func()) {
	l.mu.Lock()
	defer l.mu.Unlock()
	change()
}

// due reports whether the agent is waiting for the edge, and how often the edge has responded.
func (l *link) due() (waiting bool, responses int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.asked || l.writing, l.responses
}

// explain replaces an error of the connection that the watchdog has caused.
func (l *link) explain(err error) error {
	if err != nil && l.hung.Load() {
		return errHung
	}
	return err
}

func (l *link) signalKill() error {
	if err := unix.PidfdSendSignal(l.fd, unix.SIGKILL, nil, 0); !errors.Is(err, unix.ESRCH) {
		return err
	}
	return nil
}

func (l *link) kill() error { return errors.Join(l.signalKill(), l.Close()) }

// Close hangs up.
func (l *link) Close() error {
	if l.unwatch != nil {
		l.unwatch()
	}
	if l.fd >= 0 {
		_ = unix.Close(l.fd)
		l.fd = -1
	}
	return ignoreClosed(l.conn.Close())
}
