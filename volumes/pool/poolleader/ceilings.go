package poolleader

import (
	"maps"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/internal/capped"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/state/feature"
)

// ceilings decides how far the primaries may grow their volumes without asking. Tracker.mu guards it.
//
// The volumes under a quota divide what is left of it. A volume gets the share of another only after that one's node
// has reported the lower ceiling, so volumes that grow at the same time cannot exceed the quota together.
type ceilings struct {
	limited map[string]limitedVolume // by volume ID
	claims  map[string]claim         // by volume ID
	changed chan struct{}            // closed and replaced when a claim changes
}

// limitedVolume is a volume that grows, and has a quota or replicas.
type limitedVolume struct {
	id         string
	capacityMB int64
	copies     int64        // how often the quota counts the capacity
	replicaMB  int64        // the size that the pools of all replicas can hold; 0 if there are none
	quota      *sharedQuota // nil if there is none
}

// sharedQuota is what is left of a quota, and the volumes that may grow into it.
type sharedQuota struct {
	leftMB  int64
	volumes []limitedVolume
}

// claim is what the leader knows about the primary of a volume.
type claim struct {
	mb        int64 // the size that it has reached, or may reach with a ceiling that it has been sent
	wantsMore bool
}

func newCeilings() ceilings {
	return ceilings{claims: map[string]claim{}, changed: make(chan struct{})}
}

// CeilingsChanged returns a channel that is closed when Response may differ for the same snapshot.
func (t *Tracker) CeilingsChanged() <-chan struct{} {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.ceilings.changed
}

// update reads the limits of all volumes.
func (c *ceilings) update(snap *state.Snapshot) {
	c.limited = map[string]limitedVolume{}
	quotas, used := map[*state.Quota]*sharedQuota{}, snap.PoolUsage()
	growing := map[string]bool{}
	for v := range snap.PoolVolumes() {
		if !snap.GrowsOn(v, v.NodeID) {
			continue
		}
		growing[v.Pool.ID] = true

		l := limitedVolume{id: v.Pool.ID, capacityMB: v.Pool.CapacityMB, copies: int64(1 + v.Pool.Policy.Replicas)}
		if n, freeMB := snap.TightestReplica(v, used); n != nil {
			l.replicaMB = l.capacityMB + freeMB
		}

		q := snap.QuotaOf(v.Namespace)
		if _, seen := quotas[q]; !seen {
			quotas[q] = nil
			if leftMB, isLimited := snap.VolumeQuotaLeftMB(v.Namespace); isLimited {
				quotas[q] = &sharedQuota{leftMB: leftMB}
			}
		}
		if l.quota = quotas[q]; l.quota != nil {
			l.quota.volumes = append(l.quota.volumes, l)
		}

		if l.quota != nil || l.replicaMB > 0 {
			c.limited[l.id] = l
		}
	}
	maps.DeleteFunc(c.claims, func(id string, _ claim) bool { return !growing[id] })
}

// record replaces the claims of a node's primaries. A node that sends a request no longer accepts earlier responses.
func (c *ceilings) record(snap *state.Snapshot, req *api.PoolSyncRequest) {
	changed := false
	for _, s := range req.Volumes {
		v := volumeOf(snap, &state.PoolReport{Key: s.Key, ID: s.ID})
		if v == nil || !v.Pool.Grows || v.NodeID != req.NodeID {
			continue
		}

		old, next := c.claims[s.ID], claim{max(s.CeilingMB, s.CapacityMB), s.WantsMore}
		c.claims[s.ID] = next
		changed = changed || (next != old && c.limited[s.ID].quota != nil)
	}

	if changed {
		close(c.changed)
		c.changed = make(chan struct{})
	}
}

// grant sets the ceilings in the assignments of one node.
func (c *ceilings) grant(assignments []api.PoolAssignment) {
	divisions := map[*sharedQuota]*division{}
	for i := range assignments {
		a := &assignments[i]
		v, isLimited := c.limited[a.ID]
		if !isLimited || a.Role != state.PoolPrimary {
			continue
		}

		a.CeilingMB = v.replicaMB
		if v.quota == nil {
			continue
		}
		if divisions[v.quota] == nil {
			divisions[v.quota] = c.divide(v.quota)
		}
		a.CeilingMB = c.take(divisions[v.quota], v)
	}
}

// division is the state of a quota while ceilings are granted.
type division struct {
	wanting     int64 // the number of volumes that need a higher ceiling
	unclaimedMB int64
}

func (c *ceilings) divide(q *sharedQuota) *division {
	d := &division{unclaimedMB: q.leftMB}
	for _, v := range q.volumes {
		d.unclaimedMB -= (c.claimedMB(v) - v.capacityMB) * v.copies
		if c.claims[v.id].wantsMore {
			d.wanting++
		}
	}
	return d
}

// claimedMB returns the size that a volume may reach. A node that has not reported is assumed to have an equal share
// from the previous leader.
func (c *ceilings) claimedMB(v limitedVolume) int64 {
	if known, ok := c.claims[v.id]; ok {
		return max(v.capacityMB, known.mb)
	}
	return v.share(int64(len(v.quota.volumes)))
}

// share returns the ceiling with which a volume gets one of some equal parts of what is left of its quota.
func (v limitedVolume) share(parts int64) int64 { return v.capacityMB + v.quota.leftMB/parts/v.copies }

// take returns the ceiling of a volume, and claims it. Volumes that need more get everything that is left.
func (c *ceilings) take(d *division, v limitedVolume) int64 {
	wantsMore := c.claims[v.id].wantsMore
	mb := v.capacityMB
	if d.wanting == 0 {
		mb = v.share(int64(len(v.quota.volumes)))
	} else if wantsMore {
		mb = v.share(d.wanting)
	}
	if v.replicaMB > 0 {
		mb = min(mb, v.replicaMB)
	}

	claimed := c.claimedMB(v)
	mb = min(mb, claimed+max(0, d.unclaimedMB)/v.copies)
	d.unclaimedMB -= max(0, mb-claimed) * v.copies
	c.claims[v.id] = claim{max(mb, claimed), wantsMore}
	return mb
}

// limitGrowthReport reduces the fields from feature.GrowingVolumes to what a cluster of some level can store.
func limitGrowthReport(s *state.PoolStatus, level int) {
	s.GrowthRefused = capped.Text(s.GrowthRefused, maxNameBytes)
	if level < feature.GrowingVolumes {
		s.Grows, s.GrowthRefused = false, ""
	}
}
