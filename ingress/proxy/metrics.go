package proxy

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/drover-io/drover/state"
)

// maxCounted limits the number of services that have their own metrics. The others share one set.
const maxCounted = 1000

// latencyBuckets are the upper bounds of the latency histogram.
var latencyBuckets = [...]time.Duration{5 * time.Millisecond, 25 * time.Millisecond, 100 * time.Millisecond,
	250 * time.Millisecond, time.Second, 5 * time.Second}

// Buckets returns the upper bounds of the latency histogram in Count, in seconds.
func Buckets() (seconds []float64) {
	for _, b := range latencyBuckets {
		seconds = append(seconds, b.Seconds())
	}
	return seconds
}

// Count holds the request metrics of a service since the proxy started.
type Count struct {
	Namespace string
	Service   string    // "" for the services beyond the limit, which are counted together
	Codes     [5]uint64 // responses by status class, 1xx to 5xx; a client that disconnects counts as 4xx
	// Within is the non-cumulative histogram of the time until the response started. It has one element for each of
	// Buckets, and one for slower responses.
	Within  [len(latencyBuckets) + 1]uint64
	Seconds float64 // the sum of those times
}

// metrics holds the counters of all services.
type metrics struct {
	mu        sync.Mutex
	byService map[state.ServiceKey]*counters
	own       int // the number of services in byService that do not share others
	others    responseCounters
}

// counters holds the counters of one service.
type counters struct {
	*responseCounters
	traffic trafficCounters
	pause   atomic.Pointer[servicePause] // the last one, which may be over
}

type responseCounters struct {
	codes   [5]atomic.Uint64
	buckets [len(latencyBuckets) + 1]atomic.Uint64
	nanos   atomic.Int64
}

// forService returns the counters of a service.
func (m *metrics) forService(k state.ServiceKey) *counters {
	m.mu.Lock()
	defer m.mu.Unlock()
	if existing := m.byService[k]; existing != nil {
		return existing
	}
	c := &counters{responseCounters: &m.others}
	if m.own < maxCounted {
		c.responseCounters = new(responseCounters)
		m.own++
	}
	if m.byService == nil {
		m.byService = map[state.ServiceKey]*counters{}
	}
	m.byService[k] = c
	return c
}

// retain drops the counters of services that no longer have a route.
func (m *metrics) retain(services map[state.ServiceKey]*service) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for k, c := range m.byService {
		if services[k] != nil {
			continue
		}
		delete(m.byService, k)
		if c.responseCounters != &m.others {
			m.own--
		}
	}
}

// add counts a request with its status and the time until its response started.
func (c *responseCounters) add(status int, latency time.Duration) {
	c.codes[min(max(status/100, 1), 5)-1].Add(1)
	bucket, _ := slices.BinarySearch(latencyBuckets[:], latency)
	c.buckets[bucket].Add(1)
	c.nanos.Add(int64(latency))
}

// Counts returns the request metrics of each service.
func (p *Proxy) Counts() []Count {
	p.metrics.mu.Lock()
	defer p.metrics.mu.Unlock()
	var out []Count
	for k, c := range p.metrics.byService {
		if c.responseCounters != &p.metrics.others {
			out = append(out, c.snapshot(k))
		}
	}
	if o := p.metrics.others.snapshot(state.ServiceKey{}); o.Codes != [5]uint64{} {
		out = append(out, o)
	}
	return out
}

func (c *responseCounters) snapshot(k state.ServiceKey) Count {
	out := Count{Namespace: k.Namespace, Service: k.Name, Seconds: time.Duration(c.nanos.Load()).Seconds()}
	for i := range out.Codes {
		out.Codes[i] = c.codes[i].Load()
	}
	for i := range out.Within {
		out.Within[i] = c.buckets[i].Load()
	}
	return out
}
