package runtime

import (
	"errors"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/drover-io/drover/internal/templates"
)

const (
	// leastSecret is the length from which on a value is hidden: shorter ones are ports and flags.
	leastSecret = 6
	// maxSecretBytes bounds what is remembered for an allocation; the oldest values go.
	maxSecretBytes = 4 << 20
)

// secretValues are the values of the variables that an allocation has read, also earlier ones: a task may still have
// them. They are kept out of what the node reports, which ends up in events and backups.
type secretValues struct {
	mu    sync.Mutex
	texts []string // oldest first
	known map[string]bool
	size  int
}

// add remembers values line by line, as output is read, and also as errors quote them.
func (s *secretValues) add(variables []templates.Variable) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, v := range variables {
		for _, value := range v.Items {
			s.addText(value)
			for line := range strings.Lines(value) {
				s.addText(strings.TrimSpace(line))
			}
		}
	}
	for s.size > maxSecretBytes {
		delete(s.known, s.texts[0])
		s.size -= len(s.texts[0])
		s.texts = s.texts[1:]
	}
}

func (s *secretValues) addText(text string) {
	if len(text) < leastSecret {
		return
	}
	if s.known == nil {
		s.known = map[string]bool{}
	}
	quoted := strconv.Quote(text)
	for _, form := range []string{text, quoted[1 : len(quoted)-1]} {
		if !s.known[form] {
			s.known[form], s.texts, s.size = true, append(s.texts, form), s.size+len(form)
		}
	}
}

// hide replaces the values in a text.
func (s *secretValues) hide(text string) string {
	s.mu.Lock()
	defer s.mu.Unlock()
	found := slices.DeleteFunc(slices.Clone(s.texts), func(value string) bool { return !strings.Contains(text, value) })
	slices.SortFunc(found, func(a, b string) int { return len(b) - len(a) }) // one may be a part of another
	var pairs []string
	for _, value := range found {
		pairs = append(pairs, value, "[redacted]")
	}
	return strings.NewReplacer(pairs...).Replace(text)
}

// redacted is an error that says less than what it wraps.
type redacted struct {
	error
	text string
}

// Error is the text without secrets.
func (r redacted) Error() string { return r.text }

// Unwrap tells what kind of error it is.
func (r redacted) Unwrap() error { return r.error }

// redact takes the values of variables out of an error: functions quote what they cannot use, and errors become events.
func (a *alloc) redact(err error) error {
	if err == nil || errors.Is(err, templates.ErrMissing) {
		return err
	}
	return redacted{err, a.secrets.hide(err.Error())}
}
