package autoscale

import (
	"fmt"
	"math"
	"strconv"
	"time"

	"github.com/drover-io/drover/state"
)

// Sample is the load of a group during one interval. It covers the counted allocations: those that are running and have
// been ready since their tasks last started. A starting allocation may be busy without doing any work, and an
// overloaded one may fail its checks.
type Sample struct {
	Time     int64         // cluster time at the end of the interval
	Interval time.Duration // since the previous sample
	Measured int           // counted allocations with measurements
	Missing  int           // counted allocations without
	Why      string        // why one of them is missing

	CPU, Memory float64        // total usage, in multiples of what one allocation reserves
	Metrics     []MetricSample // one for each metric of the policy
	Traffic     Traffic
}

// MetricSample is the sum of a metric over the measured allocations.
type MetricSample struct {
	Sum     float64 // per second for a counter
	Missing int     // measured allocations whose value is unknown
	Why     string  // why one of them is unknown
}

// Traffic is the group's share of the requests at the ingress of all nodes.
type Traffic struct {
	Arrived   float64 // per second
	Responded float64 // per second, by an allocation
	Finished  float64 // per second: responded or failed
	Slow      float64 // per second: finished later than the policy's latency
	Busy      float64 // average number of requests that were waiting for their response
	Open      float64 // requests in progress at the end of the interval, including streams
	Streams   bool    // a TCP connection or a UDP session was open during the interval
	Missing   int     // nodes that did not report
	Why       string  // why one of them did not
}

const (
	// saturated is the CPU usage, relative to the reservation, from which allocations may be hiding demand.
	saturated = 0.9
	// maxBacklogFactor limits how much more than the measured work is inferred from unanswered requests.
	maxBacklogFactor = 10
	// backlogAllowance, in requests per second, keeps a few slow requests from suggesting a large backlog.
	backlogAllowance = 1
	// maxSlowShare is the share of responses that may be slower than the latency target.
	maxSlowShare = 0.05
	// latencyHeadroom is the share of its known capacity that an allocation should get.
	latencyHeadroom = 0.9
	// With fewer than queueing waiting requests per allocation, requests do not delay each other, and more allocations
	// cannot lower the latency. With fewer than mostlyIdle, fewer allocations cannot raise it much.
	queueing, mostlyIdle = 0.5, 0.3
)

// need is the number of allocations that one target calls for.
type need struct {
	count  float64
	status state.TargetStatus
}

// targetNeeds returns the need of each target that has measurements.
func (h *History) targetNeeds(p *state.ScalingPolicy, s *Sample) (all []need) {
	allocs := float64(max(1, s.Measured+s.Missing))
	measured := float64(s.Measured)
	if p.CPU > 0 && s.Measured > 0 {
		n := need{cpuNeed(s, float64(p.CPU)/100), status("cpu", "CPU", "%", 100*s.CPU/measured, float64(p.CPU))}
		if factor := backlogFactor(&s.Traffic); factor >= 1.5 {
			n.status.Text += fmt.Sprintf(", %.0f%% of requests unanswered", 100-100/factor)
		}
		all = append(all, n)
	}
	if p.Memory > 0 && s.Measured > 0 {
		// Canaries and replacements use memory even when they are idle, so allocations beyond the count add no need.
		usage, target := 100*s.Memory/measured, float64(p.Memory)
		count := float64(min(s.Measured, h.count))
		all = append(all, need{count * usage / target, status("memory", "memory", "%", usage, target)})
	}
	counted := s.Traffic.Missing == 0 || s.Traffic.Arrived > 0
	if p.MilliRequests > 0 && counted {
		target := float64(p.MilliRequests) / 1000
		all = append(all, need{s.Traffic.Arrived / target,
			status("requests", "requests", "/s", s.Traffic.Arrived/allocs, target)})
	}
	if p.Latency > 0 && s.Measured > 0 && counted {
		slow := 100 * slowShare(&s.Traffic)
		all = append(all, need{h.latencyNeed(&s.Traffic, allocs), state.TargetStatus{
			Name: "latency", Unit: "%", Value: slow, Target: 100 * maxSlowShare,
			Text: fmt.Sprintf("%.0f%% of responses slower than %s, target %.0f%%", slow, p.Latency, 100*maxSlowShare),
		}})
	}
	for i, m := range s.Metrics {
		if known := s.Measured - m.Missing; known > 0 {
			name, target := p.Metrics[i].Name, float64(p.Metrics[i].MilliTarget)/1000
			all = append(all, need{m.Sum / target, status(name, name, "", m.Sum/float64(known), target)})
		}
	}
	return all
}

