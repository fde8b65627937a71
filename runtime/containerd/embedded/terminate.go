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

// deferring makes a shim that receives SIGTERM exit only after its containers have. Containerd's shim exits at once,
// and the daemon then kills its containers. An init system sends SIGTERM to all processes at the end of a shutdown, so
// they would have no time to save their data.
type deferring struct {
	shim.Publisher
	exit         func()
	intercepting sync.Once

	mu         sync.Mutex
	running    map[string]bool // by container ID
	terminated bool
}

// deferringTermination wraps the shim's publisher, whose events show which containers run. exit ends the shim.
func deferringTermination(p shim.Publisher, exit func()) shim.Publisher {
	return &deferring{Publisher: p, exit: exit, running: map[string]bool{}}
}

// intercept takes SIGTERM over from containerd's library for the rest of the process's life. The library registers its
// handler when the shim starts to serve, and Ignore is the only way to remove it.
func (d *deferring) intercept() {
	signal.Ignore(syscall.SIGTERM)
	signaled, _ := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	context.AfterFunc(signaled, func() { d.update(func() { d.terminated = true }) })
}

// Publish tracks the containers and passes the event on.
func (d *deferring) Publish(ctx context.Context, topic string, event coreevents.Event) error {
	switch e := event.(type) {
	case *events.TaskCreate:
		d.intercepting.Do(d.intercept)
		d.update(func() { d.running[e.ContainerID] = true })
	case *events.TaskExit:
		if e.ID == e.ContainerID { // not an exec
			defer d.update(func() { delete(d.running, e.ContainerID) })
		}
	case *events.TaskDelete:
		defer d.update(func() { delete(d.running, e.ContainerID) })
	}
	return d.Publisher.Publish(ctx, topic, event)
}

// update makes a change, and ends the shim if it is terminated and has no running container.
func (d *deferring) update(change func()) {
	d.mu.Lock()
	defer d.mu.Unlock()
	change()
	if d.terminated && len(d.running) == 0 {
		d.exit()
	}
}
