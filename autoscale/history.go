package autoscale

import (
	"cmp"
	"math"
	"reflect"
	"slices"
	"time"

	"github.com/drover-io/drover/state"
)

const (
	// A group grows if its need has been above growAbove times its count for growAfter. It shrinks if its need has been
	// below shrinkBelow times its count for the cooldown.
	growAbove, shrinkBelow = 1.1, 0.8
	growAfter              = 6 * time.Second
)

// History holds what the autoscaler remembers about one group. The zero value is a group that has not been measured,
// which does not shrink before a whole cooldown has been observed.
type History struct {
	policy *state.ScalingPolicy
	count  int // the group's count at the last sample, or as last decided

	recent []estimate // the samples of the last growAfter, oldest first
	window int        // the number of samples in growAfter
	peaks  []peak     // the highest sustained need of the cooldown, followed by ever lower ones since

	capacity        float64 // see latencyNeed; 0 while unknown
	last            Sample
	targets         []state.TargetStatus // of the last sample
	incompleteSince int64                // 0 if the last sample was complete
}

// estimate is the need that one sample shows.
type estimate struct {
	low    float64 // if whatever was not measured is idle
	high   float64 // infinite unless everything was measured
	reason string
}

// peak is the mean need in a period of growAfter.
type peak struct {
	time int64
	need float64
}

// Observe adds a sample of a group that currently has the given count.
func (h *History) Observe(p *state.ScalingPolicy, count int, s Sample) {
	if h.policy != p && !reflect.DeepEqual(h.policy, p) {
		*h = History{count: -1}
	}
	h.policy, h.last = p, s
	if count != h.count { // the count was not decided here, so it lasts for at least one cooldown
		h.count, h.peaks = count, []peak{{s.Time, math.Inf(1)}}
	}
	var e estimate
	h.targets = nil
	for _, n := range h.targetNeeds(p, &s) {
		h.targets = append(h.targets, n.status)
		if e.reason == "" || n.count > e.low {
			e.low, e.reason = n.count, n.status.Text
		}
	}
	e.high = e.low
	what, _ := incomplete(p, &s)
	if what != "" || s.Measured == 0 {
		e.high = math.Inf(1)
	}
	if what == "" {
		h.incompleteSince = 0
	} else if h.incompleteSince == 0 {
		h.incompleteSince = s.Time
	}
	h.window = max(1, int(math.Round(float64(growAfter)/float64(max(s.Interval, time.Second)))))
	h.recent = append(h.recent, e)
	h.recent = slices.Delete(h.recent, 0, max(0, len(h.recent)-h.window))
	h.recordPeak(s.Time)
}

// recordPeak records the mean need of the recent samples that are complete, so that a single missed sample does not
// restart the cooldown.
func (h *History) recordPeak(now int64) {
	sum, complete := 0.0, 0.0
	for _, e := range h.recent {
		if !math.IsInf(e.high, 1) {
			sum, complete = sum+e.high, complete+1
		}
	}
	sustained := math.Inf(1)
	if complete > 0 {
		sustained = sum / complete
	}
	for len(h.peaks) > 0 && h.peaks[len(h.peaks)-1].need <= sustained {
		h.peaks = h.peaks[:len(h.peaks)-1]
	}
	h.peaks = append(h.peaks, peak{now, sustained})
	for len(h.peaks) > 1 && h.peaks[0].time <= now-int64(h.policy.Cooldown) {
		h.peaks = h.peaks[1:]
	}
}

// Scaled records that the group's count was changed as decided.
func (h *History) Scaled(count int) {
	h.count = count
	h.recent = nil // they describe the previous count
}

// Wanted returns the count that the load calls for, which is at least 1, and the measurement that determines it. It
// returns the current count while the need is within the tolerance or has not lasted long enough.
func (h *History) Wanted() (count int, reason string) {
	if len(h.recent) < max(1, h.window) {
		return h.count, ""
	}
	sorted := slices.SortedFunc(slices.Values(h.recent), func(a, b estimate) int { return cmp.Compare(a.low, b.low) })
	lowest, median := sorted[0], sorted[len(sorted)/2]
	if lowest.low > growAbove*float64(h.count) {
		// The lowest sample may cover the start of the rise, and the median may be a burst.
		return roundUp((lowest.low + median.low) / 2), median.reason
	}
	latest := h.recent[len(h.recent)-1]
	if max(h.peaks[0].need, latest.high) >= shrinkBelow*float64(h.count) {
		return h.count, ""
	}
	// The oldest peaks may average over a drop of the load. Skipping them shrinks in one step instead of several.
	skipUntil := h.last.Time - int64(h.policy.Cooldown-min(growAfter, h.policy.Cooldown/2))
	i := slices.IndexFunc(h.peaks, func(p peak) bool { return p.time >= skipUntil })
	return roundUp(max(h.peaks[i].need, latest.high)), latest.reason
}

// roundUp converts a need to a count. It ignores the tiny excess that measuring causes.
func roundUp(need float64) int { return int(max(1, min(math.MaxInt32, math.Ceil(need-0.02)))) }
