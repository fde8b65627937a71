package consensus

import (
	"context"
	"errors"
	"fmt"

	"github.com/hashicorp/raft"
)

// Errors that this package returns. Use errors.Is to test for them.
var (
	// ErrNotLeader means that this server is not the leader or is transferring leadership. Nothing was proposed.
	ErrNotLeader = errors.New("not the leader")
	// ErrBusy means that the proposal queue stayed full. Nothing was proposed.
	ErrBusy = errors.New("too many pending proposals")
	// ErrTooLarge means that the command exceeds MaxProposal. Nothing was proposed.
	ErrTooLarge = errors.New("command too large")
	// ErrUnknownOutcome means that the entry may or may not be committed.
	ErrUnknownOutcome = errors.New("outcome unknown")
	// ErrTimeout means that the operation did not complete in time. It wraps ErrUnknownOutcome.
	ErrTimeout = fmt.Errorf("timed out, %w", ErrUnknownOutcome)
	// ErrLeadershipLost means that leadership was lost before the entry was committed. It wraps ErrUnknownOutcome.
	ErrLeadershipLost = fmt.Errorf("leadership lost before the commit, %w", ErrUnknownOutcome)
	// ErrClosed means that Close was called.
	ErrClosed = errors.New("consensus closed")
	// ErrTermOver is the cause with which WhileLeader cancels the context of a term.
	ErrTermOver = errors.New("no longer the leader of this term")
	// ErrBehind means that the server to promote has not yet replicated the committed entries.
	ErrBehind = errors.New("server is still catching up")
	// ErrHasState means that Bootstrap was called on a server that already has a log or a snapshot.
	ErrHasState = errors.New("server already has a log")
	// ErrNoSuchServer means that the ID is not in the Raft configuration.
	ErrNoSuchServer = errors.New("no such server")
	// ErrStalled means that a write to the log blocked for longer than Config.StallAfter.
	ErrStalled = errors.New("write to the raft log has stalled")
	// ErrLocked means that another process has the log open.
	ErrLocked = errors.New("raft log is locked by another process")
)

// translateError maps an error of hashicorp/raft to the errors of this package.
func translateError(ctx context.Context, err error) error {
	switch {
	case err == nil:
		return nil
	case errors.Is(err, raft.ErrNotLeader), errors.Is(err, raft.ErrLeadershipTransferInProgress),
		errors.Is(err, raft.ErrNotVoter):
		return ErrNotLeader
	case errors.Is(err, raft.ErrLeadershipLost):
		return ErrLeadershipLost
	case errors.Is(err, raft.ErrEnqueueTimeout):
		return ErrBusy
	case errors.Is(err, context.DeadlineExceeded), errors.Is(err, context.Canceled):
		return fmt.Errorf("%w: %w", ErrTimeout, context.Cause(ctx))
	case errors.Is(err, raft.ErrRaftShutdown):
		// Raft returns the same error for "not accepted" and for "committed while shutting down".
		return fmt.Errorf("%w: %w", ErrUnknownOutcome, ErrClosed)
	default:
		return err
	}
}

// markUnknown wraps ErrUnknownOutcome around errors that can occur after Raft has accepted an entry, such as a failed
// log write or a concurrent snapshot restore.
func markUnknown(err error) error {
	for _, known := range []error{
		nil, raft.ErrNotLeader, raft.ErrLeadershipTransferInProgress, raft.ErrLeadershipLost, raft.ErrEnqueueTimeout,
		raft.ErrRaftShutdown,
	} {
		if errors.Is(err, known) {
			return err
		}
	}
	return fmt.Errorf("%w: %w", ErrUnknownOutcome, err)
}
