package runtime

import (
	"encoding/json"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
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
	// redactFile has the values for the next life of the agent, in memory like a task's secrets.
	redactFile = redactName + "/" + secretsName + "/values"
)

// secretValues are the values of the variables that an allocation has read, also earlier ones: a task may still have
// them. They are kept out of what the node reports, which ends up in events and backups.
type secretValues struct {
	mu    sync.Mutex
	texts []string // oldest first
	known map[string]bool
	size  int
}

// learnSecrets has the values of variables redacted from now on. Where secrets cannot be held in memory, that ends with
// the agent.
func (a *alloc) learnSecrets(variables []templates.Variable) {
	if !a.secrets.add(variables) || !a.r.cfg.HoldSecrets {
		return
	}
	if err := a.secrets.save(a.dir); err != nil {
		a.log.Warn("after a restart of the agent, crash reports may show values of variables", "error", err)
	}
}

// add remembers values line by line, as output is read, and also as errors quote them. It reports whether any is new.
func (s *secretValues) add(variables []templates.Variable) (grown bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	before := s.size
	for _, v := range variables {
		for _, value := range v.Items {
			s.addText(value)
			for line := range strings.Lines(value) {
				s.addText(strings.TrimSpace(line))
			}
		}
	}
	grown = s.size > before
	for s.size > maxSecretBytes {
		delete(s.known, s.texts[0])
		s.size -= len(s.texts[0])
		s.texts = s.texts[1:]
	}
	return grown
}

func (s *secretValues) addText(text string) {
	if len(text) < leastSecret {
		return
	}
	quoted := strconv.Quote(text)
	s.keep(text, quoted[1:len(quoted)-1])
}

func (s *secretValues) keep(texts ...string) {
	if s.known == nil {
		s.known = map[string]bool{}
	}
	for _, text := range texts {
		if !s.known[text] {
			s.known[text], s.texts, s.size = true, append(s.texts, text), s.size+len(text)
		}
	}
}

// save puts the values where load finds them, below the directory of their allocation.
func (s *secretValues) save(dir string) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	path := filepath.Join(dir, redactFile)
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		return err
	}
	if err := holdSecrets(dir, redactName); err != nil {
		return err
	}
	data, err := json.Marshal(s.texts)
	if err != nil {
		return err
	}
	return writeFile(path, data, false)
}

// load takes over what an earlier life of the agent has saved, if anything.
func (s *secretValues) load(dir string) error {
	data, err := os.ReadFile(filepath.Join(dir, redactFile))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	var texts []string
	err = json.Unmarshal(data, &texts)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.keep(texts...)
	return err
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
