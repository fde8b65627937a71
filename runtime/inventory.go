package runtime

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"syscall"
	"time"
)

// inventory wraps a driver and caches the tasks that it last listed.
type inventory struct {
	driver Driver

	mu     sync.Mutex
	listed bool // a List has succeeded
	tasks  map[TaskID]Found
}

// listAll refreshes the task lists of all drivers. A driver that fails keeps its previous list.
func (r *Runner) listAll(ctx context.Context, timeout time.Duration) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	var wg sync.WaitGroup
	defer wg.Wait()
	for name, inv := range r.drivers {
		wg.Go(func() {
			if err := inv.list(ctx); err != nil && ctx.Err() == nil {
				r.log.Debug("cannot list tasks", "driver", name, "error", err)
			}
		})
	}
}

func (inv *inventory) list(ctx context.Context) error {
	found, err := inv.driver.List(ctx)
	if err != nil {
		return fmt.Errorf("list tasks of driver %s: %w", inv.driver.Name(), err)
	}
	tasks := make(map[TaskID]Found, len(found))
	for _, f := range found {
		tasks[f.ID] = f
	}
	inv.mu.Lock()
	defer inv.mu.Unlock()
	inv.listed, inv.tasks = true, tasks
	return nil
}

// find returns a task from the cached list. If no list has succeeded yet, it queries the driver first: a task must not
// be started or declared lost while its state is unknown.
func (inv *inventory) find(ctx context.Context, id TaskID) (f Found, exists bool, err error) {
	inv.mu.Lock()
	known := inv.listed
	inv.mu.Unlock()
	if !known {
		if err := inv.list(ctx); err != nil {
			return Found{}, false, err
		}
	}
	inv.mu.Lock()
	defer inv.mu.Unlock()
	f, exists = inv.tasks[id]
	return f, exists, nil
}

// stopSignal returns the stop signal of a task whose job sets no kill_signal.
func (inv *inventory) stopSignal(ctx context.Context, id TaskID) (syscall.Signal, error) {
	if d, ok := inv.driver.(StopSignaler); ok {
		if sig, err := d.StopSignal(ctx, id); err != nil || sig != 0 {
			return sig, err
		}
	}
	return syscall.SIGTERM, nil
}

// remove deletes a task from the driver and the cache.
func (inv *inventory) remove(ctx context.Context, id TaskID) error {
	if err := inv.driver.Remove(ctx, id); err != nil && !errors.Is(err, ErrNotFound) {
		return err
	}
	inv.mu.Lock()
	defer inv.mu.Unlock()
	delete(inv.tasks, id)
	return nil
}

// allocTasks returns the cached tasks of an allocation.
func (inv *inventory) allocTasks(allocID string) []Found {
	inv.mu.Lock()
	defer inv.mu.Unlock()
	var out []Found
	for id, f := range inv.tasks {
		if id.AllocID == allocID {
			out = append(out, f)
		}
	}
	return out
}

func (inv *inventory) hasAlloc(allocID string) bool { return len(inv.allocTasks(allocID)) > 0 }

func (inv *inventory) addAllocs(ids map[string]struct{}) {
	inv.mu.Lock()
	defer inv.mu.Unlock()
	for id := range inv.tasks {
		ids[id.AllocID] = struct{}{}
	}
}
