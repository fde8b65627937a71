package consensus

import "context"

// ProposeShared is like Propose. Every command now has its own log entry, so key is ignored.
//
// Deprecated: Use [Consensus.Propose].
func (c *Consensus) ProposeShared(ctx context.Context, key string, data []byte) (Result, error) {
	return c.Propose(ctx, data)
}

// Attach is a callback that could append a command to a shared log entry. It is no longer called.
//
// Deprecated: Propose the command separately.
type Attach func(shared [][]byte, index func() uint64) *Attachment

// Attachment is the result of an Attach callback.
//
// Deprecated: Propose the command separately.
type Attachment struct {
	Data []byte
	Done func(value any, err error)
}
