package edge

import (
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"os"
	"sync"
	"sync/atomic"

	"github.com/drover-io/drover/network/daemon"
)

// controlConn is the agent's connection to an edge.
type controlConn struct {
	process *daemon.Conn
	conn    *net.UnixConn // process.Socket
	pid     int           // process.PID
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

func newControlConn(process *daemon.Conn) *controlConn {
	return &controlConn{process: process, conn: process.Socket, pid: process.PID,
		decoder: json.NewDecoder(process.Socket), sockets: map[listenAddr]bool{}, awaiting: true}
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

// mapError returns daemon.ErrHung instead of a connection error that the watchdog has caused.
func (c *controlConn) mapError(err error) error {
	if err != nil && c.hung.Load() {
		return daemon.ErrHung
	}
	return err
}

func (c *controlConn) kill() error { return errors.Join(c.process.Kill(), c.Close()) }

// Close closes the connection and leaves the edge running.
func (c *controlConn) Close() error {
	if c.stopWatchdog != nil {
		c.stopWatchdog()
	}
	return c.process.Close()
}
