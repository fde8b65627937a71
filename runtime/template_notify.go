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

// restartReason names the changed templates and reports whether one of them restarts the task. The suffix " changed"
// must stay: state.TaskEvent.VoluntaryRestart matches it.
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
			if err := t.sendChangeSignal(ctx, tpl); err != nil {
				return err
			}
		case tpl.ChangeMode == state.ChangeScript:
			if err := t.runChangeScript(ctx, tpl); err != nil && ctx.Err() == nil && tpl.ChangeScript.FailOnError {
				return &scriptError{err}
			}
		}
	}
	if len(noop) > 0 && len(noop) == len(changed) {
		t.a.saveBestEffort(t.change(nil, newEvent(EventTemplate, "rendered %s again; the task is not notified",
			strings.Join(noop, ", "))))
	}
	return ctx.Err()
}

// sendChangeSignal sends the change_signal of a template.
func (t *task) sendChangeSignal(ctx context.Context, tpl *state.Template) error {
	sig, err := parseKillSignal(tpl.ChangeSignal)
	if err == nil {
		err = t.driver.driver.Signal(ctx, t.id, sig)
	}
	if errors.Is(err, ErrNotFound) {
		return nil // the task has exited and reads the new file when it restarts
	}
	if err != nil {
		return fmt.Errorf("%s changed, but the task cannot be signaled: %w", tpl.DestPath, err)
	}
	t.a.saveBestEffort(t.change(nil, newEvent(EventSignaling, "%s changed, sent %s", tpl.DestPath, signalName(sig))))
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
	} else if spec, specErr := t.a.spec(t.name); specErr != nil {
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
