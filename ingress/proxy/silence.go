package proxy

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"net/http/httptrace"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// A node that has fallen silent may be dead or briefly cut off. The cluster decides which, and package network then
// resets the connections to it. The proxy therefore keeps its connections, and gives up only single requests whose
// response has not started.

const (
	// unansweredTimeout is how long a request that cannot go elsewhere waits for its first acknowledgment. Without a
	// limit, it would hang on a reused connection where a new connection would have failed.
	unansweredTimeout    = 10 * time.Second
	silenceCheckInterval = 250 * time.Millisecond
)

var errSilent = fmt.Errorf("the backend's node does not respond: %w", syscall.ETIMEDOUT)

// attempt is the sending of a request to one backend of a route.
type attempt struct {
	route      *route
	backend    *backend
	tried      []*backend // before this attempt
	repeatable bool
	proxy      *Proxy // nil if the request cannot go to another region
}

// silenceError returns the error of a hopeless attempt. For a repeatable request it is a dial error, so that the
// request is retried, held or failed over like one that was never sent.
func (a attempt) silenceError() error {
	if a.repeatable {
		return &net.OpError{Op: "dial", Net: "tcp", Err: errSilent}
	}
	return errSilent
}

// canMove reports whether another region, or a backend that is not known to be unreachable, could take the request.
func (a attempt) canMove() bool {
	if !a.repeatable {
		return false
	}
	if a.proxy != nil && a.proxy.failoverOf(a.route) != nil {
		return true
	}
	if len(a.tried)+1 >= maxAttempts {
		return false
	}

	all := a.route.backends.Load()
	others := candidates{tried: append(slices.Clip(a.tried), a.backend), now: time.Now()}
	return all.stable.random(others) != nil || all.canaries.random(others) != nil
}

// tcpInfo returns the state of a socket, which is empty if it is closed.
func tcpInfo(socket syscall.RawConn) *unix.TCPInfo {
	info := &unix.TCPInfo{}
	_ = socket.Control(func(fd uintptr) {
		if got, err := unix.GetsockoptTCPInfo(int(fd), unix.IPPROTO_TCP, unix.TCP_INFO); err == nil {
			info = got
		}
	})
	return info
}

// discardOnClose keeps the kernel from delivering an abandoned request minutes later, when the network recovers.
func discardOnClose(socket syscall.RawConn) {
	_ = socket.Control(func(fd uintptr) { // fails only if it is closed
		_ = unix.SetsockoptLinger(int(fd), unix.SOL_SOCKET, unix.SO_LINGER, &unix.Linger{Onoff: 1})
	})
}

// isSilent reports whether a connection's peer has stopped responding. A backend that is merely slow acknowledges data
// and keepalive probes.
func isSilent(conn *unix.TCPInfo) bool {
	return time.Duration(conn.Last_ack_recv)*time.Millisecond >= dialTimeout && max(conn.Retransmits, conn.Probes) >= 2
}

// stalled reports whether a connection to the backend is silent. Requests then need new connections: they can still go
// elsewhere if those fail, and an old one may not retransmit until two minutes after the network has recovered.
func (b *backend) stalled() bool {
	socket := b.silentConn.Load()
	if socket == nil {
		return false
	}

	silent := isSilent(tcpInfo(*socket))
	if !silent {
		b.silentConn.CompareAndSwap(socket, nil)
	}
	return silent
}

// hopeless reports whether to give up after waiting on a connection.
func (a attempt) hopeless(conn *unix.TCPInfo, waited time.Duration) bool {
	if !isSilent(conn) {
		return false
	}

	expired := unanswered(conn, waited) && waited >= unansweredTimeout
	return expired || a.canMove()
}

// unanswered reports whether nothing has arrived while a request has waited. Data counts too: it shows that a partition
// has healed, so the next retransmission will deliver the request.
func unanswered(conn *unix.TCPInfo, waited time.Duration) bool {
	// The kernel measures the silence in ticks, so it may appear shorter than the wait.
	silence := time.Duration(min(conn.Last_ack_recv, conn.Last_data_recv)) * time.Millisecond
	return conn.Unacked > 0 && silence+silenceCheckInterval >= waited
}

// roundTrip calls send, which uses an http.Transport, and cancels it if the attempt becomes hopeless.
func (a attempt) roundTrip(
	req *http.Request, send func(*http.Request) (*http.Response, error),
) (*http.Response, error) {
	ctx, cancel := context.WithCancel(req.Context()) // released when the request's context is canceled
	watch := &silenceWatch{attempt: a, abort: cancel}
	var responded atomic.Bool
	trace := &httptrace.ClientTrace{GotConn: func(info httptrace.GotConnInfo) {
		if conn := countingConnOf(info.Conn); conn != nil {
			socket, _ := conn.SyscallConn() // fails only for a nil connection
			conn.users.add(connUser{time.Now(), ctx.Done(), &responded})
			watch.start(socket, conn)
		}
	}}

	resp, err := send(req.WithContext(httptrace.WithClientTrace(ctx, trace)))
	responded.Store(err == nil)
	if err != nil {
		watch.check() // calls with short deadlines would never find their shared connection silent
	}
	if aborted := watch.stop(); !aborted {
		return resp, err
	}

	if err == nil {
		_ = resp.Body.Close()
	}
	return nil, a.silenceError()
}

// silenceWatch aborts an attempt when it becomes hopeless. It makes no system call for a prompt response.
type silenceWatch struct {
	attempt attempt
	abort   func()

	mu      sync.Mutex
	socket  syscall.RawConn // nil if nothing is watched
	shared  *countingConn   // the socket's connection, if it may use HTTP/2
	since   time.Time
	timer   *time.Timer
	aborted bool
}

// start watches a socket, instead of any earlier one.
func (w *silenceWatch) start(socket syscall.RawConn, shared *countingConn) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.socket, w.shared, w.since = socket, shared, time.Now()
	if w.timer == nil {
		w.timer = time.AfterFunc(dialTimeout, w.check)
	}
}

func (w *silenceWatch) check() {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.socket == nil || w.aborted {
		return
	}

	info, waited := tcpInfo(w.socket), time.Since(w.since)
	if b := w.attempt.backend; isSilent(info) && !b.stalled() {
		b.silentConn.Store(new(w.socket))
	}
	w.aborted = w.attempt.hopeless(info, waited)

	// Only closing an HTTP/2 connection takes a request back. If that would end others, the request waits with them.
	mustClose := w.aborted && !w.attempt.repeatable && w.shared != nil
	if mustClose && w.shared.users.anyAnswered(info) {
		w.aborted = false
	}

	switch {
	case w.aborted:
		discardOnClose(w.socket)
		w.abort()
		if mustClose {
			_ = w.shared.Close()
		}
	case waited < unansweredTimeout:
		w.timer.Reset(silenceCheckInterval)
	default:
		w.timer.Reset(keepAliveIdle) // there may be many long polls
	}
}

// stop ends the watch, and reports whether it has aborted the attempt.
func (w *silenceWatch) stop() (aborted bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.socket = nil
	if w.timer != nil {
		w.timer.Stop()
	}
	return w.aborted
}
