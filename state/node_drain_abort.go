package state

import (
	"github.com/drover-io/drover/state/cause"
	"github.com/drover-io/drover/state/feature"
)

// AbortDrain cancels a drain that has stopped a service for a volume that then could not leave. The node becomes
// eligible, so that the service starts there again.
type AbortDrain struct {
	Term      uint64
	NodeID    string
	StartedAt int64 // identifies the drain
	Time      int64
}

func (c AbortDrain) info() commandInfo {
	return commandInfo{kind: "AbortDrain", level: feature.VolumeConversion, at: c.Time, leader: true, term: c.Term}
}

func (c AbortDrain) apply(t *tx) (any, error) {
	if old := t.next.Node(c.NodeID); old != nil && old.Drain != nil && old.Drain.StartedAt == c.StartedAt {
		n := *old
		n.Drain, n.DrainAborted, n.Eligibility = nil, true, NodeEligible
		t.putNode(&n)
	}
	return Done{Index: t.index}, nil
}

// stopForCopy stops the allocations that mount a volume, so that it can be moved or converted.
func (t *tx) stopForCopy(v *Volume, description string) {
	var why *StopCause
	if t.next.meta.Level >= feature.VolumeConversion {
		why = &StopCause{Code: cause.VolumeCopied}
	}
	t.stopUsersFor(why, v, description)
}
