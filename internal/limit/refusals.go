package limit

import (
	"fmt"
	"log/slog"
	"sync"
	"time"
)

// refusalMemory is how long a resource is reported after its last refusal.
const refusalMemory = time.Minute

// Refusals records the resources that were recently refused because of a limit. The zero value is ready to use.
type Refusals struct {
	mu         sync.Mutex
	byResource map[string]refusal
}

type refusal struct {
	message string
	last    time.Time
}

// Add records a refusal. It keeps and logs the first message of a series, so that clients cannot cause a stream of
// reports. namespace, which may be "", is only logged, because the readers of Recent may have no access to it.
func (r *Refusals) Add(resource, namespace, format string, args ...any) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.byResource == nil {
		r.byResource = map[string]refusal{}
	}

	entry := r.byResource[resource]
	if time.Since(entry.last) > refusalMemory {
		entry.message = fmt.Sprintf(format, args...)
		slog.Warn("a limit is reached", "reason", entry.message, "namespace", namespace)
	}
	entry.last = time.Now()
	r.byResource[resource] = entry
}

// Recent returns the messages of the last minute, by resource.
func (r *Refusals) Recent() map[string]string {
	r.mu.Lock()
	defer r.mu.Unlock()

	all := map[string]string{}
	for resource, entry := range r.byResource {
		if time.Since(entry.last) <= refusalMemory {
			all[resource] = entry.message
		}
	}
	return all
}