func status(name, title, unit string, value, target float64) state.TargetStatus {
	rounded := math.Round(value)
	if value < 10 && unit != "%" {
		rounded = math.Round(value*100) / 100
	}
	format := func(n float64) string { return strconv.FormatFloat(n, 'f', -1, 64) + unit }
	return state.TargetStatus{Name: name, Unit: unit, Value: value, Target: target,
		Text: fmt.Sprintf("%s %s, target %s", title, format(rounded), format(target))}
}

// cpuNeed returns the need for a CPU target. The usage of saturated allocations understates the demand. The ingress
// sees by how much; without it, doubling finds the right count in a few steps.
func cpuNeed(s *Sample, target float64) float64 {
	count := s.CPU / target
	if s.Traffic.Arrived > 0 {
		return count * backlogFactor(&s.Traffic)
	}
	if usage := s.CPU / float64(s.Measured); usage >= saturated && usage > growAbove*target {
		return max(count, 2*float64(s.Measured))
	}
	return count
}

// backlogFactor returns how many times more requests arrived than were answered.
func backlogFactor(t *Traffic) float64 {
	return min(maxBacklogFactor, max(1, (t.Arrived-backlogAllowance)/max(1, t.Responded)))
}

func slowShare(t *Traffic) float64 {
	switch {
	case t.Finished > 0:
		return min(1, t.Slow/t.Finished)
	case t.Arrived > 0: // all requests are still waiting
		return 1
	}
	return 0
}

// latencyNeed returns the need for a latency target. Latency is not proportional to load, so the history learns the
// highest request rate at which an allocation has met the target, and divides the arriving requests by that.
func (h *History) latencyNeed(t *Traffic, allocs float64) float64 {
	slow := slowShare(t)
	if slow > maxSlowShare && max(t.Busy, t.Open) > queueing*allocs {
		throughput := t.Responded / allocs
		if h.capacity > throughput && throughput > 0 && t.Missing == 0 {
			h.capacity = (h.capacity + throughput) / 2 // the estimate was too high, or the service has changed
		}
		count := allocs * min(2, 1.2+slow)
		if capacity := max(h.capacity, throughput); capacity > 0 {
			count = max(allocs*1.2, min(allocs*maxBacklogFactor, t.Arrived/(latencyHeadroom*capacity)))
		}
		if t.Arrived <= growAbove*t.Responded { // clients wait for their responses, so the rate hides the demand
			count = max(count, allocs*min(2, 1+slow))
		}
		return min(count, max(t.Busy, t.Open)/queueing)
	}
	if slow <= maxSlowShare {
		h.capacity = max(h.capacity, min(t.Arrived, t.Responded)/allocs)
	}
	count := min(allocs, t.Busy/mostlyIdle)
	if h.capacity > 0 {
		count = min(count, t.Arrived/(latencyHeadroom*h.capacity))
	}
	return count
}

// incomplete returns which of the policy's measurements a sample lacks, and why. It returns "" if it lacks none.
func incomplete(p *state.ScalingPolicy, s *Sample) (what, why string) {
	if s.Missing > 0 {
		return fmt.Sprintf("%d of %d allocations cannot be measured", s.Missing, s.Missing+s.Measured), s.Why
	}
	for i, m := range s.Metrics {
		if m.Missing > 0 {
			return fmt.Sprintf("metric %s cannot be read from %d of %d allocations", p.Metrics[i].Name, m.Missing,
				s.Measured), m.Why
		}
	}
	if s.Traffic.Missing > 0 && (p.MilliRequests > 0 || p.Latency > 0) {
		return "the requests at some nodes cannot be counted", s.Traffic.Why
	}
	return "", ""
}
