package sched

import (
	"fmt"

	"github.com/drover-io/drover/state"
)

// forecast describes the end of the deployment that an apply of a job would start.
func (s *story) forecast(j *state.Job) (out []string) {
	snap := s.w.snap()
	applied := state.AppliedJob{Job: j}
	if old := snap.Job(j.Namespace, j.ID); old != nil {
		applied.JobModifyIndex = old.JobModifyIndex
	}
	views, err := DefaultOptions().DryRunAll(snap, state.ApplyJobs{Jobs: []state.AppliedJob{applied}, Time: s.w.now},
		s.w.now)
	if err != nil || views[0].Outcome == nil {
		s.t.Fatalf("no outcome: %v", err)
	}

	for _, g := range views[0].Outcome.Unplaced {
		out = append(out, fmt.Sprintf("%s fits nowhere: %s", g.TaskGroup, g.Reasons[0].Detail))
	}
	for _, m := range views[0].Outcome.Moves {
		out = append(out, fmt.Sprintf("%s moves from %s to %s, losing image volumes: %t", m.TaskGroup, m.From, m.To,
			m.ImageVolumes))
	}
	if out == nil {
		return []string{"everything fits where it is"}
	}
	return out
}
