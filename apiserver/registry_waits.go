package apiserver

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/drover-io/drover/internal/panics"
	"github.com/drover-io/drover/state"
)

// A registry can be silent or slow for any time, and no write may fail for that. These limits end every wait for one.
const (
	// describeTimeout limits how long pinning or a plan waits for the platforms of new images.
	describeTimeout = 6 * time.Second
	// newestTimeout limits a check for the newest builds. With LeaderWait, it is less than a client waits for a write.
	newestTimeout = 8 * time.Second
	// newestTagTimeout is the part of newestTimeout for the tags. The rest is for the platforms of new builds.
	newestTagTimeout = 5 * time.Second
	// ownQueryLead is how long this server waits for a registry alone, before it also asks nodes.
	ownQueryLead = time.Second
)

// extraWriteTime returns what a write gets in addition to LeaderWait, because its purpose is to ask registries.
func (c *call) extraWriteTime() time.Duration {
	if c.rt.Name == "job.pull" || c.rt.Name == "job.restart" {
		return newestTimeout
	}
	return 0
}

// registryWait returns how long a request may wait for registries in passing. A write must commit afterwards, and a
// worker that has forwarded it gives up after half of LeaderWait.
func (c *call) registryWait() time.Duration {
	deadline, limited := c.ctx.Deadline()
	if !c.commits() || !limited {
		return describeTimeout
	}
	return min(c.s.b.Limits.LeaderWait*2/5, time.Until(deadline)/2)
}

// runChecks holds the checks for the newest builds that requests for runs have started. A check outlives its request,
// so that the next run gets the build of a slow registry.
type runChecks struct {
	mu      sync.Mutex
	pending map[state.JobKey]*runCheck
}

type runCheck struct {
	started time.Time
	done    chan struct{}
	warning string // valid once done is closed
}

// awaitNewest is refreshImages for a request. The requests for a job share a check and its wait, so a silent registry
// delays only few of them.
func (c *call) awaitNewest(key state.JobKey) (warning string) {
	check, wait := c.s.startRunCheck(key), c.registryWait()
	select {
	case <-check.done:
		return check.warning
	case <-time.After(wait - time.Since(check.started)):
	case <-c.ctx.Done():
	}
	return fmt.Sprintf("the run keeps the recorded build, because the registry did not answer within %s; a later "+
		"answer applies to the next run", wait.Round(time.Second/10))
}

// startRunCheck returns the pending check of a job, or else a new one.
func (s *Server) startRunCheck(key state.JobKey) *runCheck {
	r := &s.runChecks
	r.mu.Lock()
	defer r.mu.Unlock()
	if check := r.pending[key]; check != nil {
		return check
	}

	check := &runCheck{started: time.Now(), done: make(chan struct{})}
	if r.pending == nil {
		r.pending = map[state.JobKey]*runCheck{}
	}
	r.pending[key] = check

	go func() { // ends with its timeout, or when the server stops
		ctx, cancel := context.WithTimeout(s.shutdownCtx, newestTimeout+s.b.Limits.LeaderWait)
		defer cancel()
		_ = s.b.Panics.Do(panics.API, func() error { // a panic is recorded, and the run starts
			check.warning = s.refreshImages(ctx, key)
			return nil
		})

		r.mu.Lock()
		defer r.mu.Unlock()
		delete(r.pending, key)
		close(check.done)
	}()
	return check
}
