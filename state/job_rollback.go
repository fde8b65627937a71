package state

import (
	"github.com/drover-io/drover/state/cause"
	"github.com/drover-io/drover/state/feature"
)

// acceptRollback returns the job old after spec was submitted. Once a user has submitted what a finished rollback has
// restored, the job runs what was last asked for, and no longer counts as AutoReverted. From level 7 on.
func (t *tx) acceptRollback(old, spec *Job) *Job {
	if t.next.Level() < feature.AcceptRollback || !old.AutoReverted() || !old.SpecEqual(spec) {
		return old
	}
	if old.Rollout != nil && old.Rollout.Status != RolloutSuccessful {
		return old
	}

	j := *old
	j.Cause = cause.Other
	t.putJob(&j)
	return &j
}
