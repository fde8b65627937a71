package apiserver

import (
	"context"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
)

// purgeCheckTimeout is how long a node waits for the leader before it serves its allocation without the check.
const purgeCheckTimeout = time.Second

func errPurged(allocID string) error {
	return api.NewError(api.CodeNotFound, "", "allocation %s was purged or garbage collected", allocID)
}

// isPurged reports whether an allocation still exists only because its job was started again during a purge.
func isPurged(snap *state.Snapshot, a *state.Alloc) bool {
	job := snap.Job(a.Namespace, a.JobID)
	return job != nil && a.CreateIndex < job.PurgeIndex && !snap.Holds(a)
}

// refusePurged returns an error for a request to an allocation on this node that the leader reports as purged. It
// covers the requests that orLogCopy could not check on a server. Without a leader, a node's logs remain readable.
func (c *call) refusePurged() error {
	if c.rt.Where != api.AtOwner || c.caller.Allowed || c.s.b.CheckPurged == nil {
		return nil
	}
	if c.s.b.State != nil && c.s.b.State.Snapshot().Alloc(c.id()) != nil {
		return nil
	}

	ctx, cancel := context.WithTimeout(c.ctx, purgeCheckTimeout)
	defer cancel()
	purged, err := c.s.b.CheckPurged(ctx, &api.PurgedRequest{NodeID: c.s.self().NodeID, AllocID: c.id()})
	if err != nil {
		c.s.log.Debug("cannot check whether an allocation was purged", "alloc", c.id(), "error", err)
	}

	if purged {
		return errPurged(c.id())
	}
	return nil
}

// checkPurged runs on the leader and makes the decision for refusePurged.
func checkPurged(c *call, req *api.PurgedRequest) (*api.PurgedResponse, error) {
	snap := c.s.b.State.Snapshot()
	a := snap.Alloc(req.AllocID)
	return &api.PurgedResponse{Purged: a == nil || isPurged(snap, a)}, nil
}
