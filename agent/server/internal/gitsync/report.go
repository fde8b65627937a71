package gitsync

import (
	"context"

	"github.com/drover-io/drover/internal/forge"
	"github.com/drover-io/drover/internal/stacksource"
	"github.com/drover-io/drover/state"
)

// report posts the next status that the forge lacks. It returns whether another may follow soon.
func (w *worker) report(ctx context.Context) (again bool) {
	snap, src := w.source()
	if src == nil || isSettled(src) {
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
		report.Error = head(err.Error(), maxWarning)
	}

	// A report without a state is sent again. Its error is stored only once.
	isRetried := forge.Temporary(err)
	if isRetried {
		report.State = ""
		w.reportRetry.delay()
	} else {
		w.reportRetry = newRetry()
	}
	isKnown := isRetried && src.Report != nil && src.Report.State == "" && src.Report.RunID == runID
	if !isKnown && !w.record(ctx, state.RecordStackSource{Report: report}) {
		w.reportRetry.delay()
	}
	return true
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
