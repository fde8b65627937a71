package server

import (
	"context"
	"errors"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/consensus"
)

// membershipError converts Raft's rejection of a configuration change into an API error for the operator, so that it is
// not reported as an internal error.
func (s *Server) membershipError(err error) error {
	err = s.apiError(err)
	var apiErr *api.Error
	switch {
	case err == nil, errors.As(err, &apiErr), errors.Is(err, context.Canceled),
		errors.Is(err, context.DeadlineExceeded):
		return err
	case errors.Is(err, consensus.ErrNoSuchServer):
		return api.NewError(api.CodeNotFound, "list the servers with `drover operator raft list-peers`", "%s", err)
	}
	return api.NewError(api.CodeConflict, "check `drover operator raft list-peers`, then try again", "%s", err)
}
