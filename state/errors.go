package state

import (
	"errors"
	"fmt"
	"slices"
	"strings"
)

// Errors that commands and decoders return. They are wrapped with the object's name; test with errors.Is.
var (
	// ErrNotFound is returned when the named object does not exist.
	ErrNotFound = errors.New("not found")
	// ErrConflict is returned when a command conflicts with the stored state.
	ErrConflict = errors.New("conflict")
	// ErrIndexMismatch is returned when a row has changed since the caller read it. It wraps ErrConflict.
	ErrIndexMismatch = fmt.Errorf("index does not match (%w)", ErrConflict)
	// ErrStaleTerm is returned for a command from the leader of a term other than the current one.
	ErrStaleTerm = errors.New("stale term")
	// ErrInvalid is returned when a command, or the row in it, is malformed.
	ErrInvalid = errors.New("invalid")
	// ErrLimit is returned when a documented limit is exceeded. It wraps ErrInvalid.
	ErrLimit = fmt.Errorf("limit exceeded (%w)", ErrInvalid)
	// ErrLevel is returned when a command or node is incompatible with the cluster's feature level.
	ErrLevel = errors.New("level")
	// ErrOutgrown is returned when the cluster is raised to a feature level that this binary does not support. The
	// agent must exit, because its state falls behind from that entry on.
	ErrOutgrown = errors.New("cluster has outgrown this version")
	// ErrCorrupt is returned when a snapshot file is truncated, altered or in another format.
	ErrCorrupt = errors.New("corrupt snapshot")
)

// jobMention is the part of an error that names jobs, which the caller may not be allowed to see. Wrap it with %w.
type jobMention struct {
	namespaces     []string // namespaces of the named jobs
	text, redacted string
}

// Error returns the unredacted text.
func (m *jobMention) Error() string { return m.text }

// mentionJobs returns a jobMention that names up to three jobs.
func mentionJobs(keys ...JobKey) error {
	m := &jobMention{redacted: "a job of another namespace"}
	var names []string
	for _, k := range keys[:min(len(keys), 3)] {
		names = append(names, fmt.Sprintf("job %q in namespace %q", k.ID, k.Namespace))
		m.namespaces = append(m.namespaces, k.Namespace)
	}
	if len(keys) > len(names) {
		names = append(names, fmt.Sprintf("%d more", len(keys)-len(names)))
	}
	m.text = strings.Join(names, ", ")
	return m
}

// mentionAlloc returns a jobMention that names an allocation. All callers see suffix; only those who may see the
// allocation also get the advice.
func mentionAlloc(a *Alloc, suffix, advice string) error {
	return &jobMention{[]string{a.Namespace}, fmt.Sprintf("allocation %s (%.8s)%s%s", a.Name, a.ID, suffix, advice),
		a.nameFor("") + suffix}
}

// HideJobs redacts a message that was built from a command's error. It removes the names of jobs in namespaces for
// which canSee returns false.
func HideJobs(message string, err error, canSee func(namespace string) bool) string {
	var m *jobMention
	if errors.As(err, &m) && slices.ContainsFunc(m.namespaces, func(name string) bool { return !canSee(name) }) {
		return strings.ReplaceAll(message, m.text, m.redacted)
	}
	return message
}

// nameFor returns how to refer to the allocation in text that is stored in the given namespace. A user with access to
// both namespaces can look up the ID. The result is stored in rows, so its wording must not change.
func (a *Alloc) nameFor(namespace string) string {
	if a.Namespace == namespace {
		return a.Name
	}
	return fmt.Sprintf("allocation %.8s of another namespace", a.ID)
}

// LevelError is the ErrLevel of a command that needs a higher feature level.
type LevelError struct{ Required int }

// Error returns the text of ErrLevel.
func (LevelError) Error() string { return ErrLevel.Error() }

// Unwrap returns ErrLevel.
func (LevelError) Unwrap() error { return ErrLevel }
