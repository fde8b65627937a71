package condition

import (
	"context"
	"errors"

	"github.com/drover-io/drover/state"
)

type contextKey struct{}

// NewContext returns a context in which Observe records results in s. An agent runs all its loops in one.
func NewContext(ctx context.Context, s *Set) context.Context {
	return context.WithValue(ctx, contextKey{}, s)
}

// Observe records the result of one attempt in the context's Set. It ignores an attempt that was canceled, and does
// nothing outside an agent.
func Observe(ctx context.Context, code state.ConditionCode, subject string, err error) {
	if s, inAgent := ctx.Value(contextKey{}).(*Set); inAgent && ctx.Err() == nil {
		s.Observe(code, subject, err)
	}
}

// Replace sets all conditions of a code in the context's Set, without the delays of its Kind. It is for conditions
// whose message changes. The caller must limit the rate of changes.
func Replace(ctx context.Context, code state.ConditionCode, all []state.Condition) {
	if s, inAgent := ctx.Value(contextKey{}).(*Set); inAgent && ctx.Err() == nil {
		s.replace(code, all)
	}
}

// Failure converts the status of a subsystem into a result. An empty message means success.
func Failure(message string) error {
	if message == "" {
		return nil
	}
	return errors.New(message)
}
