package timeskip

import (
	"context"
	"time"
)

// Func advances cluster time as if the leader had been idle for d. It fails once the leader's term has ended.
type Func func(ctx context.Context, d time.Duration) error

type key struct{}

// WithReceiver returns a context for Agent.Run. The agent calls receive whenever it becomes the leader.
func WithReceiver(ctx context.Context, receive func(Func)) context.Context {
	return context.WithValue(ctx, key{}, receive)
}

// Offer passes skip to the receiver of ctx. Only simulations have one.
func Offer(ctx context.Context, skip Func) {
	if receive, ok := ctx.Value(key{}).(func(Func)); ok {
		receive(skip)
	}
}
