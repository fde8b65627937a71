package images

import (
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/drover-io/drover/internal/feature"
	"github.com/drover-io/drover/internal/health/condition"
	"github.com/drover-io/drover/internal/imageshare"
	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/runtime"
	"github.com/drover-io/drover/state"
)

const (
	// maxVerifyDelay limits the time between two attempts to verify an image. It applies at once after a refusal,
	// because registries lock accounts after wrong logins.
	maxVerifyDelay = time.Hour
	// upgradeInterval replaces relistInterval until the upgrade is finalized, so that the pulls begin soon afterwards.
	upgradeInterval = 5 * time.Second
)

// taskVerifier verifies the images of tasks that version 0.5.0 has stored, and reports the tasks whose images fail.
type taskVerifier struct {
	*sharer
	startedAt time.Time
	images    map[string]*verification // by imageshare.UnverifiedTask.Image
}

// verification is the progress with one image.
type verification struct {
	pull      string // set from the check on the node until the pull
	attempted bool   // an attempt has ended, so the tasks that remain unverified are reported
	retryAt   time.Time
	backoff   pause.Backoff
}

func (p *verification) endAttempt() {
	p.pull, p.attempted, p.retryAt = "", true, time.Now().Add(p.backoff.Next())
}

func newTaskVerifier(s *sharer) *taskVerifier {
	return &taskVerifier{sharer: s, startedAt: time.Now(), images: map[string]*verification{}}
}

// run verifies and reports until ctx is canceled.
func (v *taskVerifier) run(ctx context.Context) {
	for wait := retryMin; pause.For(ctx, wait) == nil; {
		wait = imageshare.MinInterval
		if !v.driverHealthy() {
			continue
		}

		tasks, err := v.refresh(ctx)
		condition.ObserveWork(ctx, state.ConditionMaintenanceFailing, "verify the images of running tasks", err)
		switch {
		case err == nil && v.verifyNext(ctx, tasks):
			wait = 0
		case v.cfg.Level() >= feature.ImageSharing:
			wait = relistInterval
		default:
			wait = upgradeInterval
		}
	}
}

// refresh updates the node's conditions, and returns the tasks that are left to verify, by image.
func (v *taskVerifier) refresh(ctx context.Context) (map[string][]imageshare.UnverifiedTask, error) {
	tasks, err := v.store.UnverifiedTasks(ctx)
	if err != nil {
		return nil, err
	}

	var invalid, unverified []string
	byImage := map[string][]imageshare.UnverifiedTask{}
	for _, t := range tasks {
		if t.Invalid {
			invalid = append(invalid, t.AllocID)
			continue
		}

		byImage[t.Image] = append(byImage[t.Image], t)
		if v.images[t.Image] == nil {
			v.images[t.Image] = &verification{backoff: pause.Backoff{Initial: relistInterval, Max: maxVerifyDelay}}
		}
		if v.images[t.Image].attempted {
			unverified = append(unverified, t.AllocID)
		}
	}
	maps.DeleteFunc(v.images, func(image string, _ *verification) bool { return byImage[image] == nil })

	condition.ReplaceAllocs(ctx, state.ConditionImageInvalid, v.startedAt, invalid)
	condition.ReplaceAllocs(ctx, state.ConditionImageUnverified, v.startedAt, unverified)
	return byImage, nil
}

// verifyNext takes one step, and reports whether there was one. The checks on the node come first, because a registry
// can be slow. Pulls wait until nodes share their images, so that a site downloads each image only once.
func (v *taskVerifier) verifyNext(ctx context.Context, byImage map[string][]imageshare.UnverifiedTask) bool {
	names := slices.Sorted(maps.Keys(byImage))
	for _, image := range names {
		if p := v.images[image]; p.pull == "" && !time.Now().Before(p.retryAt) {
			v.checkOnNode(ctx, p, byImage[image][0])
			return true
		}
	}

	for _, image := range names {
		if p := v.images[image]; p.pull != "" && v.cfg.Level() >= feature.ImageSharing {
			v.checkWithRegistry(ctx, p, byImage[image])
			return true
		}
	}
	return false
}

func (v *taskVerifier) checkOnNode(ctx context.Context, p *verification, t imageshare.UnverifiedTask) {
	var err error
	p.pull, err = v.store.VerifyImage(ctx, t.Image)
	v.logFailure(ctx, t, err)
	if p.pull == "" {
		p.endAttempt()
	}
}

// checkWithRegistry pulls with the credentials of each task, but stops at the first failure of each job.
func (v *taskVerifier) checkWithRegistry(ctx context.Context, p *verification, tasks []imageshare.UnverifiedTask) {
	failedJobs := map[string]bool{}
	for _, t := range tasks {
		if failedJobs[t.Job] {
			continue
		}

		err := v.cfg.Pull(imageshare.WithVerification(ctx), runtime.TaskID{AllocID: t.AllocID, Task: t.Task}, p.pull)
		v.logFailure(ctx, t, err)
		failedJobs[t.Job] = err != nil && !errors.Is(err, imageshare.ErrReplaced)
		if errors.Is(err, runtime.ErrNotRetryable) {
			p.backoff.SkipToMax()
		}
	}
	p.endAttempt()
}

// logFailure does not name the image, because an interpolated name may contain a secret.
func (v *taskVerifier) logFailure(ctx context.Context, t imageshare.UnverifiedTask, err error) {
	if err != nil && ctx.Err() == nil {
		v.cfg.Logger.Warn("cannot verify the image of a task", "alloc_id", t.AllocID, "task", t.Task, "error", err)
	}
}
