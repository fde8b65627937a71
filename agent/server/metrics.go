package server

import (
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/drover-io/drover/apiserver"
	"github.com/drover-io/drover/backup/backupleader"
	"github.com/drover-io/drover/backup/statesnap"
	"github.com/drover-io/drover/metrics"
	"github.com/drover-io/drover/state"
)

// Results of a proposal.
const (
	commitApplied = "applied"
	commitRefused = "refused"
	commitFailed  = "failed"
)

// counters holds a server's event metrics.
type counters struct {
	divergence     prometheus.Counter
	commits        *prometheus.CounterVec
	commitSeconds  prometheus.Observer
	termsLed       prometheus.Counter
	backupFailures prometheus.Counter
	passSeconds    prometheus.Observer
	placed         prometheus.Counter
	stopped        prometheus.Counter
	refused        prometheus.Counter
	poolChanges    *prometheus.CounterVec

	offsiteFailures *prometheus.CounterVec
}

func newCounters(m *metrics.Registry) counters {
	counter := func(name string) prometheus.Counter { return m.Counter(name).WithLabelValues() }
	return counters{
		divergence:     counter("drover_state_divergence_total"),
		commits:        m.Counter("drover_raft_commits_total", commitApplied, commitRefused, commitFailed),
		commitSeconds:  m.Histogram("drover_raft_commit_seconds", .001, .0025, .005, .01, .025, .05, .1, .25, .5, 1, 5),
		termsLed:       counter("drover_raft_terms_led_total"),
		backupFailures: counter("drover_snapshot_failures_total"),
		passSeconds:    m.Histogram("drover_sched_pass_seconds", .0005, .001, .005, .01, .05, .1, .5, 1, 5),
		placed:         counter("drover_sched_copies_placed_total"),
		stopped:        counter("drover_sched_copies_stopped_total"),
		refused:        counter("drover_sched_refused_total"),
		poolChanges:    m.Counter("drover_pool_volume_changes_total", state.PoolSwitch, state.PoolFailOver),

		offsiteFailures: m.Counter("drover_backup_failures_total", backupleader.Operations()...),
	}
}

// countApplied returns a function that counts the bytes of applied entries. It must be registered before the log is
// opened and replayed.
func countApplied(m *metrics.Registry) func(data []byte) {
	bytes := m.Counter("drover_raft_applied_bytes_total", state.Kinds()...)
	return func(data []byte) { bytes.WithLabelValues(state.KindOf(data)).Add(float64(len(data))) }
}

// observeCommit records the result and duration of a proposal.
func (c *counters) observeCommit(start time.Time, result string) {
	c.commits.WithLabelValues(result).Inc()
	if result != commitFailed {
		c.commitSeconds.Observe(time.Since(start).Seconds())
	}
}

// observePlan records the result of a plan.
func (c *counters) observePlan(r state.PlanResult) {
	c.placed.Add(float64(r.Placed))
	c.stopped.Add(float64(r.Stopped))
	c.refused.Add(float64(len(r.Dropped)))
}

// registerGauges registers the metrics that are computed at scrape time.
func (s *Server) registerGauges(m *metrics.Registry) {
	s.registerRaftGauges(m)
	s.registerPoolGauges(m)
	s.registerOffsiteGauges(m)
	registerBackupGauges(m, s.backups)
	snapshot := s.store.Snapshot
	m.Gauge("drover_state_level", func() float64 { return float64(snapshot().Level()) })
	m.Gauge("drover_state_restore_generation", func() float64 { return float64(snapshot().Generation()) })
	m.Gauge("drover_jobs", func() float64 { return float64(snapshot().JobCount()) })
	m.Gauge("drover_jobs_blocked", func() float64 { return float64(blockedJobs(snapshot())) })
	m.Counts("drover_allocations", func() map[string]int { return allocsByStatus(snapshot()) })
	m.Counts("drover_nodes", func() map[string]int { return nodesByStatus(snapshot()) })
	m.Leader(s.leaderMetrics, apiserver.Summarize)
	m.Gauge("drover_eviction_guard_holding", func() float64 {
		n := 0
		for _, p := range s.evictionsView().Pools {
			if p.Holding {
				n++
			}
		}
		return float64(n)
	})
}

// silentAfter is the time without a response after which the leader's metrics count a server as failed.
const silentAfter = 10 * time.Second

