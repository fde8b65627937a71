package sched

import "github.com/drover-io/drover/state"

// Algorithm selects how feasible nodes are ranked.
type Algorithm string

// Placement algorithms.
const (
	BinPack Algorithm = state.AlgorithmBinPack // fill one node after another, so that large allocations still fit
	Spread  Algorithm = state.AlgorithmSpread  // keep the load on all nodes equal
)

// Options configures the deciders. Zero fields take their value from DefaultOptions.
type Options struct {
	Algorithm  Algorithm // used if neither the node pool nor the cluster sets one
	PlanCopies int       // maximum allocations per plan; an all_at_once group may exceed it
}

// DefaultOptions returns the default settings.
func DefaultOptions() Options {
	return Options{Algorithm: BinPack, PlanCopies: 2000}
}

// orDefault returns o with defaults for its zero fields.
func (o Options) orDefault() Options {
	d := DefaultOptions()
	if o.Algorithm == "" {
		o.Algorithm = d.Algorithm
	}
	if o.PlanCopies <= 0 {
		o.PlanCopies = d.PlanCopies
	}
	return o
}
