package portholder

import (
	"errors"
	"os"
	"time"

	"github.com/drover-io/drover/network/daemon"
)

// responseTimeout limits the wait for the process to start, respond or exit.
const responseTimeout = 30 * time.Second

// process is the agent's handle on the process that has a copy of each socket.
type process struct {
	daemon daemon.Config
	conn   *daemon.Conn // nil while none runs
}

// adopt connects to the process that is running, if there is one, and returns its sockets.
func (p *process) adopt() ([]int, error) {
	dir, err := os.Open(p.daemon.Dir)
	if errors.Is(err, os.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	defer dir.Close()

	if p.conn, err = p.daemon.DialActive(dir); p.conn == nil {
		return nil, err
	}
	fds, err := greeting(p.conn)
	if err != nil {
		return nil, errors.Join(err, p.stop())
	}
	return fds, nil
}

// isRunning reports whether there is a process, and it has not exited.
func (p *process) isRunning() bool { return p.conn != nil && p.conn.AwaitExit(0) != nil }

// update makes fds the only sockets of the process. It starts one if necessary, or replaces one that fails or runs
// another binary than the agent. Even after an error, no process has any other socket.
func (p *process) update(fds []int) error {
	if len(fds) == 0 {
		return p.stop()
	}

	if p.conn != nil && p.conn.RunsBinary(p.daemon.Exe) && exchange(p.conn, fds) == nil {
		return nil
	}
	next, err := p.launch(fds)
	if err != nil && p.conn != nil && exchange(p.conn, fds) == nil {
		return nil // the previous version keeps running
	}

	err = errors.Join(err, p.stop())
	p.conn = next
	return err
}

// launch starts a process, and activates it once it has the sockets.
func (p *process) launch(fds []int) (*daemon.Conn, error) {
	dir, err := p.daemon.OpenDir()
	if err != nil {
		return nil, err
	}
	defer dir.Close()

	pid, err := p.daemon.Launch(dir, nil, "ports")
	if err != nil {
		return nil, err
	}
	conn, err := p.daemon.DialNext(dir, pid)
	if err != nil {
		return nil, err
	}

	if _, err = greeting(conn); err == nil {
		err = exchange(conn, fds)
	}
	if err == nil {
		err = p.daemon.Activate()
	}
	if err != nil {
		return nil, errors.Join(err, kill(conn))
	}
	return conn, nil
}

// greeting returns the sockets that a process had when the agent connected.
func greeting(conn *daemon.Conn) ([]int, error) {
	if err := conn.Socket.SetDeadline(time.Now().Add(responseTimeout)); err != nil {
		return nil, err
	}
	return receiveSockets(conn.Socket)
}

// exchange replaces the sockets of a process.
func exchange(conn *daemon.Conn, fds []int) error {
	if err := conn.Socket.SetDeadline(time.Now().Add(responseTimeout)); err != nil {
		return err
	}

	err := sendSockets(conn.Socket, fds)
	if err == nil {
		_, err = receiveSockets(conn.Socket)
	}
	if err != nil {
		_ = conn.Socket.Close() // a late response must not pass for that to the next set
	}
	return err
}

// stop kills the process, if one runs, and waits until its sockets are closed.
func (p *process) stop() error {
	if p.conn == nil {
		return nil
	}

	conn := p.conn
	p.conn = nil
	return kill(conn)
}

func kill(conn *daemon.Conn) error {
	return errors.Join(conn.Kill(), conn.AwaitExit(responseTimeout), conn.Close())
}
