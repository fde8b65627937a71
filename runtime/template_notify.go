package runtime

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"time"

	"github.com/drover-io/drover/internal/capped"
	"github.com/drover-io/drover/state"
)

// scriptError is the failure of a change_script that has fail_on_error set.
type scriptError struct{ error }

// splayOf returns a random delay up to the longest splay of the changed templates, so that tasks which see a change at
// the same time do not all react at once.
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
	var silent []string
	for _, i := range changed {
		tpl := &spec.Templates[i]
		switch {
		case tpl.ChangeMode == state.ChangeNoop:
			silent = append(silent, tpl.DestPath)
		case tpl.ChangeMode == state.ChangeSignal && !sent[tpl.ChangeSignal]:
			sent[tpl.ChangeSignal] = true
			if err := t.hint(ctx, tpl); err != nil {
				return err
			}
		case tpl.ChangeMode == state.ChangeScript:
			if err := t.script(ctx, tpl); err != nil && ctx.Err() == nil && tpl.ChangeScript.FailOnError {
				return &scriptError{err}
			}
		}
	}
	if len(silent) > 0 && len(silent) == len(changed) {
		t.a.note(t.change(nil, event(EventTemplate, "rendered %s again; the task is not told",
			strings.Join(silent, ", "))))
	}
	return ctx.Err()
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
	output := capped.Tail(4 << 10)
	code, err := -1, error(nil)
	if driver, ok := t.driver.driver.(Execer); !ok {
		err = fmt.Errorf("the %s driver cannot run commands in tasks", t.driver.driver.Name())
	} else if spec, bad := t.a.spec(t.name); bad != nil {
		err = bad
	} else {
		code, err = driver.Exec(ctx, spec, Command{Args: append([]string{s.Command}, s.Args...), Stdout: output,
			Stderr: output})
	}
	if ctx.Err() != nil {
		err = context.Cause(ctx)
	}
	if err == nil && code != 0 {
		err = fmt.Errorf("it exited with %d", code)
	}
	if err != nil {
		err = fmt.Errorf("%s changed, but its change_script %s failed: %w%s", tpl.DestPath, s.Command, err,
			t.scriptOutput(output))
		t.a.note(t.change(nil, event(EventTemplate, "%v", err)))
		return err
	}
	t.a.note(t.change(nil, event(EventTemplate, "%s changed, ran %s", tpl.DestPath, s.Command)))
	return nil
}

// scriptOutput quotes the end of a script's output, without secrets.
func (t *task) scriptOutput(output *capped.Buffer) string {
	const shown = 300
	text := strings.TrimSpace(t.a.secrets.hide(output.String()))
	if text == "" {
		return ""
	}
	return "; it said: " + strings.ToValidUTF8(text[max(0, len(text)-shown):], "")
}
