package runtime

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/drover-io/drover/api/imageshare"
	"github.com/drover-io/drover/jobspecs/taskconfig"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/state/cause"
)

// pullEventDelay is how long an image pull must take before it gets an event.
const pullEventDelay = 300 * time.Millisecond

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
	watch := t.a.watchDownload(ctx, p, spec, t.reportDownload)
	err = <-done
	watch.stop(err)
	if err == nil && watch.total > 0 {
		watch.show(fmt.Sprintf("downloaded image %v, %s in %s", spec.Config["image"], megabytes(watch.total),
			time.Since(start).Round(time.Second)))
	}
	return err
}

// reportDownload updates the event of a download.
func (t *task) reportDownload(r downloadReport) {
	change := t.change(updateLastEvent(newCodedEvent(EventDownloading, r.cause, r.text)))
	if r.isError {
		change = t.change(nil, newEvent(EventDownloading, "%s", r.text))
	}

	t.a.saveBestEffort(func(rec *record) {
		if rec.runsBeforeDeploy() && (r.cause == cause.DownloadAdvancing || rec.isDownloading()) {
			rec.BegunAt = t.a.r.cfg.timerNow(rec).UnixNano()
		}
		change(rec)
	})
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
