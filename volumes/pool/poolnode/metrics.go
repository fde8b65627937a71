package poolnode

import (
	"sync/atomic"
	"time"

	"github.com/drover-io/drover/metrics"
)

// counters holds the values of the metrics, so that a scrape does not wait for the disk.
type counters struct {
	capacity, size, free atomic.Int64
	sent, received       atomic.Uint64
	failures, reclaimed  atomic.Uint64
}

// RegisterMetrics registers the metrics of the storage pool.
func (m *Manager) RegisterMetrics(r *metrics.Registry) {
	c := &m.counters
	r.Gauge("drover_pool_capacity_bytes", func() float64 { return float64(c.capacity.Load()) })
	r.Gauge("drover_pool_size_bytes", func() float64 { return float64(c.size.Load()) })
	r.Gauge("drover_pool_free_bytes", func() float64 { return float64(c.free.Load()) })
	r.Gauge("drover_pool_replica_age_seconds", func() float64 {
		var oldest time.Duration
		for _, st := range m.statuses("") {
			oldest = max(oldest, st.Age)
		}
		return oldest.Seconds()
	})
	r.Totals("drover_pool_replication_bytes_total", func() map[string]uint64 {
		return map[string]uint64{"sent": c.sent.Load(), "received": c.received.Load()}
	})
	r.Totals("drover_pool_events_total", func() map[string]uint64 {
		return map[string]uint64{"transfer_failed": c.failures.Load(), "snapshot_reclaimed": c.reclaimed.Load()}
	})
}
