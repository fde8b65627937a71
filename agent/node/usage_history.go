package node

import (
	"context"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/metrics/usage"
	"github.com/drover-io/drover/runtime"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/status/condition"
)

// history records the resource usage of tasks and of the node. A task's series is named "<alloc>/<task>", and the
// node's series has the empty name. It also records the ingress requests of each service; see requestSeries.
type history struct {
	store *usage.Store
	at    time.Time // when last was sampled
	last  map[runtime.TaskID]runtime.Sample

	requests requestMeter
}

func (c *Client) openHistory() (err error) {
	c.history.store, err = usage.Open(filepath.Join(c.cfg.DataDir, "client", "usage"))
	if err == nil {
		c.closers = append(c.closers, c.history.store.Close)
	}
	return err
}

// historyLoop samples resource usage until ctx is canceled.
func (c *Client) historyLoop(ctx context.Context) error {
	const reattachTime = 50 * time.Millisecond // a driver has no counters of a task before it has reattached

	for wait := reattachTime; pause.For(ctx, wait) == nil; wait = usage.Every {
		err := c.measure(ctx)
		condition.ObserveWork(ctx, state.ConditionMaintenanceFailing, "record resource usage", err)
		if err != nil && ctx.Err() == nil {
			c.log.Warn("cannot record resource usage", "error", err)
		}
	}
	return ctx.Err()
}

func (c *Client) measure(ctx context.Context) error {
	samples, err := c.runner.Samples(ctx)
	if err != nil {
		return err
	}
	h, now := &c.history, time.Now()
	uses := map[string]usage.Use{}
	for id, s := range samples {
		prev, known := h.last[id]
		if known && s.CPUNanos >= prev.CPUNanos { // a lower value means that the task restarted
			uses[id.AllocID+"/"+id.Task] = useBetween(prev, s, now.Sub(h.at))
		}
	}
	h.at, h.last = now, samples
	if host, err := runtime.MeasureHost(ctx, runtime.HostRoot, c.cfg.DataDir, os.Getpid()); err == nil {
		uses[""] = usage.Use{CPU: uint64(host.CPUPercent * 10 * float64(host.Cores)), Memory: host.MemUsed >> 10}
	}
	if c.edge != nil {
		maps.Copy(uses, h.requests.rates(c.edge.TimedCounts()))
	}
	if len(uses) == 0 {
		return nil
	}
	return h.store.Add(now, uses)
}

// useBetween computes usage rates from two samples.
func useBetween(a, b runtime.Sample, elapsed time.Duration) usage.Use {
	rate := func(from, to uint64) uint64 {
		return uint64(float64(to-min(from, to)) / max(elapsed.Seconds(), 0.001))
	}
	return usage.Use{
		CPU: rate(a.CPUNanos, b.CPUNanos) / 1e6, Throttled: rate(a.ThrottledNanos, b.ThrottledNanos) / 1e6,
		Memory: b.MemoryBytes >> 10, Processes: b.Pids,
		DiskRead: rate(a.DiskRead, b.DiskRead), DiskWritten: rate(a.DiskWritten, b.DiskWritten),
		NetIn: rate(a.NetIn, b.NetIn), NetOut: rate(a.NetOut, b.NetOut),
	}
}

// History returns the usage history of an allocation's tasks. If allocID is empty, it returns the node's history as the
// series with the empty name.
func (c *Client) History(allocID string, since time.Time) (*api.UsageHistory, error) {
	prefix := ""
	if allocID != "" {
		prefix = allocID + "/"
	}
	stored, err := c.history.store.Read(time.Now(), since, func(name string) bool {
		return name == "" && prefix == "" || prefix != "" && strings.HasPrefix(name, prefix)
	})
	if err != nil {
		return nil, err
	}
	h := &api.UsageHistory{Step: int64(stored.Step.Seconds()), MHz: c.capacity().MHzPerCore,
		Series: map[string][]api.UsagePoint{}}
	for name, points := range stored.Series {
		out := make([]api.UsagePoint, 0, len(points))
		for _, p := range points {
			m := p.Mean
			out = append(out, api.UsagePoint{
				Time: p.Time.Unix(), CPU: m.CPU, CPUMax: p.Max.CPU, Throttled: m.Throttled,
				Memory: m.Memory, MemoryMax: p.Max.Memory, Processes: m.Processes,
				DiskRead: m.DiskRead, DiskWritten: m.DiskWritten, NetIn: m.NetIn, NetOut: m.NetOut,
			})
		}
		h.Series[strings.TrimPrefix(name, prefix)] = out
	}
	return h, nil
}

// summaryPeriod is the part of the history that advice is based on.
const summaryPeriod = 72 * time.Hour

// summarizeHistory summarizes the usage history of the tasks of the given allocations.
func (c *Client) summarizeHistory(allocIDs []string) ([]api.UsageSummary, error) {
	if len(allocIDs) == 0 {
		return nil, nil
	}
	requested := map[string]bool{}
	for _, id := range allocIDs {
		requested[id] = true
	}
	wanted := func(name string) bool {
		id, _, isTask := strings.Cut(name, "/")
		return isTask && requested[id]
	}
	now := time.Now()
	steps, err := c.history.store.Read(now, now.Add(-summaryPeriod), wanted)
	if err != nil {
		return nil, err
	}
	latest, err := c.history.store.Read(now, now.Add(-usage.Step), wanted) // includes the step that is not complete
	if err != nil {
		return nil, err
	}
	var out []api.UsageSummary
	for name, points := range steps.Series {
		s := api.UsageSummary{Length: time.Duration(len(points)) * steps.Step, CPU: map[uint64]int{}}
		s.AllocID, s.Task, _ = strings.Cut(name, "/")
		s.Age = max(0, now.Sub(points[len(points)-1].Time)-steps.Step)
		for _, p := range points {
			s.CPU[twoDigits(p.Mean.CPU)]++
		}
		for _, p := range append(points, latest.Series[name]...) {
			s.PeakMemory = max(s.PeakMemory, p.Max.Memory)
		}
		out = append(out, s)
	}
	return out, nil
}

// twoDigits rounds up to two significant digits.
func twoDigits(n uint64) uint64 {
	unit := uint64(1)
	for n/unit >= 100 {
		unit *= 10
	}
	return (n + unit - 1) / unit * unit
}
