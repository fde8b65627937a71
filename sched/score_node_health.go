package sched

import (
	"fmt"
	"slices"
	"time"

	"github.com/drover-io/drover/state"
)

// A node that reconnects more than flapReturns times within flapWindow is penalized for flapHold after its last return.
const (
	flapReturns = 3
	flapWindow  = 10 * time.Minute
	flapHold    = 5 * time.Minute
)

// flapPenalty outweighs all other scores together.
const flapPenalty = -16

// flapsUntil returns the end of a node's flapping penalty, or 0 if the node is not flapping.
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

// isFlapping reports whether the node's flapping penalty is in effect.
func (n *fleetNode) isFlapping(now int64) bool { return n.flappingUntil > now }

func (n *fleetNode) describeFlapping(now int64) string {
	return fmt.Sprintf("node reconnected more than %d times in %s; for the next %s it only gets allocations that fit "+
		"nowhere else", flapReturns, flapWindow, time.Duration(n.flappingUntil-now).Round(time.Second))
}

// flappingScorer makes a flapping node the last resort: it gets an allocation only if no other node is feasible, or if
// it has the allocation's sticky disk.
type flappingScorer struct{}

func (flappingScorer) name(*search) string { return "node-flapping" }

func (flappingScorer) applies(s *search) bool {
	return slices.ContainsFunc(s.fleet.flapping, func(pos int) bool { return s.fleet.nodes[pos].isFlapping(s.now) })
}

func (flappingScorer) score(s *search, pos int) float64 {
	if n := s.fleet.nodes[pos]; n.isFlapping(s.now) && n.node.ID != s.stickyNode() {
		return flapPenalty
	}
	return 0
}

func (flappingScorer) detail(s *search, pos int) string {
	if n := s.fleet.nodes[pos]; n.isFlapping(s.now) {
		return n.describeFlapping(s.now)
	}
	return "node is not flapping"
}

// isolatedScorer makes a node that is cut off from the pod network the last resort for allocations that use that
// network, unless it has their sticky disk. It is not a filter, because all nodes may be cut off.
type isolatedScorer struct{}

func (isolatedScorer) name(*search) string { return "node-isolated" }

func (isolatedScorer) applies(s *search) bool { return s.fleet.hasIsolated && s.spec.needsAddress }

func (isolatedScorer) score(s *search, pos int) float64 {
	if n := s.fleet.nodes[pos]; n.isolated && n.node.ID != s.stickyNode() {
		return 2 * flapPenalty // a flapping node works at least some of the time
	}
	return 0
}

func (isolatedScorer) detail(s *search, pos int) string {
	if s.fleet.nodes[pos].isolated {
		return "node is cut off from the pod network"
	}
	return "node is connected to the pod network"
}

// lowDiskScorer makes a node that only has the predecessor's disk reservation the last resort, unless it has the
// allocation's sticky disk.
type lowDiskScorer struct{}

func (lowDiskScorer) name(*search) string { return "node-low-disk" }

func (lowDiskScorer) applies(s *search) bool { return s.inheritsDisk }

func (lowDiskScorer) score(s *search, pos int) float64 {
	if s.free[pos].available.DiskMB < s.spec.res.DiskMB && s.fleet.nodes[pos].node.ID != s.stickyNode() {
		return flapPenalty
	}
	return 0
}

func (lowDiskScorer) detail(s *search, pos int) string {
	if s.free[pos].available.DiskMB < s.spec.res.DiskMB {
		return "node is short of disk space"
	}
	return "node has enough disk space"
}
