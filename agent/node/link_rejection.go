package node

import (
	"context"
	"errors"
	"fmt"

	"github.com/drover-io/drover/api"
)

// rejectionRetries is how often a node retries if the servers reject it after they have accepted it.
// A rejection can concern only one connection, such as an unused one from before the cluster was secured.
const rejectionRetries = 4

// fatalError returns an error if the servers have rejected the node permanently, and nil if the request should be
// retried. A removed node only stops polling, so that its agent can stop the tasks and exit cleanly.
func (l *Link) fatalError(ctx context.Context, err error) error {
	if errors.Is(err, ErrSuperseded) {
		return err
	}

	var e *api.Error
	if !errors.As(err, &e) || e.Code != api.CodeForbidden {
		return nil
	}
	if l.cfg.Removed != nil {
		switch removed, checkErr := l.cfg.Removed(ctx); {
		case removed:
			l.stopPolling()
			return nil
		case checkErr != nil:
			l.log.Warn("the servers reject this agent; retrying", "error", errors.Join(err, checkErr))
			return nil
		}
	}

	if l.retriesLeft.Add(-1) >= 0 {
		return nil
	}
	return fmt.Errorf("the servers reject this agent: %w", err)
}
