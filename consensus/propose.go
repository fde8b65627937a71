package consensus

import (
	"context"
	"fmt"

	"github.com/hashicorp/raft"
)

// Result is the result of a committed proposal.
type Result struct {
	Index uint64 // log index of the entry
	Value any    // result of FSM.Apply on this server; may be an error value
}

// Propose appends data to the log and waits up to Config.ProposeTimeout until it is committed and applied on this
// server. The package comment lists the errors that are safe to retry. The caller must not modify data afterwards.
func (c *Consensus) Propose(ctx context.Context, data []byte) (Result, error) {
	if len(data) > MaxProposal {
		return Result{}, fmt.Errorf("propose %d bytes, limit %d: %w", len(data), MaxProposal, ErrTooLarge)
	}
	if !c.IsLeader() {
		return Result{}, fmt.Errorf("propose: %w", ErrNotLeader)
	}
	ctx, cancel := c.withTimeout(ctx)
	defer cancel()
	got := make(chan Result, 1)
	err := c.await(ctx, func() error {
		f := c.raft().Apply(data, c.cfg.ProposeTimeout)
		if err := f.Error(); err != nil {
			return markUnknown(err)
		}
		got <- Result{Index: f.Index(), Value: f.Response()}
		return nil
	})
	if err != nil {
		return Result{}, fmt.Errorf("propose: %w", err)
	}
	return <-got, nil
}

// VerifyLeader confirms with a quorum that this server is still the leader, so that a subsequent read is not stale.
func (c *Consensus) VerifyLeader(ctx context.Context) error {
	return c.leaderOp(ctx, "verify leadership", func() raft.Future { return c.raft().VerifyLeader() })
}

// leaderOp runs a Raft operation that requires leadership. It prefixes errors with op.
func (c *Consensus) leaderOp(ctx context.Context, op string, f func() raft.Future) error {
	if !c.IsLeader() {
		return fmt.Errorf("%s: %w", op, ErrNotLeader)
	}
	ctx, cancel := c.withTimeout(ctx)
	defer cancel()
	if err := c.await(ctx, func() error { return f().Error() }); err != nil {
		return fmt.Errorf("%s: %w", op, err)
	}
	return nil
}
