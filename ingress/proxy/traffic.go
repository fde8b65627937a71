package proxy

import (
	"math"
	"sync/atomic"
	"time"
)

// The latency histogram of Traffic has trafficBucketsPerDoubling buckets for each doubling from one millisecond, up to
// about 17 minutes. It is finer than that of Count, because a scaling policy may name any latency.
const (
	trafficBucketsPerDoubling = 4
	trafficBuckets            = 20*trafficBucketsPerDoubling + 1
)

// Traffic counts the requests that the proxy has forwarded to a service, or tried to, for the autoscaler. It excludes
// the requests that a middleware has answered.
type Traffic struct {
	Namespace string
	Service   string
	Arrived   uint64
	Responded uint64 // requests for which an allocation has started a response
	Open      int64  // requests in progress now, including streams and WebSockets
	// Latency is the histogram of the time until a response started or the request failed. It omits empty buckets.
	Latency map[int]uint64 `json:",omitempty"`
	Waited  time.Duration  // the sum of those times

	Streams     uint64 `json:",omitempty"` // TCP connections and UDP sessions
	OpenStreams int64  `json:",omitempty"`
}

// Slower estimates how many requests took longer than d.
func (t *Traffic) Slower(d time.Duration) float64 {
	position, slower := bucketPosition(d), 0.0
	for bucket, n := range t.Latency {
		slower += float64(n) * min(1, max(0, float64(bucket)-position)) // a bucket ends at its index
	}
	return slower
}

// bucketPosition returns where a latency falls on the scale of the histogram's indexes.
func bucketPosition(d time.Duration) float64 {
	return trafficBucketsPerDoubling * math.Log2(max(1, float64(d)/float64(time.Millisecond)))
}

// trafficCounters holds the counters behind a Traffic.
type trafficCounters struct {
	arrived, responded atomic.Uint64
	open, waited       atomic.Int64
	streams            atomic.Uint64
	openStreams        atomic.Int64
	latency            [trafficBuckets]atomic.Uint64
}

func (c *trafficCounters) observe(latency time.Duration) {
	c.latency[min(trafficBuckets-1, int(math.Ceil(bucketPosition(latency))))].Add(1)
	c.waited.Add(int64(latency))
}

// tracking is the state of a request that counts as open.
type tracking struct {
	traffic   *trafficCounters
	backend   *backend // the backend at which the request counts as open
	responded bool
}

// track counts the request as arrived, and as open until untrack is called.
func (r *request) track() {
	r.tracking.traffic = &r.route.counters.traffic
	r.tracking.traffic.arrived.Add(1)
	r.tracking.traffic.open.Add(1)
}

// trackAt moves the request to the open requests of a backend, which may be nil, and returns the backend.
func (r *request) trackAt(b *backend) *backend {
	if previous := r.tracking.backend; previous != nil {
		previous.open.Add(-1)
	}
	r.tracking.backend = b
	if b != nil {
		b.open.Add(1)
	}
	return b
}

// trackResponse records that a backend has started its response.
func (r *request) trackResponse() {
	r.tracking.responded = true
	r.tracking.traffic.responded.Add(1)
	r.tracking.traffic.observe(time.Since(r.start))
}

func (r *request) untrack() {
	if !r.tracking.responded {
		r.tracking.traffic.observe(time.Since(r.start))
	}
	r.trackAt(nil)
	r.tracking.traffic.open.Add(-1)
	r.tracking = tracking{}
}

// Traffic returns the traffic of each service that has routes, since it got them or the proxy started.
func (p *Proxy) Traffic() []Traffic {
	p.metrics.mu.Lock()
	defer p.metrics.mu.Unlock()
	out := make([]Traffic, 0, len(p.metrics.byService))
	for k, counters := range p.metrics.byService {
		c := &counters.traffic
		t := Traffic{
			Namespace: k.Namespace, Service: k.Name, Arrived: c.arrived.Load(), Responded: c.responded.Load(),
			Open: c.open.Load(), Waited: time.Duration(c.waited.Load()), Latency: map[int]uint64{},
			Streams: c.streams.Load(), OpenStreams: c.openStreams.Load(),
		}
		for bucket := range c.latency {
			if n := c.latency[bucket].Load(); n > 0 {
				t.Latency[bucket] = n
			}
		}
		out = append(out, t)
	}
	return out
}
