package host

import (
	"sync"
	"time"
)

// diskCacheMaxAge is how long a DiskCache reuses a measurement at most.
const diskCacheMaxAge = 10 * time.Minute

// DiskCache remembers the size of the allocations' directories. The zero value is ready for concurrent use.
type DiskCache struct {
	mu          sync.Mutex
	at          time.Time
	bytes, free int64
}

// occupied returns occupiedBytes(dir), or the last result while the free space is within 1% of what it was then.
func (c *DiskCache) occupied(dir string, free int64) int64 {
	if c == nil {
		return occupiedBytes(dir)
	}
	c.mu.Lock()
	defer c.mu.Unlock()

	if change := free - c.free; max(change, -change) >= free/100 || time.Since(c.at) >= diskCacheMaxAge {
		c.at, c.bytes, c.free = time.Now(), occupiedBytes(dir), free
	}
	return c.bytes
}
