package runtime

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/state"
)

// wish is what a running task's templates or checks want of it: to start over, or to have failed.
type wish struct {
	why    string
	failed bool
	unwell bool // to start over by its restart policy, as if it had ended
}

// tend renders the templates of a running task again when what they read has changed, and tells the task. What it has
// not been told yet is on record, so that a restart of the agent in between changes nothing.
func (t *task) tend(ctx context.Context, wishes chan<- wish) {
	if spec := t.a.record().task(t.name); spec == nil || len(spec.Templates) == 0 {
		return
	}
	for try := 0; ctx.Err() == nil; {
		changed, reread := t.a.r.values.Changed(), t.a.variablesChanged()
		w, err := t.renew(ctx)
		if ctx.Err() != nil {
			return
		}
		if w != nil {
			wishes <- *w
			return
		}
		if err != nil {
			t.a.note(t.change(nil, event(EventTemplate, "not rendered again, its files stay as they are: %v", err)))
			if !errors.Is(err, ErrNotRetryable) {
				_ = pause.For(ctx, backoff(try)) // or until the task ends
				try++
				continue
			}
		}
		try = 0
		select {
		case <-changed:
			t.settle(ctx)
		case <-reread:
		case <-ctx.Done():
		}
	}
}

// grant does what the templates or checks of a running task want of it.
func (t *task) grant(ctx context.Context, result <-chan waited, w wish) {
	if !w.failed {
		x, ok := t.terminate(ctx, result, w.why, event(EventRestartSignaled, "%s", w.why))
		switch {
		case !ok:
		case w.unwell && t.killed() == nil:
			ended := exitEvent(x)
			t.again(ctx, w.why, func(tr *taskRecord) { tr.State.FinishedAt = ended.Time }, ended)
		default:
			t.exited(ctx, x, t.killed(), w.why)
		}
		return
	}
	x, ok := t.terminate(ctx, result, w.why)
	if !ok {
		return
	}
	ended := exitEvent(x)
	t.set(ctx, func(tr *taskRecord) {
		tr.Phase, tr.State.FinishedAt, tr.State.Failed, tr.Why = phaseDead, ended.Time, true, w.why
	}, ended, event(EventNotRestarting, "fail_on_error is set for its change_script"))
}

// settle waits until changes no longer follow each other, as the templates want it. The longest wait counts for all.
func (t *task) settle(ctx context.Context) {
	var least, most time.Duration
	for _, tpl := range t.a.record().task(t.name).Templates {
		if w := tpl.Wait; w != nil {
			longest := w.Max
			if longest == 0 {
				longest = 4 * w.Min
			}
			least, most = max(least, w.Min), max(most, longest)
		}
	}
	for end := time.Now().Add(most); least > 0 && ctx.Err() == nil; {
		quiet := time.NewTimer(min(least, time.Until(end)))
		select {
		case <-quiet.C:
			return
		case <-t.a.r.values.Changed():
			quiet.Stop()
		case <-ctx.Done():
			quiet.Stop()
		}
	}
}

// news is what templates say now that have changed.
type news struct {
	digests []string
	changed []int          // of which the task is to be told
	texts   map[int][]byte // to be written
}

// news renders what may change.
func (r *renderer) news(ctx context.Context, tr taskRecord) (news, error) {
	n := news{digests: tr.digests(len(r.files)), changed: slices.Clone(tr.Changed), texts: map[int][]byte{}}
	for i := range r.files {
		if r.task.Templates[i].Once {
			continue
		}
		out, err := r.render(ctx, i)
		if err != nil {
			return n, err
		}
		pending := slices.Contains(tr.Changed, i)
		if out.Digest == n.digests[i] && !pending {
			continue
		}
		n.digests[i] = out.Digest
		if old, err := r.files[i].read(); err == nil && string(old) == string(out.Text) {
			continue
		}
		if n.texts[i] = out.Text; !pending {
			n.changed = append(n.changed, i)
		}
	}
	return n, nil
}

// renew renders what has changed and tells the task.
func (t *task) renew(ctx context.Context) (*wish, error) {
	r, err := t.renderer()
	if err != nil {
		return nil, err
	}
	tr, at := t.record(), r.rec.Alloc.VariablesIndex
	n, err := r.news(ctx, tr)
	if err != nil {
		return nil, err
	}
	if !slices.Equal(n.digests, tr.Rendered) || len(n.texts) > 0 || tr.ReadAt != at {
		err := t.a.save(ctx, t.change(func(tr *taskRecord) {
			tr.Rendered, tr.Changed, tr.ReadAt = n.digests, n.changed, at
		}))
		if err != nil {
			return nil, err
		}
	}
	for i, text := range n.texts {
		if err := r.write(i, text); err != nil {
			return nil, err
		}
	}
	if len(n.changed) == 0 {
		return nil, nil
	}
	return t.tell(ctx, r.task, n.changed, len(n.texts) > 0)
}

