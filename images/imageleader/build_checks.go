package imageleader

import (
	"context"
	"maps"
	"sync"
	"time"

	"github.com/drover-io/drover/api/imageshare"
	"github.com/drover-io/drover/internal/panics"
	"github.com/drover-io/drover/state"
)

const (
	// buildCheckPoll is how often the scheduler looks whether the checks that launches wait for have finished.
	buildCheckPoll = 100 * time.Millisecond
	// buildCheckAge is how long the result of a check is used.
	buildCheckAge = time.Minute
)

// BuildChecks delays the launches of periodic jobs until their tags have been resolved again. The scheduler itself must
// not wait for a registry. The zero value is ready to use, by one goroutine.
type BuildChecks struct {
	Running sync.WaitGroup // counts the checks in progress
	checks  map[buildCheckKey]*buildCheck
}

// buildCheckKey identifies a launch.
type buildCheckKey struct {
	job   state.JobKey
	until int64
}

type buildCheck struct {
	expires int64 // cluster time
	done    chan struct{}
	warning string // valid once done is closed
}

// Hold removes the launches that must wait from cmds, and starts their checks. refresh may be nil.
func (b *BuildChecks) Hold(
	ctx context.Context, snap *state.Snapshot, cmds []state.Command, now int64, refresh *imageshare.Refresher,
) (ready []state.Command, wake int64) {
	maps.DeleteFunc(b.checks, func(_ buildCheckKey, c *buildCheck) bool { return now >= c.expires })

	for _, cmd := range cmds {
		batch, isLaunch := cmd.(state.LaunchJobs)
		if !isLaunch || refresh == nil {
			ready = append(ready, cmd)
			continue
		}

		due := batch.Launches
		batch.Launches = nil
		for _, l := range due {
			if imageshare.HasPinnedNewest(snap.Job(l.Namespace, l.JobID)) {
				warning, done := b.check(ctx, l, now, *refresh)
				if !done {
					wake = now + int64(buildCheckPoll)
					continue
				}
				l.Reason = warning
			}
			batch.Launches = append(batch.Launches, l)
		}
		if len(batch.Launches) > 0 {
			ready = append(ready, batch)
		}
	}
	return ready, wake
}

// check returns the result of a launch's check, and starts it if necessary.
func (b *BuildChecks) check(
	ctx context.Context, l state.Launch, now int64, refresh imageshare.Refresher,
) (warning string, done bool) {
	key := buildCheckKey{state.JobKey{Namespace: l.Namespace, ID: l.JobID}, l.Until}
	if c := b.checks[key]; c != nil {
		select {
		case <-c.done:
			return c.warning, true
		default:
			return "", false
		}
	}

	c := &buildCheck{expires: now + int64(buildCheckAge), done: make(chan struct{})}
	if b.checks == nil {
		b.checks = map[buildCheckKey]*buildCheck{}
	}
	b.checks[key] = c
	b.Running.Go(func() {
		defer close(c.done)
		_ = panics.FromContext(ctx).Do(panics.API, func() error { // a panic is recorded, and the run starts
			c.warning = refresh(ctx, key.job)
			return nil
		})
	})
	return "", false
}
