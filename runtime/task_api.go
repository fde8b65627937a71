package runtime

import (
	"fmt"
	"net"
	"path/filepath"
)

// TaskListener returns the connections that tasks make to their API sockets, or nil without Config.TaskAPI.
func (r *Runner) TaskListener() net.Listener {
	if r.taskAPI == nil {
		return nil
	}
	return r.taskAPI
}

// openSocket creates the task's API socket, or replaces it. A failure does not stop the task: most never use it.
func (t *task) openSocket() {
	t.closeSocket()
	if t.a.r.taskAPI == nil || !t.record().APISocket {
		return
	}
	var err error
	t.socket, err = t.a.r.taskAPI.Open(t.a.dir, filepath.Join(t.name, secretsName, apiSocketName),
		fmt.Sprintf("task %s of allocation %s", t.name, t.a.id), t.a.record().Alloc.Namespace)
	if err != nil {
		t.a.saveBestEffort(t.change(nil, newEvent(EventIdentity, "the task API is not available: %v", err)))
	}
}

func (t *task) closeSocket() {
	t.socket.Close()
	t.socket = nil
}
