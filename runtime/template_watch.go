package runtime

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/drover-io/drover/internal/capped"
	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/state/cause"
)

const (
	// defaultWaitMin and defaultWaitMax debounce changes of services for templates without a wait block, as in Nomad.
	defaultWaitMin = 5 * time.Second
	defaultWaitMax = 4 * time.Minute
	// budgetRecheck is how often a task that waits for a grant checks whether the cluster still uses grants.
	budgetRecheck = 5 * time.Second
	// refusedRetry is how often a read that a server has refused is tried again.
	refusedRetry = 10 * time.Second
)

// templateWatcher keeps the templates of a running task up to date. It renders them again when something that they have
// read changes, and compares the results with the record. A change is recorded before the task is notified of it, so an
// agent restart in between loses nothing.
type templateWatcher struct {
	t        *task
	index    uint64            // the allocation's VariablesIndex at the latest update
	due      time.Time         // time of the next scheduled update; zero for none
	debounce map[int]*debounce // by template, while it has a change that is not applied
	failures map[int]string    // by template: the error that was last reported

	tokens *tokenSet // the allocation's tokens at the latest update

	consecutiveWrites int // consecutive updates that have written files
}

// debounce delays a change until the rendered result has stopped changing.
type debounce struct {
	digest      string
	first, last time.Time
	elapsed     bool
}

// watchTemplates runs a templateWatcher until ctx is canceled or the task has to stop.
func (t *task) watchTemplates(ctx context.Context, failures chan<- stopRequest) {
	if spec := t.a.record().task(t.name); spec == nil || len(spec.Templates) == 0 {
		return
	}
	w := &templateWatcher{t: t, debounce: map[int]*debounce{}, failures: map[int]string{}}
	for attempt := 0; ; {
		values := t.a.r.values.Changed()
		err := w.update(ctx)
		var script *scriptError
		switch {
		case ctx.Err() != nil, t.record().Restart != "":
			return
		case errors.As(err, &script):
			failures <- stopRequest{reason: script.Error(), failed: true}
			return
		case errors.Is(err, errPendingNode): // routine, so there is no event
			w.dueBy(time.Now().Add(retryDelay(0)))
		case err != nil:
			w.report(-1, err)
			w.dueBy(time.Now().Add(retryDelay(attempt)))
			attempt++
		default:
			delete(w.failures, -1)
			attempt = 0
		}
		w.wait(ctx, values)
	}
}

// wait returns when something that the templates have read has changed, or an update is due.
func (w *templateWatcher) wait(ctx context.Context, values <-chan struct{}) {
	var due <-chan time.Time
	if !w.due.IsZero() {
		timer := time.NewTimer(time.Until(w.due))
		defer timer.Stop()
		due = timer.C
	}
	a := w.t.a
	for {
		recorded := a.recordChanged.wait()
		services := a.r.servicesChanged.wait()
		if a.record().Alloc.VariablesIndex != w.index || w.t.services.changed() ||
			a.secrets.tokens.current.Load() != w.tokens {
			return
		}
		if len(w.t.services.own) > 0 && a.record().group() != w.t.services.group {
			return
		}
		if len(w.t.services.seen) == 0 {
			services = nil
		}
		select {
		case <-recorded:
		case <-services:
		case <-values:
			return
		case <-due:
			return
		case <-ctx.Done():
			return
		}
	}
}

func (w *templateWatcher) dueBy(at time.Time) {
	if w.due.IsZero() || at.Before(w.due) {
		w.due = at
	}
}

// report adds an event for a template that cannot be rendered, once for each error.
func (w *templateWatcher) report(i int, err error) {
	if w.failures[i] == err.Error() {
		return
	}
	w.failures[i], err = err.Error(), withoutErrorClass(err)
	w.t.a.saveBestEffort(w.t.change(nil, newEvent(EventTemplate, "cannot re-render, keeping the existing files: %v",
		err)))
}

// templateUpdate collects the results of one update.
type templateUpdate struct {
	granted bool // the leader has granted a change that the task has not applied
	digests []string
	reads   [][]state.VariableDependency
	texts   map[int][]byte // files to write
	changed []int          // templates that the task must be notified of
	waiting []string       // files whose change needs a restart that is not granted yet
	failure string         // see taskRecord.TemplateError
}

