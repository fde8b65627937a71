package state

import (
	"fmt"

	"github.com/drover-io/drover/state/feature"
)

// Placement algorithms, which rank the feasible nodes.
const (
	AlgorithmBinPack = "binpack" // fill nodes in turn, leaving capacity for large allocations
	AlgorithmSpread  = "spread"  // balance usage across nodes
)

// SchedulerConfig is the operator's scheduler configuration. The JSON names match Nomad's API.
type SchedulerConfig struct {
	SchedulerAlgorithm            string // AlgorithmBinPack or AlgorithmSpread
	MemoryOversubscriptionEnabled bool   // grants tasks their memory_max
	RejectJobRegistration         bool   // rejects new and changed jobs
	CreateIndex                   uint64 // Raft index of the first update
	ModifyIndex                   uint64 // Raft index of the last update; see --check-index
	// PreemptionConfig selects the job types that may preempt. In a command, nil means unchanged. From level 3 on.
	PreemptionConfig *PreemptionConfig `json:",omitempty"`
	// ImageChecks is false if the leader must not check for newer images. In a command, nil means unchanged. From level
	// 7 on.
	ImageChecks *bool `json:",omitempty"`
}

// SetSchedulerConfig updates the scheduler configuration.
type SetSchedulerConfig struct {
	RequestID    string
	Config       SchedulerConfig // its Raft indexes are ignored
	EnforceIndex bool            // the stored ModifyIndex must equal the field below, 0 for "never set"
	ModifyIndex  uint64
	Time         int64
}

func (c SetSchedulerConfig) info() commandInfo {
	level := max(feature.SchedulerConfig, needs(feature.Preemption, c.Config.PreemptionConfig != nil),
		needs(feature.NewerImages, c.Config.ImageChecks != nil))
	return commandInfo{
		kind: "SetSchedulerConfig", level: level, at: c.Time,
		request: c.RequestID, object: "scheduler configuration",
	}
}

func (c SetSchedulerConfig) apply(t *tx) (any, error) {
	meta := t.next.meta
	if err := checkAlgorithm(c.Config.SchedulerAlgorithm); err != nil {
		return nil, fmt.Errorf("set the scheduler configuration: scheduler_algorithm: %w: %w", err, ErrInvalid)
	}
	var old SchedulerConfig
	if meta.Scheduler != nil {
		old = *meta.Scheduler
	}
	if c.EnforceIndex && c.ModifyIndex != old.ModifyIndex {
		return nil, fmt.Errorf("set the scheduler configuration: check index is %d, but the modify index is %d; read "+
			"the configuration again: %w",
			c.ModifyIndex, old.ModifyIndex, ErrIndexMismatch)
	}
	next := c.Config
	next.CreateIndex = old.CreateIndex
	next.ModifyIndex = old.ModifyIndex
	if next.PreemptionConfig == nil {
		next.PreemptionConfig = old.PreemptionConfig
	}
	if next.ImageChecks == nil {
		next.ImageChecks = old.ImageChecks
	}
	if meta.Scheduler != nil && sameJSON(next, old) {
		return Done{Index: t.index}, nil
	}
	next.ModifyIndex = t.index
	if next.CreateIndex == 0 {
		next.CreateIndex = t.index
	}
	meta.Scheduler = &next
	return Done{Index: t.index}, nil
}

// checkAlgorithm returns an error if name is not a known placement algorithm.
func checkAlgorithm(name string) error {
	if name != AlgorithmBinPack && name != AlgorithmSpread {
		return fmt.Errorf("must be %q or %q, got %q", AlgorithmBinPack, AlgorithmSpread, truncate(name, maxNameBytes))
	}
	return nil
}

// SchedulerConfig returns the operator's scheduler configuration, or nil if none has been set.
func (s *Snapshot) SchedulerConfig() *SchedulerConfig { return s.meta.Scheduler }

// ChecksImages reports whether the leader checks for newer images, which is the default. c may be nil.
func (c *SchedulerConfig) ChecksImages() bool {
	return c == nil || c.ImageChecks == nil || *c.ImageChecks
}

// poolConfig returns a pool's scheduler overrides, or the zero value if the pool does not exist.
func (s *Snapshot) poolConfig(pool string) NodePoolSchedulerConfig {
	if p := tableOf[NodePool](s).get(pool); p != nil && p.SchedulerConfiguration != nil {
		return *p.SchedulerConfiguration
	}
	return NodePoolSchedulerConfig{}
}

// SchedulerAlgorithm returns the placement algorithm for a pool: the pool's if set, then the cluster's, then fallback.
func (s *Snapshot) SchedulerAlgorithm(pool, fallback string) string {
	if c := s.poolConfig(pool); c.SchedulerAlgorithm != "" {
		return c.SchedulerAlgorithm
	}
	if c := s.meta.Scheduler; c != nil {
		return c.SchedulerAlgorithm
	}
	return fallback
}

// MemoryOversubscription reports whether jobs of a pool are granted their memory_max.
func (s *Snapshot) MemoryOversubscription(pool string) bool {
	if c := s.poolConfig(pool); c.MemoryOversubscriptionEnabled != nil {
		return *c.MemoryOversubscriptionEnabled
	}
	return s.meta.Scheduler != nil && s.meta.Scheduler.MemoryOversubscriptionEnabled
}
