package sitelink

import (
	"context"
	"crypto/rand"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"sync"
	"time"

	"github.com/drover-io/drover/internal/limit"
)

const (
	// CallbackByte is the first byte of a callback.
	CallbackByte = 0x02
	// Timeout is how long a nonce is valid.
	Timeout = 5 * time.Second
	// MaxPending limits the dials that wait for one node.
	MaxPending = 512

	nonceLen = 32
)

// ErrNoCallback means that a node has not connected in time.
var ErrNoCallback = errors.New("the node has no public address, and its agent has not connected to the server")

// Target identifies an agent. The address tells a node apart from a copy of it.
type Target struct{ NodeID, PeerAddr string }

// Hub is a server's end of the callbacks. The zero value is ready to use.
type Hub struct {
	splices limit.Counter[string] // by the ID of the requesting member

	mu      sync.Mutex
	dials   map[string]chan net.Conn // by nonce
	targets map[Target]*queue
}

// queue holds the dials to one target. It exists while a dial or a poll uses it.
type queue struct {
	users  int
	nonces []string
	added  chan struct{} // closed and replaced with each new nonce
}

func (h *Hub) acquire(t Target) (q *queue, release func()) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.targets == nil {
		h.targets, h.dials = map[Target]*queue{}, map[string]chan net.Conn{}
	}
	if h.targets[t] == nil {
		h.targets[t] = &queue{added: make(chan struct{})}
	}

	q = h.targets[t]
	q.users++
	return q, func() {
		h.mu.Lock()
		defer h.mu.Unlock()
		q.users--
		if q.users == 0 {
			delete(h.targets, t)
		}
	}
}

// Dial returns a connection that the target has opened. The caller must authenticate the other end.
func (h *Hub) Dial(ctx context.Context, t Target) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, Timeout)
	defer cancel()
	q, release := h.acquire(t)
	defer release()

	accepted := make(chan net.Conn, 1)
	nonce, err := h.add(q, accepted)
	if err != nil {
		return nil, err
	}
	defer h.remove(q, nonce, accepted)

	select {
	case c := <-accepted:
		return c, nil
	case <-ctx.Done():
		return nil, ErrNoCallback
	}
}

func (h *Hub) add(q *queue, accepted chan net.Conn) (nonce string, err error) {
	var random [nonceLen / 2]byte
	_, _ = rand.Read(random[:]) // never fails
	nonce = hex.EncodeToString(random[:])

	h.mu.Lock()
	defer h.mu.Unlock()
	if len(q.nonces) >= MaxPending {
		return "", fmt.Errorf("%d connections to the node are already pending", MaxPending)
	}

	h.dials[nonce] = accepted
	q.nonces = append(q.nonces, nonce)
	close(q.added)
	q.added = make(chan struct{})
	return nonce, nil
}

func (h *Hub) remove(q *queue, nonce string, accepted chan net.Conn) {
	h.mu.Lock()
	defer h.mu.Unlock()
	delete(h.dials, nonce)
	q.nonces = slices.DeleteFunc(q.nonces, func(n string) bool { return n == nonce })

	select {
	case late := <-accepted:
		_ = late.Close() // nothing was written
	default:
	}
}

// Await returns all pending nonces of a target, once there is one that it has not received or ctx is done. A lost
// response is therefore repeated.
func (h *Hub) Await(ctx context.Context, t Target, received []string) []string {
	q, release := h.acquire(t)
	defer release()

	isNew := func(nonce string) bool { return !slices.Contains(received, nonce) }
	for {
		h.mu.Lock()
		nonces, added := slices.Clone(q.nonces), q.added
		h.mu.Unlock()
		if ctx.Err() != nil || slices.ContainsFunc(nonces, isNew) {
			return nonces
		}

		select {
		case <-added:
		case <-ctx.Done():
		}
	}
}

// Accept reads CallbackByte and a nonce, and passes the connection to its dial. After an error, the caller closes it.
func (h *Hub) Accept(c net.Conn) error {
	var header [1 + nonceLen]byte
	if err := readFull(c, header[:]); err != nil {
		return err
	}
	nonce := string(header[1:])

	h.mu.Lock()
	defer h.mu.Unlock()
	accepted := h.dials[nonce]
	if accepted == nil {
		return errors.New("the nonce is unknown, used or expired")
	}
	delete(h.dials, nonce)
	accepted <- c
	return nil
}

// OpenCallback starts a callback on a node's new connection to a server.
func OpenCallback(c net.Conn, nonce string) error {
	_, err := c.Write(append([]byte{CallbackByte}, nonce...))
	return err
}

func readFull(c net.Conn, b []byte) error {
	if err := c.SetReadDeadline(time.Now().Add(Timeout)); err != nil {
		return err
	}
	if _, err := io.ReadFull(c, b); err != nil {
		return err
	}
	return c.SetReadDeadline(time.Time{})
}
