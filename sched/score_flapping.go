package sched

import (
	"fmt"
	"slices"
	"time"

	"github.com/drover-io/drover/state"
)

// A node that returned more than flapReturns times within flapWindow is on hold for flapHold after its last return.
const (
	flapReturns = 3
	flapWindow  = 10 * time.Minute
	flapHold    = 5 * time.Minute
)

// flapPenalty outweighs all other scores together.
const flapPenalty = -16

// flapsUntil is when the hold on a node ends; 0 for a node that does not flap.
func flapsUntil(n *state.Node) int64 {
	if len(n.Returns) <= flapReturns {
		return 0
	}
	last := n.Returns[len(n.Returns)-1]
	first := n.Returns[len(n.Returns)-1-flapReturns]
	if last-first > int64(flapWindow) {
		return 0
	}
	return last + int64(flapHold)
}

// held reports whether the node is on hold.
func (n *fleetNode) held(now int64) bool { return n.heldUntil > now }

func (n *fleetNode) whyHeld(now int64) string {
	return fmt.Sprintf("node returned more than %d times in %s; for another %s it gets only allocations that can run "+
		"nowhere else", flapReturns, flapWindow, time.Duration(n.heldUntil-now).Round(time.Second))
}

// flappingScorer makes a node on hold the last resort: it gets an allocation only if no other node can take it, or if
// it has the allocation's sticky disk.
type flappingScorer struct{}

func (flappingScorer) name(*search) string { return "node-flapping" }

func (flappingScorer) matters(s *search) bool {
	return slices.ContainsFunc(s.fleet.flapping, func(pos int) bool { return s.fleet.nodes[pos].held(s.now) })
}

func (flappingScorer) score(s *search, pos int) float64 {
	if n := s.fleet.nodes[pos]; n.held(s.now) && n.node.ID != s.diskHome() {
		return flapPenalty
	}
	return 0
}

func (flappingScorer) detail(s *search, pos int) string {
	if n := s.fleet.nodes[pos]; n.held(s.now) {
		return n.whyHeld(s.now)
	}
	return "node is not flapping"
}
