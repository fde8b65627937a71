package feature

import "context"

type checkedKey struct{}

// CheckedAt returns a context for a request whose permissions were checked by the rules of an old level. The leader
// commits its commands only at that level, so that the migration to the next one covers them.
func CheckedAt(ctx context.Context, level int) context.Context {
	return context.WithValue(ctx, checkedKey{}, level)
}

// CheckedLevel returns the level that was given to CheckedAt, if any.
func CheckedLevel(ctx context.Context) (level int, ok bool) {
	level, ok = ctx.Value(checkedKey{}).(int)
	return level, ok
}
