package imagenode

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/drover-io/drover/api/imageshare"
	"github.com/drover-io/drover/internal/keylock"
	"github.com/drover-io/drover/internal/panics"
	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/jobspecs/taskconfig"
	"github.com/drover-io/drover/runtime"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/status/condition"
)

const (
	// maxVerifyDelay limits the time between two attempts to verify an image. It applies at once after a refusal,
	// because registries lock accounts after wrong logins.
	maxVerifyDelay = time.Hour
	// busyInterval replaces relistInterval while an image waits for its pull, or is being pulled.
	busyInterval = 5 * time.Second
	// slowPull is the time after which the tasks of an image are reported although its pull has not ended.
	slowPull = 2 * time.Minute
)

// taskVerifier verifies the images of tasks that version 0.5.0 has stored, and reports the tasks whose images fail.
type taskVerifier struct {
	*sharer
	startedAt  time.Time
	images     map[string]*verification // by imageshare.UnverifiedTask.Image
	registries keylock.Set              // one pull at a time for each
	pulls      sync.WaitGroup
}

// verification is the progress with one image.
type verification struct {
	tasks    []imageshare.UnverifiedTask
	pull     string    // set from the check on the node until the end of the pull
	refused  chan bool // receives the result of the running pull; nil if there is none
	reportAt time.Time // from when the tasks that remain unverified are reported; zero before the first attempt
	retryAt  time.Time
	backoff  pause.Backoff
}

func (p *verification) endAttempt(refused bool) {
	if refused {
		p.backoff.SkipToMax()
	}
	p.pull, p.refused = "", nil
	p.reportAt, p.retryAt = time.Now(), time.Now().Add(p.backoff.Next())
}

func newTaskVerifier(s *sharer) *taskVerifier {
	return &taskVerifier{sharer: s, startedAt: time.Now(), images: map[string]*verification{}}
}

// run verifies and reports until ctx is canceled.
func (v *taskVerifier) run(ctx context.Context) {
	defer panics.Wait(&v.pulls)
	for wait := retryMin; pause.For(ctx, wait) == nil; {
		wait = imageshare.MinInterval
		if !v.driverHealthy() {
			continue
		}

		err := v.refresh(ctx)
		condition.ObserveWork(ctx, state.ConditionMaintenanceFailing, "verify the images of running tasks", err)
		switch {
		case err != nil:
			wait = relistInterval
		case v.checkNext(ctx):
			wait = 0
		case v.startPulls(ctx):
			wait = busyInterval
		default:
			wait = relistInterval
		}
	}
}

// refresh reads the tasks that are left to verify, and updates the node's conditions.
func (v *taskVerifier) refresh(ctx context.Context) error {
	for _, p := range v.images { // first, so that the list below reflects these pulls
		p.tasks = nil
		select {
		case refused := <-p.refused:
			p.endAttempt(refused)
		default:
		}
	}
	tasks, err := v.store.UnverifiedTasks(ctx)
	if err != nil {
		return err
	}

	var invalid, unverified []string
	for _, t := range tasks {
		if t.Invalid {
			invalid = append(invalid, t.AllocID)
			continue
		}

		p := v.images[t.Image]
		if p == nil {
			p = &verification{backoff: pause.Backoff{Initial: relistInterval, Max: maxVerifyDelay}}
			v.images[t.Image] = p
		}
		p.tasks = append(p.tasks, t)
		if !p.reportAt.IsZero() && !time.Now().Before(p.reportAt) {
			unverified = append(unverified, t.AllocID)
		}
	}
	maps.DeleteFunc(v.images, func(_ string, p *verification) bool { return p.tasks == nil && p.refused == nil })

	condition.ReplaceAllocs(ctx, state.ConditionImageInvalid, v.startedAt, invalid)
	condition.ReplaceAllocs(ctx, state.ConditionImageUnverified, v.startedAt, unverified)
	return nil
}

// checkNext checks one image on the node, and reports whether one was due.
func (v *taskVerifier) checkNext(ctx context.Context) bool {
	for _, image := range slices.Sorted(maps.Keys(v.images)) {
		p := v.images[image]
		if p.pull != "" || time.Now().Before(p.retryAt) {
			continue
		}

		var err error
		p.pull, err = v.store.VerifyImage(ctx, image)
		v.logFailure(ctx, p.tasks[0], err)
		if p.pull == "" {
			p.endAttempt(false)
		}
		return true
	}
	return false
}

// startPulls starts the pulls that are due, and reports whether any are waiting or running. They wait until the node
// has reached a server, so that a site downloads each image only once.
func (v *taskVerifier) startPulls(ctx context.Context) (busy bool) {
	for _, p := range v.images {
		busy = busy || p.pull != ""
		if p.pull == "" || p.refused != nil || !v.cfg.HasPolled() {
			continue
		}

		if p.reportAt.IsZero() {
			p.reportAt = time.Now().Add(slowPull)
		}
		v.cfg.Logger.Info("queued the download of an image to verify it", "alloc_id", p.tasks[0].AllocID)
		image, tasks, refused := p.pull, p.tasks, make(chan bool, 1)
		p.refused = refused
		v.pulls.Go(func() { refused <- v.pull(ctx, image, tasks) })
	}
	return busy
}

// pull pulls an image for each task. It skips the replicas of a task that has failed, which have the same credentials.
func (v *taskVerifier) pull(ctx context.Context, image string, tasks []imageshare.UnverifiedTask) (refused bool) {
	defer v.registries.Lock(taskconfig.RegistryOf(image))()
	groups := map[string]string{} // by allocation ID
	for _, a := range v.cfg.Assigned() {
		groups[a.ID] = fmt.Sprintf("%q", []string{a.Namespace, a.JobID, a.TaskGroup})
	}

	failed := map[string]bool{}
	for _, t := range tasks {
		key := cmp.Or(groups[t.AllocID], t.AllocID) + t.Task
		if failed[key] {
			continue
		}

		err := v.cfg.Pull(imageshare.WithVerification(ctx), runtime.TaskID{AllocID: t.AllocID, Task: t.Task}, image)
		v.logFailure(ctx, t, err)
		failed[key] = err != nil && !errors.Is(err, imageshare.ErrReplaced)
		refused = refused || errors.Is(err, runtime.ErrNotRetryable)
	}
	return refused
}

// logFailure does not name the image, because an interpolated name may contain a secret.
func (v *taskVerifier) logFailure(ctx context.Context, t imageshare.UnverifiedTask, err error) {
	if err != nil && ctx.Err() == nil {
		v.cfg.Logger.Warn("cannot verify the image of a task", "alloc_id", t.AllocID, "task", t.Task, "error", err)
	}
}