// update renders all templates and applies the changes that are due.
func (w *templateWatcher) update(ctx context.Context) error {
	t := w.t
	w.due, w.index, t.services.seen = time.Time{}, t.a.record().Alloc.VariablesIndex, nil
	t.services.group = t.a.record().group()
	w.tokens = t.a.secrets.tokens.current.Load()
	if t.lacksTokens() {
		return nil // until they are signed again
	}
	r, err := t.renderer()
	if err != nil {
		return err
	}
	t.variables.useGranted(r.rec)
	tr, n := r.rec.Tasks[t.name], len(r.files)
	w.index = r.rec.Alloc.VariablesIndex
	u := &templateUpdate{
		granted: tr.ReadAt != w.index, digests: tr.digests(n), reads: tr.readsOf(n), texts: map[int][]byte{},
		changed: slices.Clone(tr.Changed),
	}
	var unavailable error
	for i := range n {
		if err := w.plan(ctx, r, i, u); err != nil {
			unavailable = err
		}
	}
	if ctx.Err() != nil {
		return ctx.Err()
	}
	applied := w.index
	if unavailable != nil {
		applied = tr.ReadAt
	}
	if err := w.apply(ctx, r, u, applied); err != nil {
		return err
	}
	w.followUp(len(u.texts) > 0, n)
	return unavailable
}

// followUp schedules an update after files were written: templates may read them, or their environment variables. A
// chain of n templates settles within n updates. Templates that never settle are slowed down.
func (w *templateWatcher) followUp(wrote bool, n int) {
	switch w.consecutiveWrites++; {
	case !wrote:
		w.consecutiveWrites = 0
	case w.consecutiveWrites <= n:
		w.dueBy(time.Now())
	default:
		w.dueBy(time.Now().Add(retryDelay(w.consecutiveWrites - n)))
	}
}

// plan renders one template and adds what follows from it to u. It returns only errors that a retry may resolve.
func (w *templateWatcher) plan(ctx context.Context, r *renderer, i int, u *templateUpdate) error {
	tpl := &r.task.Templates[i]
	if tpl.Once {
		u.reads[i] = nil
		return nil
	}
	if r.readsPodVariable(i) {
		r.reloadSecrets(ctx, i)
		return nil
	}

	out, err := r.render(ctx, i)
	switch {
	case ctx.Err() != nil, isTemporary(err):
		return err
	case err != nil:
		w.keepFile(r, i, out, err, u)
		if out.refused {
			w.dueBy(time.Now().Add(refusedRetry))
		}
		return nil
	}

	inProgress := slices.Contains(u.changed, i)
	switch {
	case out.Digest == u.digests[i] && !inProgress || r.files[i].hasContent(out.Text):
	case inProgress:
		u.texts[i] = out.Text
	case r.onlyForPulls(i) && r.readable(i):
		out.Digest = u.digests[i] // a task that version 0.5.0 has started keeps its file until it restarts
	case !r.affectsTask(i, out.Text):
		if err := r.write(i, out.Text); err != nil {
			return err
		}
	case w.admitChange(ctx, r, i, out, u):
		u.changed, u.texts[i] = append(u.changed, i), out.Text
	default:
		return nil
	}
	u.digests[i], u.reads[i] = out.Digest, out.reads
	delete(w.failures, i)
	delete(w.debounce, i)
	return nil
}

// keepFile records that a template's file stays as it is because of an error.
func (w *templateWatcher) keepFile(r *renderer, i int, out rendering, err error, u *templateUpdate) {
	u.reads[i] = markFailed(out.reads, u.reads[i])
	w.report(i, err)
	if r.task.Templates[i].ChangeMode == state.ChangeRestart {
		u.failure = fmt.Sprintf("task %q: %v", r.task.Name, withoutErrorClass(err))
	}
}

// admitChange is like mayApply, but first makes sure that the task could start again.
func (w *templateWatcher) admitChange(ctx context.Context, r *renderer, i int, out rendering, u *templateUpdate) bool {
	err := r.checkChange(ctx, i, out.Text, u.texts)
	if err != nil && ctx.Err() == nil {
		w.keepFile(r, i, out, err, u)
		w.dueBy(time.Now().Add(restartRecheck))
	}
	return err == nil && w.mayApply(i, &r.task.Templates[i], out, u)
}

