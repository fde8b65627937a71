package state

import "fmt"

// Placement algorithms: which of several fitting nodes is the best.
const (
	AlgorithmBinPack = "binpack" // fill nodes one after the other, so that large asks still find room
	AlgorithmSpread  = "spread"  // keep all nodes equally free
)

// SchedulerConfig is how the cluster places, set by an operator. JSON names are those of Nomad's API.
type SchedulerConfig struct {
	SchedulerAlgorithm            string // AlgorithmBinPack or AlgorithmSpread
	MemoryOversubscriptionEnabled bool   // grants tasks their memory_max
	RejectJobRegistration         bool   // refuses new and changed jobs
	CreateIndex                   uint64 // Raft index of the first setting
	ModifyIndex                   uint64 // Raft index of the last one; what --check-index compares
	// which types of jobs may preempt; nil in a command leaves it as it is. From level 3 on.
	PreemptionConfig *PreemptionConfig `json:",omitempty"`
}

// SetSchedulerConfig sets how the cluster places.
type SetSchedulerConfig struct {
	RequestID    string
	Config       SchedulerConfig // its indexes are the cluster's and are not taken from it
	EnforceIndex bool            // the stored ModifyIndex must equal the field below, 0 for "never set"
	ModifyIndex  uint64
	Time         int64
}

func (c SetSchedulerConfig) stamp() stamp {
	return stamp{
		kind: "SetSchedulerConfig", level: levelIf(true, c.Config.PreemptionConfig != nil), at: c.Time,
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
		return nil, fmt.Errorf("set the scheduler configuration: check index is %d, its modify index %d; "+
			"read it again: %w",
			c.ModifyIndex, old.ModifyIndex, ErrIndexMismatch)
	}
	next := c.Config
	next.CreateIndex = old.CreateIndex
	next.ModifyIndex = old.ModifyIndex
	if next.PreemptionConfig == nil {
		next.PreemptionConfig = old.PreemptionConfig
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

// checkAlgorithm reports why the state machine cannot store an algorithm.
func checkAlgorithm(name string) error {
	if name != AlgorithmBinPack && name != AlgorithmSpread {
		return fmt.Errorf("must be %q or %q, is %q", AlgorithmBinPack, AlgorithmSpread, truncate(name, maxNameBytes))
	}
	return nil
}

// SchedulerConfig is how an operator told the cluster to place, nil until then.
func (s *Snapshot) SchedulerConfig() *SchedulerConfig { return s.meta.Scheduler }

// poolConfig is what a pool says itself; nothing when there is no such pool.
func (s *Snapshot) poolConfig(pool string) NodePoolSchedulerConfig {
	if p := tableOf[NodePool](s).get(pool); p != nil && p.SchedulerConfiguration != nil {
		return *p.SchedulerConfiguration
	}
	return NodePoolSchedulerConfig{}
}

// SchedulerAlgorithm is the algorithm that jobs of a pool are placed by: the pool's, else the cluster's, else fallback.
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
