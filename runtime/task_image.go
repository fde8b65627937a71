package runtime

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/drover-io/drover/internal/imageshare"
	"github.com/drover-io/drover/internal/task/taskconfig"
	"github.com/drover-io/drover/state"
)

const (
	// pullEventDelay is how long an image pull must take before it gets an event.
	pullEventDelay = 300 * time.Millisecond
	// pullPollInterval is how often the progress of a pull is queried.
	pullPollInterval = 2 * time.Second
	// pullProgressStep is the progress in percent after which the event is updated. Each update costs a Raft log entry.
	pullProgressStep = 10
)

// pullImage makes the task's image available. A slow pull gets a single event, which is updated with the progress.
func (t *task) pullImage(ctx context.Context, p ImagePuller, spec TaskSpec) (err error) {
	defer func() {
		if err == nil {
			t.reportSubstitute(spec)
		}
	}()
	if t.usePulledImage(spec) {
		return nil
	}

	done := make(chan error, 1)
	var wg sync.WaitGroup
	defer wg.Wait()
	wg.Go(func() {
		name, err := t.a.ensureImage(imageshare.WithStart(ctx, t.a.record().Alloc), p, spec)
		if err == nil {
			t.a.r.mu.Lock()
			t.a.images[t.name] = name
			t.a.r.mu.Unlock()
		}
		done <- err
	})
	start := time.Now()
	notice := time.NewTimer(pullEventDelay)
	defer notice.Stop()
	select {
	case err := <-done:
		return err
	case <-notice.C:
	}
	t.a.saveBestEffort(t.change(nil, newEvent(EventDownloading, "downloading image %v", spec.Config["image"])))
	shown, total := t.reportPullProgress(ctx, p, spec, done)
	err = <-done
	if err == nil && shown >= 0 {
		t.a.updateInMemory(t.change(updateLastEvent(newEvent(EventDownloading, "downloaded image %v, %s in %s",
			spec.Config["image"], megabytes(total), time.Since(start).Round(time.Second)))))
	}
	return err
}

// reportSubstitute adds an event if the task's tag was resolved without its registry.
func (t *task) reportSubstitute(spec TaskSpec) {
	t.a.r.mu.Lock()
	name := t.a.images[t.name]
	t.a.r.mu.Unlock()

	if tag, _ := spec.Config["image"].(string); imageshare.IsSubstitute(name, taskconfig.NormalizeImage(tag)) {
		t.a.saveBestEffort(t.change(nil, newEvent(EventDownloading,
			"the registry does not deliver image %s; using its last known build, %s", tag, name)))
	}
}

// reportPullProgress updates the download event until the pull finishes, and leaves the result in done. shown is the
// last reported percentage, or -1 if there was none.
func (t *task) reportPullProgress(ctx context.Context, p ImagePuller, spec TaskSpec,
	done chan error) (shown, total int64) {
	shown = -1
	watcher, ok := p.(PullWatcher)
	if !ok {
		return shown, 0
	}
	retrier, _ := p.(PullRetrier)
	ticker := time.NewTicker(pullPollInterval)
	defer ticker.Stop()
	for {
		select {
		case err := <-done:
			done <- err
			return shown, total
		case <-ticker.C:
		}

		if retrier != nil {
			if err := retrier.PullError(spec); err != nil {
				t.a.updateInMemory(t.change(nil, newEvent(EventDownloading, "cannot pull image %v, retrying: %v",
					spec.Config["image"], t.a.redact(err))))
				retrier = nil // later attempts are reported when the pull fails
				continue
			}
		}

		downloaded, size, ok := watcher.PullProgress(ctx, spec)
		if !ok || size <= 0 {
			continue
		}
		total = size
		if percent := min(downloaded, size) * 100 / size; percent >= shown+pullProgressStep || shown < 0 {
			shown = percent
			t.a.updateInMemory(t.change(updateLastEvent(newEvent(EventDownloading, "downloading image %v: %d of %s",
				spec.Config["image"], downloaded/1e6, megabytes(size)))))
		}
	}
}

func megabytes(n int64) string { return fmt.Sprintf("%d MB", (n+5e5)/1e6) }

// updateLastEvent returns a change that replaces the last event with e, keeping its time, if both have the same type.
// Otherwise it appends e.
func updateLastEvent(e state.TaskEvent) func(*taskRecord) {
	return func(tr *taskRecord) {
		events := slices.Clone(tr.State.Events)
		if n := len(events); n > 0 && events[n-1].Type == e.Type {
			e.Time = events[n-1].Time
			events = events[:n-1]
		}
		tr.State.Events = addEvents(events, e)
	}
}

// PullImage pulls an image with the credentials and the network access of a task, and leaves the task unchanged.
func (r *Runner) PullImage(ctx context.Context, id TaskID, image string) error {
	a, err := r.alloc(id.AllocID)
	if err != nil {
		return err
	}
	rec := a.record()
	if rec == nil || rec.task(id.Task) == nil {
		return fmt.Errorf("allocation %s has no task %q", id.AllocID, id.Task)
	}

	t := newTask(ctx, a, id.Task, r.drivers[CanonicalDriver(rec.task(id.Task).Driver)])
	defer t.cancel(nil)
	renderer, err := t.renderer()
	if err != nil {
		return a.redact(err)
	}
	t.variables.useLatest(rec)
	spec, err := renderer.specWith(renderer.renderForRestart(ctx))
	if err != nil {
		return a.redact(err)
	}

	spec.Config = maps.Clone(spec.Config)
	spec.Config["image"] = image
	return a.redact(t.pullAhead(ctx, spec))
}
