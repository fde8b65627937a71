package runtime

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/state/cause"
	"github.com/drover-io/drover/status/failfast"
)

// No deadline of a deployment runs while an image download advances, and each starts again when it ends or stalls. The
// node alone decides which is the case, and reports only the changes.

const (
	// pullPollInterval is how often the progress of a pull is queried.
	pullPollInterval = 2 * time.Second
	// Progress is reported after pullProgressStep percent, or else after pullReportInterval. Each report costs a Raft
	// log entry.
	pullProgressStep   = 10
	pullReportInterval = time.Minute
	// pullStallTime is how long a download may get no further and still count as advancing.
	pullStallTime = 20 * time.Second
	// manifestBytes is more than the manifests and the config of an image need. They arrive before any layer.
	manifestBytes = 500_000
)

// activityWatcher is a PullWatcher that also sees the data that it has not stored.
type activityWatcher interface {
	// PullActivity returns a number that grows while spec's image arrives.
	PullActivity(spec TaskSpec) int64
}

// downloadReport is the state of a download.
type downloadReport struct {
	text    string
	cause   cause.Code // "" until it has advanced
	isError bool       // the driver retries
}

// downloadHistory is what a task's earlier pulls have achieved. Once one has failed, the same bytes do not count again,
// or a download that never succeeds would suspend the deadlines forever.
type downloadHistory struct {
	furthest int64
	failed   bool
}

// downloadWatch follows one pull. Its fields belong to its goroutine until stop returns.
type downloadWatch struct {
	a      *alloc
	puller ImagePuller
	spec   TaskSpec
	report func(downloadReport)
	end    func()

	downloadHistory
	done, total, activity int64
	advancedAt            time.Time
	cause                 cause.Code
	shown                 int64 // percent
	shownAt               time.Time
	errorShown            bool
}

// watchDownload reports the progress of a pull until stop is called.
func (a *alloc) watchDownload(ctx context.Context, p ImagePuller, spec TaskSpec,
	report func(downloadReport)) *downloadWatch {
	w := &downloadWatch{a: a, puller: p, spec: spec, report: report}
	if earlier, ok := a.downloads.Load(spec.ID.Task); ok {
		w.downloadHistory = earlier.(downloadHistory)
	}

	ctx, cancel := context.WithCancel(ctx)
	var wg sync.WaitGroup
	wg.Go(func() {
		w.measure(ctx) // what is already there is no progress
		for pause.For(ctx, pullPollInterval) == nil {
			w.poll(ctx)
		}
	})
	w.end = func() { cancel(); wg.Wait() }
	return w
}

// stop ends the watch, given the result of the pull.
func (w *downloadWatch) stop(err error) {
	w.end()
	if err == nil {
		w.a.downloads.Delete(w.spec.ID.Task)
	} else {
		w.a.downloads.Store(w.spec.ID.Task, downloadHistory{w.furthest, true})
	}

	if w.cause == cause.DownloadAdvancing {
		w.cause = cause.DownloadAdvanced
		w.show(w.describe())
	}
}

// measure reads the driver's counters, and reports whether the download has got further.
func (w *downloadWatch) measure(ctx context.Context) (advanced bool) {
	if driver, ok := w.puller.(activityWatcher); ok {
		activity := driver.PullActivity(w.spec)
		advanced, w.activity = activity > w.activity && !w.failed, activity
	}

	driver, ok := w.puller.(PullWatcher)
	if !ok {
		return advanced
	}
	done, total, ok := driver.PullProgress(ctx, w.spec)
	if !ok || total <= 0 || ctx.Err() != nil {
		return advanced
	}

	unpacking := done >= total && w.cause == cause.DownloadAdvancing // the driver's timeout limits it
	advanced = advanced || unpacking || (w.total > 0 && done > w.furthest)
	w.done, w.total, w.furthest = min(done, total), total, max(w.furthest, done)
	return advanced
}

func (w *downloadWatch) poll(ctx context.Context) {
	before, advanced := w.cause, w.measure(ctx)
	if advanced {
		w.advancedAt, w.cause = time.Now(), cause.DownloadAdvancing
	} else if w.showError() {
		return
	}

	percent := w.done * 100 / max(w.total, 1)
	advancing := w.cause == cause.DownloadAdvancing
	step := max(percent-w.shown, w.shown-percent) // the percentage falls when the layers become known
	isNews := step >= pullProgressStep || time.Since(w.shownAt) >= pullReportInterval
	switch {
	case advancing && time.Since(w.advancedAt) >= pullStallTime:
		w.cause, w.errorShown = cause.DownloadAdvanced, false
		w.show(w.describe() + ", stalled")
	case w.cause != before, advanced && isNews:
		w.shown = percent
		w.show(w.describe())
	}
}

// showError reports the error that the driver retries, once for each stall. Later ones are reported if the pull fails.
func (w *downloadWatch) showError() bool {
	driver, ok := w.puller.(PullRetrier)
	if !ok || w.errorShown || w.cause == cause.DownloadAdvancing {
		return false
	}
	err := driver.PullError(w.spec)
	if err == nil {
		return false
	}

	w.errorShown = true
	text := fmt.Sprintf("cannot pull image %v, retrying: %v", w.spec.Config["image"], w.a.redact(err))
	w.report(downloadReport{text: text, isError: true})
	return true
}

func (w *downloadWatch) describe() string {
	if w.done == w.total && w.total < manifestBytes {
		return fmt.Sprintf("downloading image %v: waiting for another node", w.spec.Config["image"])
	}
	return fmt.Sprintf("downloading image %v: %d of %s", w.spec.Config["image"], w.done/1e6, megabytes(w.total))
}

func (w *downloadWatch) show(text string) {
	w.shownAt = time.Now()
	w.report(downloadReport{text: text, cause: w.cause})
}

// isDownloading reports whether the download of a task's image advances.
func (r *record) isDownloading() bool {
	for _, t := range r.Tasks {
		if failfast.IsDownloading(t.State) {
			return true
		}
	}
	return false
}

// runsBeforeDeploy reports whether the allocation's max_run_duration is the timeout of a before_deploy command.
func (r *record) runsBeforeDeploy() bool {
	return r.Job.OneOff != nil && r.Job.OneOff.Kind == state.OneOffBefore
}