// tell has the task know of changed templates, each in its way; a restart makes the others needless. spread is whether
// tasks that learn of a change together are to wait for different times.
func (t *task) tell(ctx context.Context, spec *state.Task, changed []int, spread bool) (*wish, error) {
	var names []string
	var splay time.Duration
	modes := map[string]bool{}
	for _, i := range changed {
		tpl := &spec.Templates[i]
		names, modes[tpl.ChangeMode] = append(names, tpl.DestPath), true
		if tpl.ChangeMode != state.ChangeNoop {
			splay = max(splay, tpl.Splay)
		}
	}
	what := strings.Join(names, ", ")
	if spread && splay > 0 && pause.For(ctx, rand.N(splay)) != nil {
		return nil, ctx.Err()
	}
	if modes[state.ChangeRestart] {
		return &wish{why: what + " changed"}, nil
	}
	if modes[state.ChangeNoop] && len(modes) == 1 {
		t.a.note(t.change(nil, event(EventTemplate, "rendered %s again; the task is not told", what)))
	}
	if w, err := t.inform(ctx, spec, changed); w != nil || err != nil {
		return w, err
	}
	return nil, t.a.save(ctx, t.change(func(tr *taskRecord) { tr.Changed = nil }))
}

// inform sends signals, each once, and runs scripts.
func (t *task) inform(ctx context.Context, spec *state.Task, changed []int) (*wish, error) {
	sent := map[string]bool{}
	for _, i := range changed {
		tpl := &spec.Templates[i]
		switch {
		case tpl.ChangeMode == state.ChangeSignal && !sent[tpl.ChangeSignal]:
			sent[tpl.ChangeSignal] = true
			if err := t.hint(ctx, tpl); err != nil {
				return nil, err
			}
		case tpl.ChangeMode == state.ChangeScript:
			if err := t.script(ctx, tpl); err != nil && ctx.Err() == nil && tpl.ChangeScript.FailOnError {
				return &wish{why: err.Error(), failed: true}, nil
			}
		}
	}
	return nil, ctx.Err()
}

// hint sends the signal of a template that changed.
func (t *task) hint(ctx context.Context, tpl *state.Template) error {
	sig, err := parseSignal(tpl.ChangeSignal)
	if err == nil {
		err = t.driver.driver.Signal(ctx, t.id, sig)
	}
	if errors.Is(err, ErrNotFound) {
		return nil // it has ended, and finds the new file when it starts again
	}
	if err != nil {
		return fmt.Errorf("%s changed, but the task cannot be signaled: %w", tpl.DestPath, err)
	}
	t.a.note(t.change(nil, event(EventSignaling, "%s changed, sent %s", tpl.DestPath, signalName(sig))))
	return nil
}

// script runs the command of a template that changed.
func (t *task) script(ctx context.Context, tpl *state.Template) error {
	s := tpl.ChangeScript
	ctx, cancel := context.WithTimeoutCause(ctx, s.Timeout, fmt.Errorf("it took longer than %s", short(s.Timeout)))
	defer cancel()
	var output tail
	code, err := -1, error(nil)
	if driver, ok := t.driver.driver.(Execer); !ok {
		err = fmt.Errorf("the %s driver cannot run commands in tasks", t.driver.driver.Name())
	} else if spec, bad := t.a.spec(t.name); bad != nil {
		err = bad
	} else {
		code, err = driver.Exec(ctx, spec, Command{Args: append([]string{s.Command}, s.Args...), Stdout: &output,
			Stderr: &output})
	}
	if ctx.Err() != nil {
		err = context.Cause(ctx)
	}
	if err == nil && code != 0 {
		err = fmt.Errorf("it exited with %d", code)
	}
	if err != nil {
		err = fmt.Errorf("%s changed, but its change_script %s failed: %w%s", tpl.DestPath, s.Command, err,
			t.a.secrets.hide(output.said()))
		t.a.note(t.change(nil, event(EventTemplate, "%v", err)))
		return err
	}
	t.a.note(t.change(nil, event(EventTemplate, "%s changed, ran %s", tpl.DestPath, s.Command)))
	return nil
}

// tail keeps the end of what a script writes, for the event of its failure.
type tail struct {
	mu   sync.Mutex
	text []byte
}

// Write is called for both streams of the script.
func (w *tail) Write(p []byte) (int, error) {
	const keep = 300
	w.mu.Lock()
	defer w.mu.Unlock()
	w.text = append(w.text, p[max(0, len(p)-keep):]...)
	w.text = w.text[max(0, len(w.text)-keep):]
	return len(p), nil
}

func (w *tail) said() string {
	w.mu.Lock()
	defer w.mu.Unlock()
	if text := strings.TrimSpace(strings.ToValidUTF8(string(w.text), "")); text != "" {
		return "; it said: " + text
	}
	return ""
}
