package runtime

import (
	"context"
	"encoding/json"
	"errors"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"sync"

	"github.com/drover-io/drover/internal/redact"
	"github.com/drover-io/drover/jobspecs/templates"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/state/cause"
	"github.com/drover-io/drover/state/varref"
)

// secretValues holds the values of all variables that an allocation has read, including old values that a task may
// still have. They are redacted from the node's reports and logs.
type secretValues struct {
	set    redact.Set
	tokens tokenStore
	logins sync.Map // the last taskconfig.Credentials by registry; never saved
	saveMu sync.Mutex
	lost   bool // the saved values were lost, as after a reboot
}

// addSecrets adds the values of variables to the set that is redacted.
func (a *alloc) addSecrets(variables []templates.Variable) {
	grown := false
	for _, v := range variables {
		values := slices.Collect(maps.Values(v.Items))
		decoded, _ := varref.DecodeItems(v.Items) // a task gets no decoded value of a variable with an invalid item
		for key, value := range decoded {
			if _, isText := v.Items[key]; !isText {
				values = append(values, string(value))
			}
		}

		for _, value := range values {
			// Checks replace control characters in their output before it is redacted.
			grown = a.secrets.set.Add(value, state.PlainText(value, 3*len(value))) || grown
		}
	}
	if !grown || a.preparation != nil {
		return
	}
	if err := a.secrets.save(a.dir, a.r.cfg.HoldSecrets); err != nil {
		a.log.Warn("cannot save redaction values; crash reports may show variables after the agent restarts", "error",
			err)
	}
}

// reloadSecrets reads the variables of a template that is not rendered again, if their values were lost.
func (r *renderer) reloadSecrets(ctx context.Context, i int) {
	if r.a.secrets.lost {
		_, _ = r.render(ctx, i) // the task starts with the existing file
	}
}

// save stores the values in the allocation's directory.
func (s *secretValues) save(dir string, inMemory bool) error {
	return s.savePrivate(dir, redactFile, func() any { return s.set.Texts() }, inMemory)
}

// load restores the values that a previous agent process saved, if any.
func (s *secretValues) load(dir string, inMemory bool) error {
	data, err := readPrivate(dir, redactFile, inMemory)
	if errors.Is(err, fs.ErrNotExist) {
		_, err = os.Stat(filepath.Join(dir, redactName))
		s.lost = err == nil
		return nil
	}
	var texts []string
	if err == nil {
		err = json.Unmarshal(data, &texts)
	}
	s.set.Restore(texts)
	s.lost = err != nil
	return err
}

func (s *secretValues) hide(text string) string { return s.set.Hide(s.tokens.hide(text)) }

// Redact replaces the values of the variables that any allocation on the node has read. It is for the logs of drivers.
func (r *Runner) Redact(text string) string {
	r.mu.Lock()
	allocs := r.allocsAndPlaceholders()
	r.mu.Unlock()
	for _, a := range allocs {
		text = a.secrets.hide(text)
	}
	return text
}

// changedRecord returns a copy of the record with a change applied and its new texts redacted. Every change passes
// through here, so no event or reason reaches the disk or the servers with a secret.
func (a *alloc) changedRecord(change func(*record)) *record {
	old := a.record()
	rec := old.clone()
	change(rec)
	hideNew := func(text *string, before string) {
		if *text != before {
			*text = a.secrets.hide(*text)
		}
	}
	hideNew(&rec.Reason, old.Reason)
	hideNew(&rec.Fault.Text, old.Fault.Text)
	for name, t := range rec.Tasks {
		before := old.Tasks[name]
		hideNew(&t.Why, before.Why)
		for i, e := range t.State.Events {
			if needsRedaction(e) && !slices.Contains(before.State.Events, e) {
				t.State.Events = slices.Clone(t.State.Events)
				t.State.Events[i].Message = a.secrets.hide(e.Message)
			}
		}
		rec.Tasks[name] = t
	}
	return rec
}

// needsRedaction reports whether an event may contain text from a driver, a task or an interpolated value. Other events
// are fixed sentences with names from the job, which stay readable even if a variable has the same value.
func needsRedaction(e state.TaskEvent) bool {
	switch e.Type {
	case EventReceived, EventSetup, EventStarted, EventReattached, EventTerminated, EventSignaling, EventCheckPassing,
		state.TaskEventMissing:
		return false
	case EventTemplate:
		return e.Cause != cause.Rendered
	}
	return true
}

// redactedError wraps an error and replaces its message with a redacted one.
type redactedError struct {
	error
	text string
}

// Error returns the redacted message.
func (e redactedError) Error() string { return e.text }

// Unwrap returns the original error.
func (e redactedError) Unwrap() error { return e.error }

// redact removes variable values from an error. Template functions quote invalid arguments, and errors become events.
func (a *alloc) redact(err error) error {
	if err == nil || errors.Is(err, templates.ErrMissing) {
		return err
	}
	return redactedError{err, a.secrets.hide(err.Error())}
}
