package server

import (
	"context"

	"github.com/drover-io/drover/state"
)

// Sources is the leader's controller for the stacks that follow Git.
type Sources interface {
	// Wake has a source polled now. It does not block, and calls during a poll cause one more poll.
	Wake(namespace, name string)
	// Sync applies the newest commit, even if its directory has not changed, and returns the stored run, which began
	// after the call. A rejected commit is a run with an Error. Sync fails if the source does not exist or is paused,
	// if the cluster is passive, or if the commit could not be fetched or tried.
	Sync(ctx context.Context, namespace, name string) (*state.SourceRun, error)
}
