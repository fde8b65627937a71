package soak

import (
	"context"
	"fmt"
	"slices"

	"github.com/drover-io/drover/e2e/model/soak/jobgen"
)

// anchor is a replica of a Compose service with a static port, as it was when a step had finished.
type anchor struct {
	step  int
	group *jobgen.Group
	node  int
}

// publishedPortsStay checks that such a replica keeps its node until its group is edited, also across a stop and start.
func publishedPortsStay(_ context.Context, o *outcome) error {
	if o.want.Type != "service" {
		return nil
	}

	for _, t := range o.tasks {
		if !t.group.FollowsDocker() || !t.group.HasStaticPort() {
			continue
		}

		slot := fmt.Sprint(o.want.Name, "/", t.group.Name, "/", t.Env["NOMAD_ALLOC_INDEX"])
		last, known := o.anchors[slot]
		if known && last.node != t.Node && o.onlyStopsAndScales(last.step) && sameAllocations(last.group, t.group) {
			return fmt.Errorf("%s has left node %d with its published port", o.describe(t.Process), last.node)
		}
		o.anchors[slot] = anchor{step: o.taken, group: t.group, node: t.Node}
	}
	return nil
}

// onlyStopsAndScales reports whether steps have followed an earlier one, and none of them has edited the job.
func (t *trial) onlyStopsAndScales(since int) bool {
	edits := func(s jobgen.Step) bool {
		return !slices.Contains([]jobgen.Action{jobgen.Stop, jobgen.Start, jobgen.Scale}, s.Action)
	}
	return since < t.taken && !slices.ContainsFunc(t.steps[since:t.taken], edits)
}
