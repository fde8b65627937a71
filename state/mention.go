package state

import (
	"errors"
	"fmt"
	"slices"
	"strings"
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
