package embedded

import (
	"context"
	"os"
	"sync"

	"github.com/containerd/containerd/api/events"
	coreevents "github.com/containerd/containerd/v2/core/events"
	"github.com/containerd/containerd/v2/pkg/shim"
	"github.com/containerd/log"

	"github.com/drover-io/drover/runtime/containerd/exitnote"
)

// exitRecorder writes each container's exit to a file before it publishes the event, which is lost if the daemon is
// down.
type exitRecorder struct {
	shim.Publisher
	dir string

	mu  sync.Mutex
	oom map[string]bool // containers in which a process was OOM-killed
}

// recordExits wraps the shim's publisher in an exitRecorder if the daemon has set a directory for exit notes.
func recordExits(p shim.Publisher) shim.Publisher {
	dir := os.Getenv(exitnote.DirEnv)
	if dir == "" {
		return p
	}
	return &exitRecorder{Publisher: p, dir: dir, oom: map[string]bool{}}
}

// Publish records OOM kills and exits, and forwards the event.
func (r *exitRecorder) Publish(ctx context.Context, topic string, event coreevents.Event) error {
	switch e := event.(type) {
	case *events.TaskOOM:
		r.mu.Lock()
		r.oom[e.ContainerID] = true
		r.mu.Unlock()
	case *events.TaskExit:
		if e.ID == e.ContainerID { // not an exec
			r.record(ctx, e)
		}
	case *events.TaskDelete:
		r.mu.Lock()
		delete(r.oom, e.ContainerID)
		r.mu.Unlock()
	}
	return r.Publisher.Publish(ctx, topic, event)
}

func (r *exitRecorder) record(ctx context.Context, e *events.TaskExit) {
	r.mu.Lock()
	oom := r.oom[e.ContainerID]
	r.mu.Unlock()
	err := exitnote.Write(r.dir, e.ContainerID, exitnote.Note{Code: e.ExitStatus, At: e.ExitedAt.AsTime(), OOM: oom})
	if err != nil {
		log.G(ctx).WithError(err).Warn("cannot record container exit")
	}
}
