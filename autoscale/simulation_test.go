package autoscale

import (
	"math"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/drover-io/drover/state"
)

// perAlloc is the number of requests per second that an allocation serves with all of its CPU.
const perAlloc = 20.0

// simulation is a queueing model of a service, in steps of a second. Clients give up after 10 seconds.
type simulation struct {
	policy    state.ScalingPolicy
	seconds   int
	load      func(second int, r *rand.Rand) float64 // requests per second
	count     int                                    // at the start
	startup   int                                    // seconds until a new allocation is ready
	noIngress bool
	distort   func(second int, s *Sample) // optional
}

// change is a change of the count in a simulation.
type change struct{ second, count int }

type outcome struct {
	changes    []change
	overloaded int // seconds with a latency above 500 ms
	recovered  int // the last of them
}

// countAt returns the count at a second, or 0 if it had not changed by then.
func (o outcome) countAt(second int) (count int) {
	for _, c := range o.changes {
		if c.second <= second {
			count = c.count
		}
	}
	return count
}

func (sim simulation) run(seed uint64) (o outcome) {
	r := rand.New(rand.NewPCG(seed, 0))
	if sim.policy.Cooldown == 0 {
		sim.policy.Cooldown = state.DefaultScalingCooldown
	}
	readyAt := make([]int, sim.count)
	var h History
	var s Sample
	queue := 0.0
	for second := 1; second <= sim.seconds; second++ {
		s.Measured = 0
		for _, at := range readyAt {
			if at < second {
				s.Measured++
			}
		}
		arrived, capacity := sim.load(second, r), perAlloc*float64(s.Measured)
		served := min(arrived+queue, capacity)
		queue = min(queue+arrived-served, 10*capacity)
		latency := 0.05/(1-min(served/capacity, 0.98)) + queue/capacity
		if latency > 0.5 {
			o.overloaded, o.recovered = o.overloaded+1, second
		}
		s.CPU += served / perAlloc / 2
		if !sim.noIngress {
			sim.addTraffic(&s.Traffic, arrived, served, latency)
		}
		if second%2 == 1 {
			continue
		}
		s.Time, s.Interval = int64(second)*int64(time.Second), 2*time.Second
		if sim.distort != nil {
			sim.distort(second, &s)
		}
		h.Observe(&sim.policy, len(readyAt), s)
		s = Sample{}
		if wanted, _ := h.Wanted(); min(wanted, 50) != len(readyAt) {
			wanted = min(wanted, 50)
			for len(readyAt) < wanted {
				readyAt = append(readyAt, second+max(2, sim.startup))
			}
			readyAt = readyAt[:wanted]
			h.Scaled(wanted)
			o.changes = append(o.changes, change{second, wanted})
		}
	}
	return o
}

// addTraffic adds one of the two seconds of a sample. Latencies are distributed exponentially.
func (sim simulation) addTraffic(t *Traffic, arrived, served, latency float64) {
	t.Arrived += arrived / 2
	t.Responded += served / 2
	t.Finished += served / 2
	t.Slow += served / 2 * math.Exp(-sim.policy.Latency.Seconds()/latency)
	t.Busy += served / 2 * latency
	t.Open = served * latency
}

// eachSeed runs a simulation with several seeds.
func eachSeed(t *testing.T, sim simulation, ok func(outcome) bool) {
	t.Helper()
	for seed := range uint64(5) {
		if o := sim.run(seed); !ok(o) {
			t.Errorf("seed %d: %+v", seed, o)
		}
	}
}

// step is 20 requests per second, and 200 from second 600 to 3000.
func step(second int, r *rand.Rand) float64 {
	rate := 20.0
	if second > 600 && second <= 3000 {
		rate = 200
	}
	return rate * (1 + 0.05*r.NormFloat64())
}

func day(second int, r *rand.Rand) float64 {
	return (110 - 90*math.Cos(2*math.Pi*float64(second)/86400)) * (1 + 0.08*r.NormFloat64())
}

func cpuPolicy() state.ScalingPolicy { return state.ScalingPolicy{CPU: 60} }

func TestTenfoldLoad(t *testing.T) {
	for name, p := range map[string]state.ScalingPolicy{"cpu": cpuPolicy(), "requests": {MilliRequests: 12_000}} {
		t.Run(name, func(t *testing.T) {
			eachSeed(t, simulation{policy: p, seconds: 5400, load: step, count: 2}, func(o outcome) bool {
				return o.countAt(608) >= 15 && o.countAt(3000) >= 15 && o.countAt(3000) <= 20 && len(o.changes) <= 3 &&
					o.recovered <= 615 && o.countAt(3290) >= 15 && o.countAt(3320) == 2
			})
		})
	}
}

func TestTenfoldLoadWithoutIngress(t *testing.T) {
	sim := simulation{policy: cpuPolicy(), seconds: 5400, load: step, count: 2, noIngress: true}
	eachSeed(t, sim, func(o outcome) bool { return len(o.changes) <= 12 && o.recovered <= 645 && o.countAt(5400) == 2 })
}

