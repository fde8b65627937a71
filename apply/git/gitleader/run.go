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

// poll applies the newest commit if that is due, or if force is set. The run is nil if nothing was due. With an error,
// commit is the one that could not be applied, if it was fetched.
func (w *worker) poll(ctx context.Context, force bool) (_ *state.SourceRun, commit string, err error) {
	snap, src := w.source()
	if src == nil {
		return nil, "", errSourceChanged
	}
	remote, secrets, err := w.open(snap, src)
	if err != nil {
		return nil, "", err
	}

	err = w.withGit(ctx, func() (err error) {
		commit, err = w.cfg.Tools.Head(ctx, remote, src.Settings.Branch)
		return err
	})
	if errors.Is(err, gitfetch.ErrHostKeyChanged) {
		err = fmt.Errorf("%w; if that is expected, run %s", err,
			wording.InlineCommand("stack follow --accept-host-key", src.Namespace, src.Name))
	}
	if err != nil {
		return nil, "", err
	}

	run, last := newRun(snap, src, commit), src.LastRun
	switch {
	case force:
		last = nil
	case sameCommit(last, &run), sameInputs(last, &run) && sameCommit(w.unrelated, &run):
		return nil, "", nil
	case !sameCommit(w.failed, &run):
		w.applyRetry = newRetry()
	case !w.applyRetry.isDue():
		return nil, commit, w.failedWith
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
		return nil, "", err
	}

	run.Tree = checkout.Tree
	if sameInputs(last, &run) && last.Tree == run.Tree {
		w.unrelated = &run
		return nil, "", nil
	}

	w.unrelated, run.ID, run.Time = nil, rand.Text(), w.cfg.Now()
	res := gitapply.Result{Outcome: gitapply.Rejected, Error: fmt.Sprint(err)}
	if err == nil {
		res = w.apply(ctx, snap, run, gitapply.Request{Files: checkout.Files, AgeIdentity: secrets.AgeIdentity})

		// The obstacle may have begun or ended during the run.
		if mustWait(snap, src, res) || mustWait(w.cfg.Snapshot(), src, res) {
			res.Outcome = gitapply.Transient
		}
	}
	stored, err := w.store(ctx, run, res)
	return stored, commit, err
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
	case auth.Policy(snap, s.Policy) == nil:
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
	transient := func(err error) gitapply.Result {
		return gitapply.Result{Outcome: gitapply.Transient, Error: err.Error()}
	}

	src := w.initial
	if v := snap.Variable(src.Namespace, stacksource.EnvPath(src.Name)); v != nil {
		env, err := w.cfg.Decrypt(snap, v)
		if err != nil {
			return transient(err)
		}
		req.Env = env.Items
	}

	select {
	case w.applying <- struct{}{}:
		defer func() { <-w.applying }()
	case <-ctx.Done():
		return transient(ctx.Err())
	}

	l, err := w.cfg.Tools.Listen(ctx, w.cfg.DataDir)
	if err != nil {
		return transient(err)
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

// store records the result of a run, or returns its transient error.
func (w *worker) store(ctx context.Context, run state.SourceRun, res gitapply.Result) (*state.SourceRun, error) {
	snap, src := w.source()
	if src == nil {
		return nil, errSourceChanged
	}

	// A policy that was deleted during the run is not the commit's fault.
	stored := src.LastRun != nil && src.LastRun.ID == run.ID
	if _, _, err := w.open(snap, src); err != nil && res.Outcome == gitapply.Rejected {
		res = gitapply.Result{Outcome: gitapply.Transient, Error: err.Error()}
	}

	finished, final := finish(run, res, stored)
	err := errors.New(res.Error)
	if final {
		err = w.commit(ctx, state.RecordStackSource{Run: finished})
	}
	if err != nil {
		w.failed, w.failedWith = &run, err
		w.applyRetry.delay()
		return nil, err
	}

	w.failed = nil
	w.cfg.Logger.Info("ran apply for a commit", "namespace", src.Namespace, "stack", src.Name,
		"commit", stacksource.Short(run.Commit), "applied", finished.Applied)
	return finished, nil
}
