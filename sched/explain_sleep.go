package sched

import (
	"fmt"
	"strings"

	"github.com/drover-io/drover/internal/wording"
	"github.com/drover-io/drover/state"
)

// strandedGroup is a sleeping group that may use no node, so that the next request for it would fail.
type strandedGroup struct {
	*search
	why string
}

// strandedGroups returns the stranded groups of a job. It ignores free resources, which a sleeping group does not
// reserve and which may change or be preempted before it wakes.
func (p *pass) strandedGroups(j *state.Job) (out []strandedGroup) {
	for i := range j.TaskGroups {
		g := &j.TaskGroups[i]
		if !j.Sleeps(g) {
			continue
		}

		s := p.searchForGroup(j, g.Name, "")
		s.slot, s.layout.ledger().predicts = 1, true
		for a := range p.snap.AllocsByJob(j.Namespace, j.ID) {
			if a.TaskGroup == g.Name && p.snap.Holds(a) {
				s.stopped = append(s.stopped, a)
			}
		}

		if why := s.strandedReason(); why != "" {
			out = append(out, strandedGroup{s, why})
		}
	}
	return out
}

// strandedReason returns why no node is eligible for the group and has its volumes, or "" if one does.
func (s *search) strandedReason() string {
	for pos := range s.free {
		if s.eligible(pos) && s.volumeReasons(pos) == nil {
			return ""
		}
	}

	results := s.runFilters()
	closest := results.closestFit(s.spec)
	if closest < 0 {
		return "The cluster has no nodes."
	}
	return fmt.Sprintf("Closest fit: %s. %s", results.candidates[closest].node.Name,
		wording.Sentence(strings.Join(results.describeNode(s.spec, closest), "; ")))
}

func (s *search) volumeReasons(pos int) []reason {
	return volumeFilter{}.rejects(s.spec, s.candidateAt(pos))
}

// sleepingSteps returns a step for each sleeping group that could wake only on the draining node.
func (d *drainPlanner) sleepingSteps(n *state.Node) (out []state.DrainStep) {
	for j := range d.snap.Jobs() {
		for _, g := range d.strandedGroups(j) {
			reasons := g.volumeReasons(g.fleet.position(n.ID))
			hasVolumes := reasons == nil || hopeless(reasons...) // the drain itself rules out a pool volume's node
			if !hasVolumes || !g.spec.admits(n) {
				continue
			}

			out = append(out, state.DrainStep{
				Name: fmt.Sprintf("%s.%s[0]", j.ID, g.spec.group.Name), Namespace: j.Namespace, JobID: j.ID,
				Does: state.DrainNoRoom, Why: g.why, TaskGroup: g.spec.group.Name,
			})
		}
	}
	return out
}
