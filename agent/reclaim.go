package agent

import (
	"context"
	"errors"
	"fmt"
	"time"
	"uuid"
)

// reclaimTimeout limits the search for a former node ID. It includes stopping the containers of a containerd that lost
// its database.
const reclaimTimeout = 2 * time.Minute

// reclaim recovers the node ID from the labels of running tasks when the data directory is new. Reusing the ID keeps
// those tasks running; under a new ID the cluster would stop and reschedule them. If the tasks carry several IDs, for
// example because a directory was restored in the wrong place, the new ID is kept.
func (a *Agent) reclaim(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, reclaimTimeout)
	defer cancel()
	ids, err := a.nodeConfig().FormerIDs(ctx)
	if err != nil {
		// Continuing under a new ID would orphan the running tasks permanently, so retry at the next start.
		return errors.Join(fmt.Errorf("the data directory is new and the former node ID cannot be recovered from "+
			"running tasks: %w", err), a.self.dir.Forget())
	}
	delete(ids, "")
	if len(ids) != 1 {
		if len(ids) > 1 {
			a.log.Warn("running tasks carry several node IDs; using a new ID", "ids", fmt.Sprint(ids))
		}
		return nil
	}
	for id := range ids {
		if _, err := uuid.Parse(id); err != nil {
			return nil
		}
		if err := a.self.dir.Remember(func(i *Identity) { i.NodeID = id }); err != nil {
			return err
		}
		a.self.id.NodeID, a.self.id.IDUnknown = id, false
		a.log.Warn("the data directory is new; recovered the node ID from running tasks", "node_id", id)
	}
	return nil
}
