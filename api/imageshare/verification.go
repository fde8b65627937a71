package imageshare

import (
	"context"
	"errors"
)

// ErrReplaced means that a task cannot be verified, because the name of its image now refers to other layers.
var ErrReplaced = errors.New("the task's image has been replaced on this node")

// UnverifiedTask is a task whose image version 0.5.0 has stored. Such an image may have another tenant's layers.
type UnverifiedTask struct {
	AllocID, Task string
	Image         string // the driver's name for it
	Invalid       bool   // it has layers that its archive or registry did not contain
}

type verificationKey struct{}

// WithVerification returns the context for a pull that verifies the image of a running task. It fails unless the
// registry or a verified copy has the image, even if the image is cached.
func WithVerification(ctx context.Context) context.Context {
	return context.WithValue(ctx, verificationKey{}, true)
}

// IsVerification reports whether WithVerification has returned ctx or a parent of it.
func IsVerification(ctx context.Context) bool { return ctx.Value(verificationKey{}) != nil }
