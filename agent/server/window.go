package server

import (
	"context"
	"sync"
	"time"
)

const (
	// windowSize is how many nodes may have been sent orders and not be back for more.
	windowSize = 16
	// windowPatience is how long a node that does not come back keeps its place.
	windowPatience = 2 * time.Second
)

// window has a server send orders no faster than they are taken. Without it, large answers to thousands of nodes come
// later than these wait, and are made again and again.
type window struct {
	places chan struct{}

	mu   sync.Mutex
	held map[string]*time.Timer // by node: frees its place
}

func newWindow() *window {
	return &window{places: make(chan struct{}, windowSize), held: map[string]*time.Timer{}}
}

// enter waits for a place, first come first served, and reports whether the node has one.
func (w *window) enter(ctx context.Context, closing <-chan struct{}, nodeID string, wait time.Duration) bool {
	select {
	case w.places <- struct{}{}:
	default:
		over := time.NewTimer(wait)
		defer over.Stop()
		select {
		case w.places <- struct{}{}:
		case <-over.C:
			return false
		case <-closing:
			return false
		case <-ctx.Done():
			return false
		}
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.free(nodeID) // of a poll that the node gave up
	w.held[nodeID] = time.AfterFunc(windowPatience, func() { w.leave(nodeID) })
	return true
}

// leave frees the node's place, if it has one.
func (w *window) leave(nodeID string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.free(nodeID)
}

// free is leave for who holds mu.
func (w *window) free(nodeID string) {
	if timer := w.held[nodeID]; timer != nil {
		timer.Stop()
		delete(w.held, nodeID)
		<-w.places
	}
}
