package gitleader

import (
	"context"

	"github.com/drover-io/drover/apply/git/forge"
	"github.com/drover-io/drover/apply/git/stacksource"
	"github.com/drover-io/drover/internal/capped"
	"github.com/drover-io/drover/state"
)

// report posts the next status that the forge lacks. It returns whether another may follow soon.
func (w *worker) report(ctx context.Context) (again bool) {
	snap, src := w.source()
	if src == nil {
		return false
	}
	w.notePending(src, src.Report)
	if isSettled(src) {
		return false
	}
	if !w.reportRetry.isDue() {
		return true
	}

	status := stacksource.StatusOf(snap, src, w.cfg.Now(), w.cfg.Explain)
	next, runID := nextStatus(src, status)
	if next.Commit == "" {
		return status.Result == stacksource.Deploying
	}

	report := &state.SourceReport{RunID: runID, Commit: next.Commit, State: string(next.State)}
	err := w.post(ctx, snap, src, next)
	if err != nil {
		report.Error = capped.Text(err.Error(), maxWarning)
	} else {
		w.notePending(src, report)
	}

	// A report without a state is sent again. Its error is stored only once.
	isRetried := forge.Temporary(err)
	if isRetried {
		report.State = ""
		w.reportRetry.delayAtLeast(forge.RetryAfter(err))
	} else {
		w.reportRetry = newRetry()
	}
	isKnown := isRetried && src.Report != nil && src.Report.State == "" && src.Report.RunID == runID
	if !isKnown && !w.record(ctx, state.RecordStackSource{Report: report}) {
		w.reportRetry.delay()
	}
	return true
}

// notePending updates w.pending from a status that was sent, which may be nil.
func (w *worker) notePending(src *state.StackSource, sent *state.SourceReport) {
	switch {
	case sent == nil || sent.Error != "": // the forge shows what it did before
	case sent.State == string(forge.Pending) && src.Settings.CommitStatus:
		w.pending = new(*src)
		w.pending.Report = sent
	default:
		w.pending = nil
	}
}

// closePending replaces the pending status of a source that was removed, which would otherwise stay forever. It tries
// once, because the credentials are no longer stored.
func (w *worker) closePending() {
	snap, src := w.cfg.Snapshot(), w.pending
	if src == nil || w.ctx.Err() != nil || !isActive(snap, src) || snap.StackSource(src.Namespace, src.Name) != nil {
		return
	}

	status := forge.Status{Commit: src.Report.Commit, State: forge.Failure,
		Description: "The stack stopped following the repository during the deployment"}
	if err := w.post(w.ctx, snap, src, status); err != nil {
		w.cfg.Logger.Warn("cannot post the last commit status", "stack", src.Name, "error", err)
	}
}

func (w *worker) post(ctx context.Context, snap *state.Snapshot, src *state.StackSource, status forge.Status) error {
	secrets, err := stacksource.Open(snap, src, w.cfg.Unseal)
	if err != nil {
		return err
	}

	s := &src.Settings
	status.Stack, status.Branch = src.Name, s.Branch
	if src.Namespace != state.NamespaceDefault {
		status.Stack = src.Namespace + "/" + src.Name
	}
	repo := forge.Repository{URL: s.URL, ForgeURL: s.ForgeURL, Token: secrets.StatusToken, CACert: s.CACert}
	return w.cfg.Tools.Post(ctx, repo, status)
}
