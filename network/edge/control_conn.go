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

// controlConn is the agent's connection to an edge.
type controlConn struct {
	conn    *net.UnixConn
	pid     int
	pidfd   int // a pidfd, because the PID may be reused
	decoder *json.Decoder
	sent    View
	sockets map[listenAddr]bool // the sockets that the edge has
	adopted bool                // the edge was already running before this agent, so it has a table

	stopWatchdog func()      // stops the watchdog and waits for it; nil without one
	hung         atomic.Bool // the watchdog has killed the edge

	mu        sync.Mutex
	awaiting  bool // a greeting or a response is outstanding
	writing   bool // a write is in progress, which blocks until the edge reads
	responses int
}

func dial(path string, pid int) (*controlConn, error) {
	conn, err := net.DialUnix("unix", nil, &net.UnixAddr{Net: "unix", Name: path})
	if err != nil {
		return nil, err
	}
	c := &controlConn{conn: conn, pid: pid, pidfd: -1, decoder: json.NewDecoder(conn), sockets: map[listenAddr]bool{},
		awaiting: true}
	if pid == 0 {
		c.pid, err = peerPID(conn)
	}
	if err == nil {
		c.pidfd, err = unix.PidfdOpen(c.pid, 0)
	}
	if err != nil {
		return nil, errors.Join(fmt.Errorf("identify the process that listens at %s: %w", path, err), c.Close())
	}
	return c, nil
}

// peerPID returns the PID of the process that listens at the other end.
func peerPID(conn *net.UnixConn) (pid int, err error) {
	raw, err := conn.SyscallConn()
	if err != nil {
		return 0, err
	}
	var cred *unix.Ucred
	var credErr error
	if err := raw.Control(func(fd uintptr) {
		cred, credErr = unix.GetsockoptUcred(int(fd), unix.SOL_SOCKET, unix.SO_PEERCRED)
	}); err != nil {
		return 0, err
	}
	if credErr != nil {
		return 0, credErr
	}
	return int(cred.Pid), nil
}

// runsBinary reports whether the edge is running the given executable.
func (c *controlConn) runsBinary(exe string) bool {
	want, err := os.Stat(exe)
	running, runningErr := os.Stat(fmt.Sprintf("/proc/%d/exe", c.pid))
	return err == nil && runningErr == nil && os.SameFile(want, running)
}

// sendUpdate sends the changes since the last update, and the sockets that the edge should have. The edge must respond
// to it.
func (c *controlConn) sendUpdate(v View, open socketSet, seq int, wantCounts bool) error {
	if c.adopted && v.Old {
		v.Table = nil
	}
	u := diff(c.sent, v)
	u.Number, u.Count = seq, wantCounts
	var files []*os.File
	for addr, f := range open {
		u.Doors = append(u.Doors, addr.String())
		if !c.sockets[addr] {
			files = append(files, f)
		}
	}
	u.Files = len(files)
	message, err := json.Marshal(u) // before the watchdog starts counting, because this time is not the edge's
	if err != nil {
		return err
	}
	c.withLock(func() { c.awaiting, c.writing = true, true })
	defer c.withLock(func() { c.writing = false })
	if u.Files > 0 {
		if err := sendFiles(c.conn, files); err != nil {
			return fmt.Errorf("hand over sockets: %w", c.mapError(err))
		}
	}
	clear(c.sockets)
	for addr := range open {
		c.sockets[addr] = true
	}
	c.sent = v
	_, err = c.conn.Write(append(message, '\n'))
	return c.mapError(err)
}

// receiveSockets reads the edge's greeting, which carries its sockets.
func (c *controlConn) receiveSockets() ([]*os.File, error) {
	reader := &fdReader{UnixConn: c.conn}
	_, err := reader.Read(make([]byte, 1))
	c.responded()
	return reader.takeFiles(maxSockets), c.mapError(err)
}

func (c *controlConn) readStatus() (s childStatus, err error) {
	err = c.decoder.Decode(&s)
	c.responded()
	return s, c.mapError(err)
}

func (c *controlConn) responded() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.awaiting = false
	c.responses++
}

func (c *controlConn) withLock(fn func()) {
	c.mu.Lock()
	defer c.mu.Unlock()
	fn()
}

// pending reports whether the agent is waiting for the edge, and how many responses the edge has sent.
func (c *controlConn) pending() (waiting bool, responses int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.awaiting || c.writing, c.responses
}

// mapError returns errHung instead of a connection error that the watchdog has caused.
func (c *controlConn) mapError(err error) error {
	if err != nil && c.hung.Load() {
		return errHung
	}
	return err
}

func (c *controlConn) signalKill() error {
	if err := unix.PidfdSendSignal(c.pidfd, unix.SIGKILL, nil, 0); !errors.Is(err, unix.ESRCH) {
		return err
	}
	return nil
}

func (c *controlConn) kill() error { return errors.Join(c.signalKill(), c.Close()) }

// Close closes the connection and leaves the edge running.
func (c *controlConn) Close() error {
	if c.stopWatchdog != nil {
		c.stopWatchdog()
	}
	if c.pidfd >= 0 {
		_ = unix.Close(c.pidfd)
		c.pidfd = -1
	}
	return ignoreClosed(c.conn.Close())
}
