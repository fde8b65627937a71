package server

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strings"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
)

// internalError hides from the caller what only the agent's log should have.
func internalError() *api.Error {
	return api.NewError(api.CodeInternal, "see the log of the agent that answered",
		"the agent failed to answer this request")
}

// asError translates an error of a handler for the caller. known is false for errors that belong in the log.
func asError(err error) (e *api.Error, known bool) {
	if errors.As(err, &e) {
		return e, true
	}
	switch {
	case errors.Is(err, state.ErrNotFound):
		return api.NewError(api.CodeNotFound, "", "%s", err), true
	case errors.Is(err, state.ErrNotInvited):
		return api.NewError(api.CodeForbidden, "", "%s", said(err)), true
	case errors.Is(err, state.ErrIndexMismatch):
		return api.NewError(api.CodeConflict, "read it again and retry with the new index", "%s", said(err)), true
	case errors.Is(err, state.ErrLevel):
		return api.NewError(api.CodeConflict, "upgrade all servers first; a new cluster is ready in a moment",
			"%s", err), true
	case errors.Is(err, state.ErrConflict), errors.Is(err, state.ErrStaleTerm):
		return api.NewError(api.CodeConflict, "", "%s", said(err)), true
	case errors.Is(err, state.ErrLimit), errors.Is(err, state.ErrInvalid), errors.Is(err, state.ErrCorrupt):
		return api.NewError(api.CodeInvalid, "", "%s", said(err)), true
	case errors.Is(err, context.DeadlineExceeded):
		return api.NewError(api.CodeTimeout, "try again", "the answer took too long"), true
	case errors.Is(err, context.Canceled):
		return api.NewError(api.CodeUnavailable, "try again", "the request was canceled"), true
	}
	return internalError(), false
}

// said is an error's text without the name of its kind, which the code already tells.
func said(err error) string {
	text := err.Error()
	for _, kind := range []error{state.ErrIndexMismatch, state.ErrConflict, state.ErrInvalid, state.ErrNotInvited} {
		if short, found := strings.CutSuffix(text, ": "+kind.Error()); found && strings.Contains(short, ": ") {
			return short
		}
	}
	return text
}

// denyOrigin refuses a request that a page of another origin made a browser send.
func denyOrigin(w http.ResponseWriter, _ *http.Request) {
	e := api.NewError(api.CodeForbidden, "use the command line or a page served by the agent",
		"the agent refuses requests from pages of another origin")
	w.Header().Set("Content-Type", "application/json")
	w.Header().Set(api.HeaderError, e.Code)
	w.WriteHeader(e.Status())
	_ = json.NewEncoder(w).Encode(e) // the browser may be gone
}

// noLeader says why there is no leader, as far as this agent can see.
func (s *Server) noLeader() string {
	alive := map[string]bool{}
	all, begun := 0, false
	for _, m := range s.b.Cluster.Members() {
		if m.Server && m.Status != api.MemberLeft {
			all++
			alive[m.ID] = m.Status == api.MemberAlive
			begun = begun || m.ClusterID != ""
		}
	}
	if all == 0 {
		return "no leader: this agent knows of no server yet"
	}
	if peers := s.b.Cluster.RaftPeers(); len(peers) > 0 {
		return electing(countVoters(peers, alive))
	}
	reachable := 0
	for _, ok := range alive {
		if ok {
			reachable++
		}
	}
	if !begun {
		return fmt.Sprintf("no leader: not bootstrapped yet: %d servers are up, fewer than bootstrap_expect", reachable)
	}
	return electing(reachable, all)
}

// countVoters counts the voters, and those of them that gossip sees alive.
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

func electing(reachable, all int) string {
	if reachable > all/2 {
		return fmt.Sprintf("no leader: %d of %d servers reachable, an election is under way", reachable, all)
	}
	return fmt.Sprintf("no leader: %d of %d servers reachable, %d needed", reachable, all, all/2+1)
}
