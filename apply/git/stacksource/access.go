package stacksource

import (
	"context"
	"net"

	"github.com/drover-io/drover/state"
)

// Access is the credential of one run. It exists only in the leader's memory, and is valid only on the run's socket.
type Access struct {
	Namespace, Name string
	Token           string
	state.SourceApply
}

// ServeFunc serves the API to one run until ctx is done. It closes l.
type ServeFunc func(ctx context.Context, l net.Listener, a *Access) error

// Actor returns the name of the run in the audit log and in the versions of jobs.
func (a *Access) Actor() string { return "git:" + a.Name + "@" + Short(a.Run.Commit) }

// Source returns the source of the run, or nil if it has been paused, changed or deleted, or the term has ended.
func (a *Access) Source(snap *state.Snapshot) *state.StackSource {
	src := snap.StackSource(a.Namespace, a.Name)
	if src == nil || src.SettingsIndex != a.SettingsIndex || src.Paused != "" || snap.LeadTerm() != a.Term {
		return nil
	}
	return src
}
