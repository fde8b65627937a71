package embedded

import (
	"context"
	"os/signal"
	"sync"
	"syscall"

	"github.com/containerd/containerd/api/events"
	coreevents "github.com/containerd/containerd/v2/core/events"
	"github.com/containerd/containerd/v2/pkg/shim"
)

// gracefulShim makes a shim that receives SIGTERM exit only after its containers have. containerd's shim exits
// immediately, and the daemon then kills its containers. An init system sends SIGTERM to all processes at the end of a
// shutdown, so the containers would have no time to save their data.
type gracefulShim struct {
	shim.Publisher
	exit         func()
	intercepting sync.Once

	mu         sync.Mutex
	running    map[string]bool // by container ID
	terminated bool
}

// deferTermination wraps the shim's publisher, whose events show which containers are running. exit stops the shim.
func deferTermination(p shim.Publisher, exit func()) shim.Publisher {
	return &gracefulShim{Publisher: p, exit: exit, running: map[string]bool{}}
}

// intercept takes SIGTERM over from containerd's library for the rest of the process's life. The library registers its
// handler when the shim starts to serve, and Ignore is the only way to remove it.
func (g *gracefulShim) intercept() {
	signal.Ignore(syscall.SIGTERM)
	signaled, _ := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	context.AfterFunc(signaled, func() { g.update(func() { g.terminated = true }) })
}

// Publish tracks the running containers and forwards the event.
func (g *gracefulShim) Publish(ctx context.Context, topic string, event coreevents.Event) error {
	switch e := event.(type) {
	case *events.TaskCreate:
		g.intercepting.Do(g.intercept)
		g.update(func() { g.running[e.ContainerID] = true })
	case *events.TaskExit:
		if e.ID == e.ContainerID { // not an exec
			defer g.update(func() { delete(g.running, e.ContainerID) })
		}
	case *events.TaskDelete:
		defer g.update(func() { delete(g.running, e.ContainerID) })
	}
	return g.Publisher.Publish(ctx, topic, event)
}

// update applies a change, and stops the shim if it has received SIGTERM and no container is running.
func (g *gracefulShim) update(change func()) {
	g.mu.Lock()
	defer g.mu.Unlock()
	change()
	if g.terminated && len(g.running) == 0 {
		g.exit()
	}
}
