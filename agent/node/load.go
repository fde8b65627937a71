package node

import (
	"context"
	"sync"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/autoscale/load"
	"github.com/drover-io/drover/ingress/proxy"
	"github.com/drover-io/drover/runtime"
	"github.com/drover-io/drover/state"
)

// Load returns the counters that the leader's autoscaler requests.
func (c *Client) Load(ctx context.Context, req *api.LoadRequest) (*api.LoadResponse, error) {
	var ids []string
	byTask := false
	for _, q := range req.Allocs {
		ids = append(ids, q.IDs...)
		byTask = byTask || q.Tasks
	}
	samples, err := c.runner.SamplesOf(ctx, ids)
	if err != nil {
		return nil, err
	}
	resp := &api.LoadResponse{Boot: c.agent.Boot(), Uptime: time.Since(c.opened), Allocs: map[string]api.AllocLoad{}}
	for id, s := range samples {
		load := resp.Allocs[id.AllocID]
		load.CPU += time.Duration(s.CPUNanos)
		load.MemoryBytes += s.MemoryBytes
		if byTask {
			if load.Tasks == nil {
				load.Tasks = map[string]api.TaskLoad{}
			}
			load.Tasks[id.Task] = api.TaskLoad{CPU: time.Duration(s.CPUNanos), MemoryBytes: s.MemoryBytes}
		}
		resp.Allocs[id.AllocID] = load
	}
	if resp.History, err = c.summarizeHistory(req.History); err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, api.LoadTimeout)
	defer cancel()
	var wg sync.WaitGroup
	c.readMetrics(ctx, &wg, req.Allocs, resp.Allocs)
	if in := c.ingress(); in != nil && len(req.Services) > 0 {
		traffic, err := in.Traffic(ctx, req.Pause...)
		if err != nil {
			resp.IngressError = err.Error()
		}
		resp.Services = serviceLoads(traffic, req.Services)
	}
	wg.Wait()
	return resp, nil
}

// readMetrics starts reading the requested metrics into loads. They are complete when wg is done.
func (c *Client) readMetrics(
	ctx context.Context, wg *sync.WaitGroup, queries []api.AllocQuery, loads map[string]api.AllocLoad,
) {
	assigned := sync.OnceValue(func() map[string]runtime.Local {
		byID := map[string]runtime.Local{}
		for _, a := range c.runner.Assigned() {
			byID[a.ID] = a
		}
		return byID
	})
	for _, q := range queries {
		for _, id := range q.IDs {
			load, running := loads[id]
			if !running || len(q.Metrics) == 0 || assigned()[id].Alloc == nil {
				continue
			}
			load.Metrics = make([]api.MetricReading, len(q.Metrics))
			loads[id] = load
			for i := range q.Metrics {
				wg.Go(func() { load.Metrics[i] = c.readMetric(ctx, assigned()[id], &q.Metrics[i]) })
			}
		}
	}
}

// readMetric reads a metric at the address at which a health check would probe its port.
func (c *Client) readMetric(ctx context.Context, a runtime.Local, m *state.ScalingMetric) api.MetricReading {
	reading := api.MetricReading{Name: m.Name}
	ports, err := c.runner.Ports(a.ID)
	addr := ""
	if err == nil {
		addr, err = checkAddr(ports, m.PortLabel, c.probeIP(a.Alloc, a.Group, ""))
	}
	if err == nil {
		reading.Value, reading.Counter, err = load.Scrape(ctx, c.cfg.Dial, addr, m)
	}
	if err != nil {
		reading.Error = err.Error()
	}
	return reading
}

// serviceLoads selects the requested services from the edge's counters.
func serviceLoads(traffic []proxy.Traffic, queries []api.ServiceQuery) map[string]api.ServiceLoad {
	byService := map[state.ServiceKey]*proxy.Traffic{}
	for i := range traffic {
		byService[state.ServiceKey{Namespace: traffic[i].Namespace, Name: traffic[i].Service}] = &traffic[i]
	}
	loads := map[string]api.ServiceLoad{}
	for _, q := range queries {
		t := byService[state.ServiceKey{Namespace: q.Namespace, Name: q.Name}]
		if t == nil {
			continue
		}
		load := api.ServiceLoad{Arrived: t.Arrived, Responded: t.Responded, Open: t.Open, Waited: t.Waited,
			Streams: t.Streams, OpenStreams: t.OpenStreams}
		for _, n := range t.Latency {
			load.Finished += n
		}
		if q.Latency > 0 {
			load.Slow = t.Slower(q.Latency)
		}
		loads[q.Key()] = load
	}
	return loads
}