func TestNoise(t *testing.T) {
	factor := 1.0
	noisy := func(second int, r *rand.Rand) float64 {
		if second%5 == 1 {
			factor = math.Exp(0.3*r.NormFloat64() - 0.045)
		}
		return 100 * factor
	}
	sim := simulation{policy: cpuPolicy(), seconds: 7200, load: noisy, count: 9}
	eachSeed(t, sim, func(o outcome) bool { return len(o.changes) <= 12 })
}

func TestDay(t *testing.T) {
	eachSeed(t, simulation{policy: cpuPolicy(), seconds: 86400, load: day, count: 2}, func(o outcome) bool {
		return o.overloaded == 0 && len(o.changes) <= 30 && o.countAt(86400) <= 3
	})
}

func TestSlowStart(t *testing.T) {
	sim := simulation{policy: cpuPolicy(), seconds: 5400, load: step, count: 2, startup: 60}
	eachSeed(t, sim, func(o outcome) bool {
		return len(o.changes) <= 2 && o.countAt(3000) <= 20 && o.countAt(5400) == 2
	})
}

func TestLatencyTarget(t *testing.T) {
	p := state.ScalingPolicy{Latency: 500 * time.Millisecond}
	eachSeed(t, simulation{policy: p, seconds: 5400, load: step, count: 2}, func(o outcome) bool {
		return o.changes[0].second > 600 && o.recovered <= 640 && len(o.changes) <= 8 && o.countAt(3000) <= 24 &&
			o.countAt(5400) <= 3
	})
	eachSeed(t, simulation{policy: p, seconds: 86400, load: day, count: 2}, func(o outcome) bool {
		return len(o.changes) <= 40 && o.countAt(43200) <= 24 && o.countAt(86400) <= 4
	})
}

// TestSlowDependency checks that a latency that more allocations cannot lower does not drive the count to its maximum.
func TestSlowDependency(t *testing.T) {
	sim := simulation{policy: state.ScalingPolicy{Latency: time.Second}, seconds: 600, count: 2,
		load:    func(int, *rand.Rand) float64 { return 1 },
		distort: func(_ int, s *Sample) { s.Traffic.Slow, s.Traffic.Busy, s.Traffic.Open = 1, 2, 2 }}
	eachSeed(t, sim, func(o outcome) bool { return o.countAt(600) <= 4 })
}

func TestMissingMeasurementsNeverShrink(t *testing.T) {
	idle := func(int, *rand.Rand) float64 { return 1 }
	for name, c := range map[string]struct {
		policy  state.ScalingPolicy
		distort func(int, *Sample)
	}{
		"half of the nodes": {cpuPolicy(), func(_ int, s *Sample) { s.Measured, s.Missing = 5, 5 }},
		"all nodes": {cpuPolicy(), func(_ int, s *Sample) {
			*s = Sample{Time: s.Time, Interval: s.Interval, Missing: 10}
		}},
		"nothing runs": {cpuPolicy(), func(_ int, s *Sample) { *s = Sample{Time: s.Time, Interval: s.Interval} }},
		"one ingress": {state.ScalingPolicy{MilliRequests: 12_000}, func(_ int, s *Sample) {
			s.Traffic.Missing = 1
		}},
		"one metric": {state.ScalingPolicy{CPU: 60, Metrics: []state.ScalingMetric{{Name: "m", MilliTarget: 1000}}},
			func(_ int, s *Sample) { s.Metrics = []MetricSample{{Missing: 1}} }},
	} {
		if o := (simulation{policy: c.policy, seconds: 3600, load: idle, count: 10,
			distort: c.distort}).run(1); o.changes != nil {
			t.Errorf("%s: %+v", name, o)
		}
	}
	occasional := func(second int, s *Sample) {
		if second%60 == 0 {
			s.Measured, s.Missing = s.Measured-1, 1
		}
	}
	o := simulation{policy: cpuPolicy(), seconds: 400, load: idle, count: 10, distort: occasional}.run(1)
	if o.countAt(298) != 0 || o.countAt(310) != 1 {
		t.Errorf("with single missed samples: %+v, want 1 after one cooldown", o)
	}
}

func TestCanariesAddNoNeedForMemory(t *testing.T) {
	var h History
	p := &state.ScalingPolicy{Memory: 80, Cooldown: time.Minute}
	for i := range 3 {
		h.Observe(p, 2, Sample{Time: int64(i + 1), Interval: 2 * time.Second, Measured: 4, Memory: 4 * 0.7})
	}
	if count, reason := h.Wanted(); count != 2 {
		t.Errorf("got %d because of %q, want 2", count, reason)
	}
}

func TestMemoryTarget(t *testing.T) {
	var h History
	p := &state.ScalingPolicy{CPU: 60, Memory: 50, Cooldown: time.Minute}
	for i := range 3 {
		h.Observe(p, 2, Sample{Time: int64(i + 1), Interval: 2 * time.Second, Measured: 2, CPU: 0.2, Memory: 1.8})
	}
	if count, reason := h.Wanted(); count != 4 || reason != "memory 90%, target 50%" {
		t.Errorf("got %d because of %q", count, reason)
	}
}
