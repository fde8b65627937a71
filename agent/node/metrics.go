package node

import (
	"context"
	"fmt"
	"time"

	"github.com/drover-io/drover/ingress/proxy"
	"github.com/drover-io/drover/metrics"
)

// registerGauges registers the metrics that are computed on each scrape.
func (c *Client) registerGauges(m *metrics.Registry) {
	started := time.Now()
	m.Gauge("drover_client_healthy", func() float64 { return metrics.Bool(c.Health() == nil) })
	m.Gauge("drover_client_last_orders_seconds", func() float64 {
		last := c.lastPollTime()
		if last.IsZero() {
			last = started
		}
		return time.Since(last).Seconds()
	})
	m.Gauge("drover_client_allocations", func() float64 { return float64(len(c.runner.Found())) })
	m.Gauge("drover_client_allocations_running", func() float64 { return float64(len(c.runner.Running())) })
	m.Gauge("drover_client_cpu_offered_mhz", func() float64 { return float64(c.capacity().CPU) })
	m.Gauge("drover_client_cpu_allocated_mhz", func() float64 { return float64(c.allocated().CPU) })
	m.Gauge("drover_client_memory_offered_bytes", func() float64 { return float64(c.capacity().MemoryMB) * (1 << 20) })
	m.Gauge("drover_client_memory_allocated_bytes",
		func() float64 { return float64(c.allocated().MemoryMB) * (1 << 20) })
	m.Client(c.cfg.DataDir, c.metricsNode)
	c.pool.RegisterMetrics(m)
	if c.edge != nil {
		m.Requests(func() []metrics.Requests { return requestMetrics(c.edge.Counts()) })
		m.Totals("drover_edge_panics_total", c.edge.Panics)
		m.Totals("drover_edge_connections_rejected_total", c.edge.RejectedConns)
	}
}

// sampleTimeout limits how long a scrape waits for drivers, so that it ends before Prometheus gives up.
const sampleTimeout = 3 * time.Second

// metricsNode returns the current state of the node and its tasks.
func (c *Client) metricsNode() metrics.Node {
	ctx, cancel := context.WithTimeout(context.Background(), sampleTimeout)
	defer cancel()
	samples, err := c.runner.SamplesOf(ctx, c.runner.Running())
	if err != nil {
		c.log.Warn("the metrics omit the resource usage of some tasks", "error", err)
	}
	return metrics.Node{Node: c.current(), Polled: !c.lastPollTime().IsZero(), Ineligible: c.ineligible(),
		Tasks: c.runner.TaskStatuses(), Samples: samples}
}

// requestMetrics converts the edge process's request counts to Prometheus form.
func requestMetrics(counts []proxy.Count) (all []metrics.Requests) {
	for _, c := range counts {
		r := metrics.Requests{Namespace: c.Namespace, Service: c.Service, Seconds: c.Seconds,
			Codes: map[string]uint64{}, Within: map[float64]uint64{}}
		for i, n := range c.Codes {
			r.Codes[fmt.Sprintf("%dxx", i+1)] = n
		}
		for i, n := range c.Within {
			r.Count += n
			if i < len(proxy.Buckets()) {
				r.Within[proxy.Buckets()[i]] = r.Count
			}
		}
		all = append(all, r)
	}
	return all
}
