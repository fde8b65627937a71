package load

import (
	"cmp"
	"errors"
	"fmt"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/autoscale"
	"github.com/drover-io/drover/state"
)

// errNoRate is the reason for a missing measurement while a counter has only one reading.
var errNoRate = errors.New("the counters are new or were reset")

// sample adds up the reports for one group.
func (r *round) sample(g *groupPlan) autoscale.Sample {
	s := autoscale.Sample{
		Interval: Interval(r.snap.NodeCount()), Metrics: make([]autoscale.MetricSample, len(g.Scaling.Policy.Metrics)),
	}
	for _, a := range g.counted {
		if err := r.addAlloc(&s, a); err != nil {
			s.Missing++
			s.Why = cmp.Or(s.Why, err.Error())
		}
	}
	for _, node := range r.ingress {
		if err := node.addTraffic(&s.Traffic, g.services); err != nil {
			s.Traffic.Missing++
			s.Traffic.Why = cmp.Or(s.Traffic.Why, err.Error())
		}
	}
	return s
}

// elapsed returns the seconds between the node's two responses.
func (r *report) elapsed() (float64, error) {
	switch {
	case r.err != nil:
		return 0, r.err
	case r.previous == nil || r.previous.Boot != r.current.Boot || r.current.Uptime <= r.previous.Uptime:
		return 0, errNoRate
	}
	return (r.current.Uptime - r.previous.Uptime).Seconds(), nil
}

// addAlloc adds the usage of an allocation to s, or returns why it is unknown.
func (r *round) addAlloc(s *autoscale.Sample, a *state.Alloc) error {
	node := r.reports[a.NodeID]
	seconds, err := node.elapsed()
	if err != nil {
		return err
	}
	now, found := node.current.Allocs[a.ID]
	if !found {
		return fmt.Errorf("node %s cannot read the resource usage of %s", node.node.Name, a.Name)
	}
	before, found := node.previous.Allocs[a.ID]
	if !found || now.CPU < before.CPU {
		return errNoRate
	}
	// Targets refer to what the job file reserves.
	reserved, capacity := a.Resources, &node.node.Resources
	if j := r.snap.JobVersion(a.Namespace, a.JobID, a.JobVersion); j != nil && j.Group(a.TaskGroup) != nil {
		reserved = j.Group(a.TaskGroup).ResourcesOn(capacity)
	}
	s.Measured++
	s.CPU += (now.CPU - before.CPU).Seconds() / seconds * float64(capacity.MHzPerCore) / float64(max(1, reserved.CPU))
	s.Memory += float64(now.MemoryBytes) / float64(max(1, reserved.MemoryMB)<<20)
	for i := range s.Metrics {
		value, err := metricValue(before.Metrics, now.Metrics, i, seconds)
		if err != nil {
			s.Metrics[i].Missing++
			s.Metrics[i].Why = cmp.Or(s.Metrics[i].Why, fmt.Sprintf("allocation %s: %.200s", a.Name, err.Error()))
		}
		s.Metrics[i].Sum += value
	}
	return nil
}

// metricValue returns the value of the i-th metric, or its rate if it is a counter.
func metricValue(before, now []api.MetricReading, i int, seconds float64) (float64, error) {
	switch {
	case i >= len(now):
		return 0, errors.New("the node did not read the metric")
	case now[i].Error != "":
		return 0, errors.New(now[i].Error)
	case !now[i].Counter:
		return max(0, now[i].Value), nil
	case i >= len(before) || before[i].Name != now[i].Name || !before[i].Counter || before[i].Value > now[i].Value:
		return 0, errNoRate
	}
	return (now[i].Value - before[i].Value) / seconds, nil
}

// addTraffic adds a group's share of the node's requests to t, or returns why some are unknown.
func (r *report) addTraffic(t *autoscale.Traffic, services []serviceShare) error {
	if len(services) == 0 {
		return nil
	}
	seconds, err := r.elapsed()
	if err != nil {
		return err
	}
	if r.current.IngressError != "" {
		return fmt.Errorf("node %s: %.200s", r.node.Name, r.current.IngressError)
	}
	for _, s := range services {
		now, routed := r.current.Services[s.key]
		if !routed {
			continue
		}
		before, found := r.previous.Services[s.key]
		if !found || now.Arrived < before.Arrived || now.Responded < before.Responded ||
			now.Finished < before.Finished {
			err = errNoRate
			continue
		}
		perSecond := s.share / seconds
		t.Arrived += perSecond * float64(now.Arrived-before.Arrived)
		t.Responded += perSecond * float64(now.Responded-before.Responded)
		t.Finished += perSecond * float64(now.Finished-before.Finished)
		t.Slow += perSecond * max(0, now.Slow-before.Slow)
		t.Busy += perSecond * max(time.Duration(0), now.Waited-before.Waited).Seconds()
		t.Streams = t.Streams || s.share > 0 && (now.OpenStreams > 0 || now.Streams != before.Streams)
		t.Open += s.share * float64(max(0, now.Open))
	}
	return err
}
