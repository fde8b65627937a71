package node

import (
	"strings"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/metrics/usage"
)

// JobUsage returns this node's part of a job's history.
func (c *Client) JobUsage(req *api.UsageRequest) (*api.JobUsage, error) {
	services := map[string]bool{}
	for _, name := range req.Services {
		services[requestSeries(req.Namespace, name)] = true
	}

	now := time.Now()
	skew := req.Now.Sub(now)
	stored, err := c.history.store.Read(now, req.Since.Add(-skew-2*usage.Every), func(name string) bool {
		id, _, _ := strings.Cut(name, "/")
		_, isTask := req.Allocs[id]
		return isTask || services[name]
	})
	if err != nil {
		return nil, err
	}
	return sumHistory(stored, req, skew, uint64(c.capacity().MHzPerCore)), nil
}

// sampleDelay is how late a node may record a sample. Newer steps are left out, because their sums may be partial.
const sampleDelay = 3 * time.Second

// sumHistory adds up the series of tasks and those of services. skew is how far the server's clock is ahead.
func sumHistory(stored usage.History, req *api.UsageRequest, skew time.Duration, mhzPerCore uint64) *api.JobUsage {
	g := grid{step: stored.Step, shift: skew.Round(usage.Every), from: req.Since, until: req.Now.Add(-sampleDelay)}
	if g.step > usage.Every { // such a step is recorded with the first sample after its end
		g.shift, g.until = skew.Round(g.step), g.until.Add(-g.step-usage.Every)
	}

	out := &api.JobUsage{Step: int64(g.step.Seconds())}
	allocs := map[string]*api.JobUsage{}
	for id := range req.Allocs {
		allocs[id] = &api.JobUsage{}
	}
	for name, points := range stored.Series {
		id, _, _ := strings.Cut(name, "/")
		alloc := allocs[id]
		if alloc == nil {
			out.Add(&api.JobUsage{Requests: resample(g, points, decodeRates)})
			continue
		}
		alloc.Add(&api.JobUsage{Resources: resample(g, points, func(at int64, u usage.Use) api.ResourcePoint {
			return api.ResourcePoint{Time: at, CPU: u.CPU * mhzPerCore / 1000, Memory: u.Memory}
		})})
	}

	for id, alloc := range allocs {
		for i := range alloc.Resources {
			alloc.Resources[i].ReservedCPU = uint64(req.Allocs[id].CPU)
			alloc.Resources[i].ReservedMemory = uint64(req.Allocs[id].MemoryMB) << 10
		}
		out.Add(alloc)
	}
	return out
}

// grid is the multiples of step between from and until, on the server's clock. Nodes take their samples at different
// times, so their series can only be added up on a common grid.
type grid struct {
	step, shift time.Duration // shift converts the node's time to the server's
	from, until time.Time
}

// resample returns the latest sample at each time of the grid. A sample lasts until the next, or for one step if a gap
// follows it.
func resample[P any](g grid, samples []usage.Point, point func(at int64, u usage.Use) P) (out []P) {
	for i, s := range samples {
		lasts := g.step
		if i+1 < len(samples) && samples[i+1].Time.Sub(s.Time) < 2*g.step {
			lasts = samples[i+1].Time.Sub(s.Time)
		}

		start := s.Time.Add(g.shift)
		first := start.Add(g.step - 1).Truncate(g.step)
		for at := first; at.Before(start.Add(lasts)) && !at.After(g.until); at = at.Add(g.step) {
			if at.After(g.from) {
				out = append(out, point(at.Unix(), s.Mean))
				g.from = at // keeps the result sorted if the node's clock was set back
			}
		}
	}
	return out
}