// mayApply reports whether a changed template is applied now. Variables change only with a grant, and apply
// immediately. Other changes have to settle first, and need a grant if they restart the task.
func (w *templateWatcher) mayApply(i int, tpl *state.Template, out rendering, u *templateUpdate) bool {
	if u.granted && !slices.Equal(out.reads, u.reads[i]) {
		return true
	}
	if !w.debounceElapsed(i, tpl, out) {
		return false
	}
	if tpl.ChangeMode == state.ChangeRestart && !u.granted {
		u.waiting = append(u.waiting, tpl.DestPath)
		w.dueBy(time.Now().Add(budgetRecheck))
		return false
	}
	return true
}

// debounceElapsed reports whether a changed template has had the same result for its wait's min, or has been changing
// for its max.
func (w *templateWatcher) debounceElapsed(i int, tpl *state.Template, out rendering) bool {
	minWait, maxWait := time.Duration(0), time.Duration(0)
	switch wait := tpl.Wait; {
	case wait != nil && wait.Max == 0:
		minWait, maxWait = wait.Min, 4*wait.Min
	case wait != nil:
		minWait, maxWait = wait.Min, wait.Max
	case out.readsServices:
		minWait, maxWait = defaultWaitMin, defaultWaitMax
	}
	now, d := time.Now(), w.debounce[i]
	if d == nil {
		d = &debounce{first: now}
		w.debounce[i] = d
	}
	if d.digest != out.Digest {
		d.digest, d.last = out.Digest, now
	}
	left := min(minWait-now.Sub(d.last), maxWait-now.Sub(d.first))
	if d.elapsed = d.elapsed || left <= 0; !d.elapsed {
		w.dueBy(now.Add(left))
	}
	return d.elapsed
}

// apply writes the changed files, notifies the task, and records the VariablesIndex that it has now applied.
func (w *templateWatcher) apply(ctx context.Context, r *renderer, u *templateUpdate, applied uint64) error {
	t, tr := w.t, r.rec.Tasks[w.t.name]
	if len(u.texts) > 0 {
		err := t.a.saveOrFail(ctx, t.change(func(tr *taskRecord) { tr.Rendered, tr.Changed = u.digests, u.changed }))
		if err != nil {
			return err
		}
	}
	for i, text := range u.texts {
		if err := r.write(i, text); err != nil {
			return err
		}
	}
	if len(u.texts) > 0 {
		if err := pause.For(ctx, splayOf(r.task, u.changed)); err != nil {
			return err
		}
	}
	if reason, restarts := restartReason(r.task, u.changed); restarts {
		restart := func(tr *taskRecord) { tr.beginRestart(cause.InputChanged, reason, false) }
		return t.a.saveOrFail(ctx, t.change(restart))
	}
	if err := t.notify(ctx, r.task, u.changed); err != nil {
		return err
	}
	waiting := ""
	if len(u.waiting) > 0 {
		waiting = strings.Join(u.waiting, ", ") + " changed"
	}
	if len(u.changed) == 0 && tr.ReadAt == applied && tr.TemplateRestart == waiting && tr.TemplateError == u.failure &&
		slices.Equal(u.digests, tr.Rendered) && sameReads(u.reads, tr.Reads) {
		return nil
	}
	return t.a.saveOrFail(ctx, t.change(func(tr *taskRecord) {
		tr.Rendered = u.digests
		tr.Reads = u.reads
		tr.Changed = nil
		tr.ReadAt, tr.TemplateRestart, tr.TemplateError = applied, waiting, u.failure
	}))
}

// scriptError is the failure of a change_script that has fail_on_error set.
type scriptError struct{ error }

// splayOf returns a random delay up to the longest splay of the changed templates, so that tasks which see the same
// change do not all react simultaneously.
func splayOf(spec *state.Task, changed []int) time.Duration {
	var splay time.Duration
	for _, i := range changed {
		if tpl := &spec.Templates[i]; tpl.ChangeMode != state.ChangeNoop {
			splay = max(splay, tpl.Splay)
		}
	}
	if splay <= 0 {
		return 0
	}
	return rand.N(splay)
}

