package containerd

import (
	"encoding/json"
	"maps"
	"os"
	"sync"
	"time"

	c8dimages "github.com/containerd/containerd/v2/core/images"

	"github.com/drover-io/drover/internal/atomicfile"
)

// imageAges counts how long images have been unused while an agent was running. It ignores the wall clock.
type imageAges struct {
	path string // "" keeps the ages only in memory

	mu        sync.Mutex
	countedAt time.Time
	byUse     map[int64]time.Duration // by usedAt in Unix nanoseconds, so that a use starts a new count
}

// advance returns the new byUse. Ages stop at limit, after which nothing is written. If the file is lost, images only
// expire later.
func (a *imageAges) advance(idle []c8dimages.Image, now time.Time, limit time.Duration) map[int64]time.Duration {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.byUse == nil {
		data, _ := os.ReadFile(a.path)
		_ = json.Unmarshal(data, &a.byUse)
	}

	elapsed, next := max(0, now.Sub(a.countedAt)), map[int64]time.Duration{}
	for _, img := range idle {
		used := usedAt(img)
		if age, known := a.byUse[used.UnixNano()]; known {
			next[used.UnixNano()] = min(age+elapsed, limit)
		} else {
			next[used.UnixNano()] = min(max(0, now.Sub(used)), elapsed, limit)
		}
	}

	if a.path != "" && !maps.Equal(next, a.byUse) {
		data, _ := json.Marshal(next)
		_ = atomicfile.Write(a.path, data, atomicfile.Options{}) // a full disk must not stop the collection
	}
	a.countedAt, a.byUse = now, next
	return next
}
