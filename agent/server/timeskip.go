package server

import (
	"context"
	"time"
)

// This file lets a simulation advance cluster time, without an exported name in the agent's packages.

// TimeSkipper advances cluster time as if the leader had been idle for d. It fails once the leader's term has ended.
type TimeSkipper func(ctx context.Context, d time.Duration) error

type key struct{}

// WithTimeSkipReceiver returns a context for Agent.Run. The agent calls receive whenever it becomes the leader.
func WithTimeSkipReceiver(ctx context.Context, receive func(TimeSkipper)) context.Context {
	return context.WithValue(ctx, key{}, receive)
}

// offerTimeSkip passes skip to the receiver of ctx. Only simulations have one.
func offerTimeSkip(ctx context.Context, skip TimeSkipper) {
	if receive, ok := ctx.Value(key{}).(func(TimeSkipper)); ok {
		receive(skip)
	}
}
