package gitleader

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"

	"github.com/drover-io/drover/apply/git/gitapply"
	"github.com/drover-io/drover/apply/git/gitfetch"
	"github.com/drover-io/drover/apply/git/stacksource"
	"github.com/drover-io/drover/auth"
	"github.com/drover-io/drover/internal/wording"
	"github.com/drover-io/drover/state"
)

var errSourceChanged = errors.New("the source was paused, changed or removed")

// poll applies the newest commit if that is due, or if force is set. The run is nil if nothing was due.
func (w *worker) poll(ctx context.Context, force bool) (*state.SourceRun, error) {
	snap, src := w.source()
	if src == nil {
		return nil, errSourceChanged
	}
	remote, secrets, err := w.open(snap, src)
	if err != nil {
		return nil, err
	}

	var commit string
	err = w.withGit(ctx, func() (err error) {
		commit, err = w.cfg.Tools.Head(ctx, remote, src.Settings.Branch)
		return err
	})
	if errors.Is(err, gitfetch.ErrHostKeyChanged) {
		err = fmt.Errorf("%w; if that is expected, run %s", err,
			wording.InlineCommand("stack follow --accept-host-key", src.Namespace, src.Name))
	}
	if err != nil {
		return nil, err
	}

	run, last := newRun(snap, src, commit), src.LastRun
	if force || w.retriesNow(src) {
		last = nil
	}
	if sameCommit(last, &run) || (sameInputs(last, &run) && sameCommit(w.unrelated, &run)) {
		return nil, nil
	}

	knownTree := ""
	if sameInputs(last, &run) {
		knownTree = last.Tree
	}
	var checkout gitfetch.Checkout
	err = w.withGit(ctx, func() (err error) {
		checkout, err = w.cfg.Tools.Fetch(ctx, remote, commit, src.Settings.Path, knownTree)
		return err
	})
	if err != nil && !errors.Is(err, gitfetch.ErrRejected) {
		return nil, err
	}

	run.Tree = checkout.Tree
	if sameFiles(last, &run) {
		w.unrelated = &run
		return nil, nil
	}

	w.unrelated, run.ID, run.Time = nil, rand.Text(), w.cfg.Now()
	res := gitapply.Result{Outcome: gitapply.Rejected, Error: fmt.Sprint(err)}
	if err == nil {
		res = w.apply(ctx, snap, run, gitapply.Request{
			Files: checkout.Files, AgeIdentity: secrets.AgeIdentity, Unconfirmed: snap.NeedsConfirmation(src),
		})
	}
	return w.store(ctx, run, res, force)
}

// retriesNow reports whether the last run has stored nothing, and its delay has passed. Any rejection may be due to
// something that passes, such as an image that is still being built.
func (w *worker) retriesNow(src *state.StackSource) bool {
	return src.LastRun != nil && !src.LastRun.Applied && w.applyRetry.isDue()
}

// open returns the repository and the credentials of a source, or why the source cannot work.
func (w *worker) open(snap *state.Snapshot, src *state.StackSource) (gitfetch.Remote, stacksource.Secrets, error) {
	s := &src.Settings
	secrets, err := stacksource.Open(snap, src, w.cfg.Unseal)
	switch {
	case errors.Is(err, stacksource.ErrLocked):
		err = fmt.Errorf("%w; unfollow the repository and follow it again", err)
	case s.Policy == "":
		err = errors.New("the namespace of the delegated policy was deleted, or a restore has brought back this " +
			"source without a policy; follow again with --policy")
	case auth.SourceRights(snap, s.Policy) == nil:
		err = fmt.Errorf("the delegated policy %q does not exist; create it, or follow again with --policy", s.Policy)
	}

	return gitfetch.Remote{
		URL: s.URL, Insecure: s.Insecure, SSHKey: secrets.SSHKey, HostKey: s.HostKey, Username: s.Username,
		Password: secrets.Password, CACert: s.CACert,
	}, secrets, err
}

// apply runs apply once no other source does, with the variable of snap, from which the run was derived.
func (w *worker) apply(
	ctx context.Context, snap *state.Snapshot, run state.SourceRun, req gitapply.Request,
) gitapply.Result {
	rejected := func(err error) gitapply.Result {
		return gitapply.Result{Outcome: gitapply.Rejected, Error: err.Error()}
	}

	src := w.initial
	if v := snap.Variable(src.Namespace, stacksource.EnvPath(src.Name)); v != nil {
		env, err := w.cfg.Decrypt(snap, v)
		if err != nil {
			return rejected(err)
		}
		req.Env = env.Items
	}

	select {
	case w.applying <- struct{}{}:
		defer func() { <-w.applying }()
	case <-ctx.Done():
		return rejected(ctx.Err())
	}

	l, err := w.cfg.Tools.Listen(ctx, w.cfg.DataDir)
	if err != nil {
		return rejected(err)
	}
	access := &stacksource.Access{
		Namespace: src.Namespace, Name: src.Name, Token: rand.Text(),
		SourceApply: state.SourceApply{Term: w.cfg.Term, SettingsIndex: src.SettingsIndex, Run: run},
	}
	req.Stack, req.Namespace, req.Args = src.Name, src.Namespace, src.Settings.Args
	req.Directory = directoryName(&src.Settings)
	req.Socket, req.Token = l.Addr().String(), access.Token

	ctx, cancel := context.WithCancel(ctx)
	served := make(chan error, 1)
	go func() { served <- w.cfg.Serve(ctx, l, access) }() // ends with ctx
	defer func() {
		cancel()
		if err := <-served; err != nil {
			w.cfg.Logger.Warn("cannot serve the API to apply", "stack", src.Name, "error", err)
		}
	}()
	return w.cfg.Tools.Apply(ctx, req)
}

// store records the result of a run, and delays the next attempt if it has stored nothing.
func (w *worker) store(
	ctx context.Context, run state.SourceRun, res gitapply.Result, force bool,
) (*state.SourceRun, error) {
	_, src := w.source()
	if src == nil {
		return nil, errSourceChanged
	}

	planned := res.Outcome == gitapply.Planned
	if planned {
		res.Error = "it would change what already runs; to confirm its plan, run " +
			wording.InlineCommand("stack resume", src.Namespace, src.Name)
	}
	last := src.LastRun
	finished := finish(run, res, last != nil && last.ID == run.ID)

	rejectedAgain := !force && !planned && !finished.Applied && sameFiles(last, finished) && !last.Applied
	if !rejectedAgain {
		w.applyRetry = newRetry()
	}
	w.applyRetry.delay()

	// The rejection stays the same run, so that the forge gets one status for it.
	if rejectedAgain {
		w.unrelated = &run
		finished.ID, finished.Commit, finished.Time = last.ID, last.Commit, last.Time
		if finished.Error == last.Error {
			return finished, nil
		}
	}

	if err := w.commit(ctx, state.RecordStackSource{Run: finished, Planned: planned}); err != nil {
		return nil, err
	}
	w.cfg.Logger.Info("ran apply for a commit", "namespace", src.Namespace, "stack", src.Name,
		"commit", stacksource.Short(run.Commit), "applied", finished.Applied)
	return finished, nil
}
