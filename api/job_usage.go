package api

import (
	"context"
	"net/url"
	"time"
)

// JobUsage is the history of a job's resource usage and ingress requests, added up over the nodes. Its points are
// sorted by time, and omit the steps for which no node has a sample.
type JobUsage struct {
	Step      int64           // seconds, as in UsageHistory
	Resources []ResourcePoint `json:",omitempty"` // of the allocations that have not been garbage collected
	Requests  []RequestPoint  `json:",omitempty"` // to Services
	Services  []string        `json:",omitempty"` // the job's services that have HTTP routes

	Missing map[string]string `json:",omitempty"` // why the sums lack a node, by node name
	Skipped int               `json:",omitempty"` // number of nodes that were not read, because of MaxStatsNodes
}

// ResourcePoint is what the allocations that were running at one time used and reserved.
type ResourcePoint struct {
	Time           int64  // seconds since the Unix epoch
	CPU            uint64 // MHz
	Memory         uint64 // KiB
	ReservedCPU    uint64 // MHz
	ReservedMemory uint64 // KiB
}

// RequestPoint holds the rates of HTTP requests at one time.
type RequestPoint struct {
	Time   int64   // seconds since the Unix epoch
	Rate   float64 // responses per second
	Errors float64 // responses with status 5xx per second
	Waited float64 // seconds of waiting for responses, per second; divide by Rate for the mean latency
}

// UsageRequest selects a node's part of a JobUsage.
type UsageRequest struct {
	Since, Now time.Time              // on the server's clock
	Allocs     map[string]Reservation // by allocation ID
	Namespace  string
	Services   []string
}

// Reservation is what an allocation reserves.
type Reservation struct {
	CPU      int // MHz
	MemoryMB int
}

// JobUsage reads the history of a job's resource usage and requests for the given period.
func (c *Client) JobUsage(ctx context.Context, id string, ago time.Duration, q QueryOptions) (*JobUsage, error) {
	out, _, err := readInto[*JobUsage](ctx, c, "job.usage", id, q, url.Values{"since": {ago.String()}})
	return out, err
}

// PeerUsage reads the agent's own part of a JobUsage. Only servers may call it.
func (c *Client) PeerUsage(ctx context.Context, req *UsageRequest) (*JobUsage, error) {
	return callInto[JobUsage](ctx, c, apiCall{route: "node-protocol.usage", body: req})
}

// Add adds the points of part to those of u that have the same time.
func (u *JobUsage) Add(part *JobUsage) {
	u.Step = max(u.Step, part.Step)
	u.Resources = addPoints(u.Resources, part.Resources)
	u.Requests = addPoints(u.Requests, part.Requests)
}

type point[P any] interface {
	at() int64
	plus(P) P
}

// addPoints merges two sorted series.
func addPoints[P point[P]](a, b []P) (sum []P) {
	for len(a) > 0 && len(b) > 0 {
		switch {
		case a[0].at() < b[0].at():
			sum, a = append(sum, a[0]), a[1:]
		case a[0].at() > b[0].at():
			sum, b = append(sum, b[0]), b[1:]
		default:
			sum = append(sum, a[0].plus(b[0]))
			a, b = a[1:], b[1:]
		}
	}
	return append(append(sum, a...), b...)
}

func (p ResourcePoint) at() int64 { return p.Time }

func (p ResourcePoint) plus(q ResourcePoint) ResourcePoint {
	p.CPU += q.CPU
	p.Memory += q.Memory
	p.ReservedCPU += q.ReservedCPU
	p.ReservedMemory += q.ReservedMemory
	return p
}

func (p RequestPoint) at() int64 { return p.Time }

func (p RequestPoint) plus(q RequestPoint) RequestPoint {
	p.Rate += q.Rate
	p.Errors += q.Errors
	p.Waited += q.Waited
	return p
}
