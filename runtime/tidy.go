package runtime

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/status/condition"
)

// lowSpaceTidyInterval replaces Config.TidyEvery while the disk with the images is low on space.
const lowSpaceTidyInterval = 10 * time.Second

// imageTidier is a Tidier that can keep the images of tasks that have no container at the moment.
type imageTidier interface {
	TidyExcept(ctx context.Context, needed func() []string, short func() bool) error
}

// tidyLoop periodically runs the drivers' garbage collection.
func (r *Runner) tidyLoop(ctx context.Context) {
	if r.cfg.TidyEvery <= 0 {
		return
	}

	last, deferred := time.Now(), false
	for pause.For(ctx, min(r.cfg.TidyEvery, lowSpaceTidyInterval)) == nil {
		low := r.imageSpaceLow()
		if time.Since(last) < r.cfg.TidyEvery && !low {
			continue
		}
		// Finished allocations are deleted before images, but a steady supply of them must not prevent this work.
		if deferred = !deferred && r.isReclaiming(); !deferred {
			last = time.Now()
			r.tidy(ctx)
		}
		if low && !r.imageSpaceLow() {
			r.diskFreed.Store(true)
		}
	}
}

// imageSpaceLow reports whether the disk with the images is low on space, or too full for another allocation.
func (r *Runner) imageSpaceLow() bool {
	if r.cfg.Disk == nil {
		return false
	}
	space, err := r.cfg.Disk.Stat(r.cfg.Disk.ImageDir())
	if err != nil || space.Low() {
		return err == nil
	}

	_, usage := r.diskAccounts()
	allocs, err := r.cfg.Disk.Stat(r.allocsDir())
	return err == nil && allocs.Device == space.Device && !r.cfg.Disk.Fits(allocs, usage, state.DefaultDiskMB<<20)
}

func (r *Runner) tidy(ctx context.Context) {
	for _, name := range slices.Sorted(maps.Keys(r.cfg.Drivers)) {
		var err error
		switch d := r.cfg.Drivers[name].(type) {
		case imageTidier:
			err = d.TidyExcept(ctx, r.neededImages, r.imageSpaceLow)
		case Tidier:
			err = d.Tidy(ctx)
		}

		condition.ObserveWork(ctx, state.ConditionMaintenanceFailing, "clean up after the "+name+" driver", err)
		if err != nil && ctx.Err() == nil {
			r.log.Warn("cannot clean up after a driver; retrying later", "driver", name, "error", err)
		}
	}
}

// neededImages returns the images of the unfinished allocations, as their jobs and as their drivers name them.
func (r *Runner) neededImages() (names []string) {
	r.mu.Lock()
	defer r.mu.Unlock()

	for _, image := range r.pulled {
		if time.Now().Before(image.until) {
			names = append(names, image.name)
		}
	}
	for _, a := range r.allocsAndPlaceholders() {
		rec := a.record()
		if rec == nil || rec.Ended {
			continue
		}
		names = slices.AppendSeq(names, maps.Values(a.images))
		for _, t := range rec.group().Tasks {
			if name, ok := t.Config["image"].(string); ok {
				names = append(names, name)
			}
		}
	}
	return names
}