// leaderMetrics returns what only the leader reports. The snapshot is nil on other servers.
func (s *Server) leaderMetrics() (snap *state.Snapshot, counts metrics.Raft) {
	if !s.Leads() {
		return nil, counts
	}
	for _, p := range s.raft.Peers() {
		responds := p.Leader || p.LastContact < silentAfter
		counts.Servers++
		if responds {
			counts.Responding++
		}
		if p.Voter {
			counts.Voters++
		}
		if p.Voter && responds {
			counts.RespondingVoters++
		}
	}
	return s.store.Snapshot(), counts
}

func (s *Server) registerRaftGauges(m *metrics.Registry) {
	m.Gauge("drover_raft_leader", func() float64 { return metrics.Bool(s.Leads()) })
	m.Gauge("drover_raft_term", func() float64 { return float64(s.raft.Term()) })
	m.Gauge("drover_raft_applied_index", func() float64 { return float64(s.store.Snapshot().Index()) })
	m.Gauge("drover_raft_commit_index", func() float64 { return float64(s.raft.CommitIndex()) })
	m.Gauge("drover_raft_last_contact_seconds", func() float64 { return s.raft.LastContact().Seconds() })
	m.Gauge("drover_raft_log_bytes", func() float64 { return float64(s.raftBytes()) })
	m.Counts("drover_raft_servers", func() map[string]int {
		counts := map[string]int{"voter": 0, "nonvoter": 0}
		for _, p := range s.raft.Peers() {
			if p.Voter {
				counts["voter"]++
			} else {
				counts["nonvoter"]++
			}
		}
		return counts
	})
}

// registerBackupGauges registers the metrics of scheduled snapshots.
func registerBackupGauges(m *metrics.Registry, b *statesnap.Scheduler) {
	m.Gauge("drover_snapshot_last_success_timestamp_seconds", func() float64 {
		newest, _, _ := b.Stats()
		return float64(max(newest.UnixMilli(), 0)) / 1000
	})
	m.Gauge("drover_snapshot_files", func() float64 {
		_, count, _ := b.Stats()
		return float64(count)
	})
	m.Gauge("drover_snapshot_bytes", func() float64 {
		_, _, size := b.Stats()
		return float64(size)
	})
}

func blockedJobs(snap *state.Snapshot) int {
	n := 0
	for j := range snap.Jobs() {
		if j.Blocked != nil {
			n++
		}
	}
	return n
}

func allocsByStatus(snap *state.Snapshot) map[string]int {
	counts := map[string]int{
		state.ClientPending: 0, state.ClientRunning: 0, state.ClientComplete: 0, state.ClientFailed: 0,
		state.ClientLost: 0, state.ClientUnknown: 0,
	}
	for status, n := range snap.CountByStatus() {
		counts[status] = n
	}
	return counts
}

func nodesByStatus(snap *state.Snapshot) map[string]int {
	counts := map[string]int{
		state.NodeStatusInit: 0, state.NodeStatusReady: 0, state.NodeStatusDown: 0, state.NodeStatusDisconnected: 0,
	}
	for n := range snap.PresentNodes() {
		counts[n.Status]++
	}
	return counts
}

// registerPoolGauges registers the metrics of pool volumes.
func (s *Server) registerPoolGauges(m *metrics.Registry) {
	m.Counts("drover_pool_volumes", func() map[string]int {
		snap := s.store.Snapshot()
		counts := map[string]int{"healthy": 0, "degraded": 0, "unavailable": 0}
		for v := range snap.PoolVolumes() {
			if !v.Deleted {
				counts[poolVolumeStatus(snap, v)]++
			}
		}
		return counts
	})
	m.Gauge("drover_pool_volume_max_loss_seconds", func() float64 {
		t, snap := s.term.Load(), s.store.Snapshot()
		var worst time.Duration
		for v := range snap.PoolVolumes() {
			if t != nil {
				worst = max(worst, snap.PoolLoss(t.pools.Live(v), snap.Date(t.clock.Now())).AtMost)
			}
		}
		return worst.Seconds()
	})
}

func poolVolumeStatus(snap *state.Snapshot, v *state.Volume) string {
	good := 0
	for _, m := range v.Pool.Replicas() {
		if snap.CopyState(v, m, snap.LatestTime()) == state.CopyUsable {
			good++
		}
	}
	switch {
	case snap.PrimaryFault(v) != "" || !v.Pool.Created:
		return "unavailable"
	case good < v.Pool.Policy.Replicas:
		return "degraded"
	}
	return "healthy"
}
