package containerd

import (
	"strings"
	"sync"
)

// creations tracks the tasks that the daemon is creating. Cleanup skips what they use instead of waiting for them,
// because a job can make its creation hang. No creation begins while mu is held.
type creations struct {
	mu      sync.Mutex
	cgroups map[string]string // by container ID
}

// begin records a creation until done is called.
func (c *creations) begin(id, cgroup string) (done func()) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.cgroups == nil {
		c.cgroups = map[string]string{}
	}
	c.cgroups[id] = cgroup

	return func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		delete(c.cgroups, id)
	}
}

// below reports whether a task is being created below a cgroup. The caller holds mu.
func (c *creations) below(parent string) bool {
	for _, cgroup := range c.cgroups {
		if strings.HasPrefix(cgroup, parent+"/") {
			return true
		}
	}
	return false
}
