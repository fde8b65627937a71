package snaprestore

import "github.com/drover-io/drover/state"

// ConflictCache computes the Conflicts of one job on demand, because the scheduler asks about one slot at a time.
type ConflictCache struct {
	snap  *state.Snapshot
	job   *state.Job
	known map[groupVersion]map[Slot]Conflict
}

// NewConflictCache returns an empty cache.
func NewConflictCache(snap *state.Snapshot, j *state.Job) ConflictCache {
	return ConflictCache{snap: snap, job: j}
}

// SetStatus makes the answers those for a deployment whose status is about to change.
func (c *ConflictCache) SetStatus(status string) {
	c.job, c.known = new(*c.job), nil
	c.job.Rollout = new(*c.job.Rollout)
	c.job.Rollout.Status = status
}

// At returns why the version older must not start in a slot of a group, or nil.
func (c *ConflictCache) At(older *state.Job, group string, slot Slot) *Conflict {
	k := groupVersion{group, older.Version}
	if _, known := c.known[k]; !known {
		if c.known == nil {
			c.known = map[groupVersion]map[Slot]Conflict{}
		}
		c.known[k] = Conflicts(c.snap, c.job, older, group)
	}

	if conflict, found := c.known[k][slot]; found {
		return &conflict
	}
	return nil
}
