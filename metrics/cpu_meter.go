package metrics

import (
	"sync"
)

// cpuTimes holds seconds of CPU time or, divided by the elapsed time, cores.
type cpuTimes struct{ total, user, system, idle float64 }

// cpuReading is the value of a subject's CPU counters.
type cpuReading struct {
	cpuTimes
	run     int64   // changes when the counters restart from zero
	elapsed float64 // seconds since they did
}

// minRateSeconds is the shortest time from which a rate is computed. Scrapes in between get the previous rate.
const minRateSeconds = 1

// cpuMeter converts CPU counters to rates since the previous scrape, because Nomad's metrics are percentages. The first
// rate of a subject covers the time since its counters started.
type cpuMeter[K comparable] struct {
	mu   sync.Mutex
	last map[K]meterState
}

type meterState struct {
	reading cpuReading
	rate    cpuTimes
}

// rates returns the cores that each subject has used, and forgets all other subjects.
func (m *cpuMeter[K]) rates(readings map[K]cpuReading) map[K]cpuTimes {
	m.mu.Lock()
	defer m.mu.Unlock()
	next, rates := make(map[K]meterState, len(readings)), make(map[K]cpuTimes, len(readings))
	for key, r := range readings {
		s, known := m.last[key]
		if s.reading.run != r.run {
			s, known = meterState{}, false
		}
		if passed := r.elapsed - s.reading.elapsed; !known || passed >= minRateSeconds {
			rate := func(from, to float64) float64 { return max(0, to-from) / max(passed, minRateSeconds) }
			old := s.reading
			s = meterState{r, cpuTimes{rate(old.total, r.total), rate(old.user, r.user), rate(old.system, r.system),
				rate(old.idle, r.idle)}}
		}
		next[key], rates[key] = s, s.rate
	}
	m.last = next
	return rates
}