// restartReason names the changed templates and reports whether one of them restarts the task.
func restartReason(spec *state.Task, changed []int) (reason string, restarts bool) {
	var names []string
	for _, i := range changed {
		names = append(names, spec.Templates[i].DestPath)
		restarts = restarts || spec.Templates[i].ChangeMode == state.ChangeRestart
	}
	return strings.Join(names, ", ") + " changed", restarts
}

// notify sends the signals of changed templates, each signal once, and runs their scripts.
func (t *task) notify(ctx context.Context, spec *state.Task, changed []int) error {
	sent := map[string]bool{}
	var noop []string
	for _, i := range changed {
		tpl := &spec.Templates[i]
		switch {
		case tpl.ChangeMode == state.ChangeNoop:
			noop = append(noop, tpl.DestPath)
		case tpl.ChangeMode == state.ChangeSignal && !sent[tpl.ChangeSignal]:
			sent[tpl.ChangeSignal] = true
			if err := t.sendChangeSignal(ctx, tpl.DestPath, tpl.ChangeSignal); err != nil {
				return err
			}
		case tpl.ChangeMode == state.ChangeScript:
			if err := t.runChangeScript(ctx, tpl); err != nil && ctx.Err() == nil && tpl.ChangeScript.FailOnError {
				return &scriptError{err}
			}
		}
	}
	if len(noop) > 0 && len(noop) == len(changed) {
		message := fmt.Sprintf("rendered %s again; the task is not notified", strings.Join(noop, ", "))
		t.a.saveBestEffort(t.change(nil, newCodedEvent(EventTemplate, cause.Rendered, message)))
	}
	return ctx.Err()
}

// sendChangeSignal sends the change_signal of a template or an identity. subject names what has changed.
func (t *task) sendChangeSignal(ctx context.Context, subject, signal string) error {
	sig, err := parseKillSignal(signal)
	if err == nil {
		err = t.driver.driver.Signal(ctx, t.id, sig)
	}
	if errors.Is(err, ErrNotFound) {
		return nil // the task has exited and reads the new file when it restarts
	}
	if err != nil {
		return fmt.Errorf("%s changed, but the task cannot be signaled: %w", subject, err)
	}
	t.a.saveBestEffort(t.change(nil, newEvent(EventSignaling, "%s changed, sent %s", subject, signalName(sig))))
	return nil
}

// runChangeScript runs the change_script of a template.
func (t *task) runChangeScript(ctx context.Context, tpl *state.Template) error {
	s := tpl.ChangeScript
	ctx, cancel := context.WithTimeoutCause(ctx, s.Timeout, fmt.Errorf("timed out after %s", formatDuration(s.Timeout)))
	defer cancel()
	output := capped.Tail(4 << 10)
	code := -1
	var err error
	if driver, ok := t.driver.driver.(Execer); !ok {
		err = fmt.Errorf("the %s driver cannot run commands in tasks", t.driver.driver.Name())
	} else if spec, specErr := t.commandSpec(); specErr != nil {
		err = specErr
	} else {
		code, err = driver.Exec(ctx, spec, Command{Args: append([]string{s.Command}, s.Args...), Stdout: output,
			Stderr: output})
	}
	if ctx.Err() != nil {
		err = context.Cause(ctx)
	}
	if err == nil && code != 0 {
		err = fmt.Errorf("exit code %d", code)
	}
	if err != nil {
		err = fmt.Errorf("%s changed, but its change_script %s failed: %w%s", tpl.DestPath, s.Command, err,
			t.scriptOutput(output))
		t.a.saveBestEffort(t.change(nil, newEvent(EventTemplate, "%v", err)))
		return err
	}
	t.a.saveBestEffort(t.change(nil, newEvent(EventTemplate, "%s changed, ran %s", tpl.DestPath, s.Command)))
	return nil
}

// scriptOutput quotes the end of a script's output, without secrets.
func (t *task) scriptOutput(output *capped.Buffer) string {
	const shown = 300
	text := strings.TrimSpace(t.a.secrets.hide(output.String()))
	if text == "" {
		return ""
	}
	return "; output: " + strings.ToValidUTF8(text[max(0, len(text)-shown):], "")
}
