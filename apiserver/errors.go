package apiserver

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strings"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/internal/errs"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/state/cause"
)

// internalError returns a generic error. The details belong only in the agent's log.
func internalError() *api.Error {
	return api.NewError(api.CodeInternal, "see the log of the agent that responded",
		"internal error while handling the request")
}

// withCause sets the cause of a new error.
func withCause(c cause.Code, e *api.Error) *api.Error {
	e.Cause = c
	return e
}

// asError converts a handler's error into an API error. known is false for unexpected errors, which should be logged.
func asError(err error) (e *api.Error, known bool) {
	if errors.As(err, &e) {
		return e, true
	}
	switch {
	case errors.Is(err, state.ErrNotFound):
		return api.NewError(api.CodeNotFound, "", "%s", err), true
	case errors.Is(err, state.ErrNotInvited):
		return api.NewError(api.CodeForbidden, "", "%s", trimErrorKind(err)), true
	case errors.Is(err, state.ErrIndexMismatch):
		return withCause(cause.IndexMismatch, api.NewError(api.CodeConflict,
			"read the object again and retry with the new index", "%s", trimErrorKind(err))), true
	case errors.Is(err, state.ErrLevel):
		e = api.NewError(api.CodeConflict, api.UpgradeHint, "%s", err)
		if level, ok := errors.AsType[state.LevelError](err); ok {
			e.RequiredLevel = level.Required
		}
		return e, true
	case errors.Is(err, state.ErrConflict), errors.Is(err, state.ErrStaleTerm):
		return api.NewError(api.CodeConflict, "", "%s", trimErrorKind(err)), true
	case errors.Is(err, state.ErrLimit), errors.Is(err, state.ErrInvalid), errors.Is(err, state.ErrCorrupt):
		return api.NewError(api.CodeInvalid, "", "%s", trimErrorKind(err)), true
	case errors.Is(err, context.DeadlineExceeded):
		return api.NewError(api.CodeTimeout, "try again", "the request timed out"), true
	case errors.Is(err, context.Canceled):
		return api.NewError(api.CodeUnavailable, "try again", "the request was canceled"), true
	}
	return internalError(), false
}

// trimErrorKind returns the text of err without the trailing sentinel error, which the error code already conveys.
func trimErrorKind(err error) string {
	text := err.Error()
	for _, kind := range []error{state.ErrIndexMismatch, state.ErrConflict, state.ErrInvalid, state.ErrNotInvited} {
		if short, found := strings.CutSuffix(text, ": "+kind.Error()); found && strings.Contains(short, ": ") {
			return short
		}
	}
	return text
}

// denyOrigin rejects a cross-origin request from a browser.
func denyOrigin(w http.ResponseWriter, _ *http.Request) {
	e := api.NewError(api.CodeForbidden, "use the command line or a page served by the agent",
		"cross-origin requests are not allowed")
	w.Header().Set("Content-Type", "application/json")
	w.Header().Set(api.HeaderError, e.Code)
	w.WriteHeader(e.Status())
	_ = json.NewEncoder(w).Encode(e) // the browser may have disconnected
}

// noLeader describes why there is no leader, from this agent's point of view.
func (s *Server) noLeader() string {
	if l := s.b.Links; l != nil {
		if err := errs.First(l.Isolation(), l.LogFailure()); err != nil {
			return "no leader: " + err.Error()
		}
	}

	alive := map[string]bool{}
	all, bootstrapped := 0, false
	for _, m := range s.b.Cluster.Members() {
		if m.Server && m.Status != api.MemberLeft {
			all++
			alive[m.ID] = m.Status == api.MemberAlive
			bootstrapped = bootstrapped || m.ClusterID != ""
		}
	}
	if all == 0 {
		return "no leader: this agent has not discovered any server yet"
	}
	if peers := s.b.Cluster.RaftPeers(); len(peers) > 0 {
		return describeQuorum(countVoters(peers, alive))
	}
	reachable := 0
	for _, ok := range alive {
		if ok {
			reachable++
		}
	}
	if !bootstrapped {
		return fmt.Sprintf("no leader: not bootstrapped yet: %d servers are up, fewer than bootstrap_expect", reachable)
	}
	return describeQuorum(reachable, all)
}

// countVoters returns the number of voters that gossip reports as alive, and the total number of voters.
func countVoters(peers []api.RaftPeer, alive map[string]bool) (reachable, all int) {
	for _, p := range peers {
		if !p.Voter {
			continue
		}
		all++
		if alive[p.ID] {
			reachable++
		}
	}
	return reachable, all
}

func describeQuorum(reachable, all int) string {
	if reachable > all/2 {
		return fmt.Sprintf("no leader: %d of %d servers reachable, an election is in progress", reachable, all)
	}
	return fmt.Sprintf("no leader: %d of %d servers reachable, %d needed", reachable, all, all/2+1)
}
