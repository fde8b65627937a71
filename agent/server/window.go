package server

import (
	"context"
	"sync"
	"time"
)

const (
	// windowSize is how many nodes may have been sent assignments without having polled again.
	windowSize = 16
	// windowTimeout is how long a node that does not poll again keeps its slot.
	windowTimeout = 2 * time.Second
)

// window applies flow control to poll responses. Without it, large responses to thousands of nodes would arrive after
// the nodes time out, and be built over and over.
type window struct {
	slots chan struct{}

	mu   sync.Mutex
	held map[string]*time.Timer // by node ID; the timer releases the slot
}

func newWindow() *window {
	return &window{slots: make(chan struct{}, windowSize), held: map[string]*time.Timer{}}
}

// acquire waits for a slot in FIFO order and reports whether the node got one.
func (w *window) acquire(ctx context.Context, closing <-chan struct{}, nodeID string, wait time.Duration) bool {
	select {
	case w.slots <- struct{}{}:
	default:
		timer := time.NewTimer(wait)
		defer timer.Stop()
		select {
		case w.slots <- struct{}{}:
		case <-timer.C:
			return false
		case <-closing:
			return false
		case <-ctx.Done():
			return false
		}
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.releaseLocked(nodeID) // the slot of a poll that the node abandoned
	w.held[nodeID] = time.AfterFunc(windowTimeout, func() { w.release(nodeID) })
	return true
}

// release frees the node's slot, if it has one.
func (w *window) release(nodeID string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.releaseLocked(nodeID)
}

// releaseLocked is like release, but w.mu must be held.
func (w *window) releaseLocked(nodeID string) {
	if timer := w.held[nodeID]; timer != nil {
		timer.Stop()
		delete(w.held, nodeID)
		<-w.slots
	}
}
