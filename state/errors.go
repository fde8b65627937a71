package state

import (
	"errors"
	"fmt"
	"slices"
	"strings"
)

// Errors that commands and decoders return. They are wrapped with the object's name; test with errors.Is.
var (
	// ErrNotFound says that the job, node or allocation named does not exist.
	ErrNotFound = errors.New("not found")
	// ErrConflict says that the command contradicts what is stored.
	ErrConflict = errors.New("conflict")
	// ErrIndexMismatch says that the row has changed since the caller read it. It is an ErrConflict.
	ErrIndexMismatch = fmt.Errorf("index does not match (%w)", ErrConflict)
	// ErrStaleTerm says that the command comes from a leader of another term than the one that leads.
	ErrStaleTerm = errors.New("stale term")
	// ErrInvalid says that the command, or the row in it, is malformed.
	ErrInvalid = errors.New("invalid")
	// ErrLimit says that something is larger than its documented limit. It is an ErrInvalid.
	ErrLimit = fmt.Errorf("limit exceeded (%w)", ErrInvalid)
	// ErrLevel says that a command or a node does not fit the cluster's level.
	ErrLevel = errors.New("level")
	// ErrOutgrown says that the cluster was raised to a level that this binary cannot apply: the agent must exit, its
	// state is behind from here on.
	ErrOutgrown = errors.New("cluster has outgrown this version")
	// ErrCorrupt says that a snapshot file is cut, altered, or of another format.
	ErrCorrupt = errors.New("corrupt snapshot")
)

// mention is the part of an error that names jobs, which the reader may have no right to see. Wrap it with %w.
type mention struct {
	namespaces    []string // of the jobs
	text, neutral string
}

// Error is the text with the names.
func (m *mention) Error() string { return m.text }

// mentionJobs names a few jobs.
func mentionJobs(keys ...JobKey) error {
	m := &mention{neutral: "a job of another namespace"}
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

// mentionAlloc names an allocation. Every reader gets the text that follows, and only those who see it the advice.
func mentionAlloc(a *Alloc, follows, advice string) error {
	return &mention{[]string{a.Namespace}, fmt.Sprintf("allocation %s (%.8s)%s%s", a.Name, a.ID, follows, advice),
		a.nameFor("") + follows}
}

// HideJobs returns a message that was made from the error of a command, without the names of jobs in namespaces that
// its reader does not see.
func HideJobs(message string, err error, sees func(namespace string) bool) string {
	var m *mention
	if errors.As(err, &m) && slices.ContainsFunc(m.namespaces, func(name string) bool { return !sees(name) }) {
		return strings.ReplaceAll(message, m.text, m.neutral)
	}
	return message
}

// nameFor is how a text that is stored in a namespace names an allocation. Anyone who may see both can look the ID up.
func (a *Alloc) nameFor(namespace string) string {
	if a.Namespace == namespace {
		return a.Name
	}
	return fmt.Sprintf("allocation %.8s of another namespace", a.ID)
}
