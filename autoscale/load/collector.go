package load

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/autoscale"
	"github.com/drover-io/drover/state"
)

const (
	minInterval = 2 * time.Second
	// nodesPerInterval is the number of nodes that are queried in minInterval. Larger clusters are measured less often.
	nodesPerInterval = 500
	maxConcurrent    = 256
	// requestTimeout leaves a node time to report that a metric or its edge has timed out.
	requestTimeout = api.LoadTimeout + 700*time.Millisecond
)

// Interval returns the time between rounds in a cluster with the given number of nodes.
func Interval(nodes int) time.Duration {
	return minInterval * time.Duration(1+max(0, nodes-1)/nodesPerInterval)
}

// Collector holds the counters of the previous round. It must not be used concurrently.
type Collector struct {
	// Fetch sends a request to a node.
	Fetch func(ctx context.Context, n *state.Node, req *api.LoadRequest) (*api.LoadResponse, error)
	// Pause reports whether the nodes must pause a group's services before they read the counters. It may be nil.
	Pause func(autoscale.Key) bool

	timeout  time.Duration                // of a request; 0 means requestTimeout
	previous map[string]*api.LoadResponse // by node ID
	readyAt  map[string]int               // by allocation ID: its number of restarts when it was last seen ready
	known    map[autoscale.Key]bool       // the groups of the previous round
}

// report is the exchange with one node in a round.
type report struct {
	node              *state.Node
	request           api.LoadRequest
	current, previous *api.LoadResponse // previous may be nil, and current is nil if err is set
	err               error
}

// groupPlan is what a round measures for one group.
type groupPlan struct {
	autoscale.Group
	counted  []*state.Alloc
	services []serviceShare
}

// serviceShare is a service whose requests reach the group.
type serviceShare struct {
	key   string  // see api.ServiceQuery
	share float64 // of the service's allocations that belong to the group
}

// Collect measures the groups and returns their samples in the same order, without their Time.
func (c *Collector) Collect(ctx context.Context, snap *state.Snapshot, groups []autoscale.Group) []autoscale.Sample {
	r := round{snap: snap, reports: map[string]*report{}, readyAt: map[string]int{}, known: map[autoscale.Key]bool{}}
	var pause []state.ServiceKey
	plans := make([]groupPlan, len(groups))
	for i, g := range groups {
		plans[i] = groupPlan{Group: g, counted: r.planAllocs(c, g), services: r.planServices(g)}
		r.known[g.Key()] = true
		if c.Pause != nil && c.Pause(g.Key()) {
			for _, s := range g.AllServices() {
				pause = append(pause, state.ServiceKey{Namespace: g.Job.Namespace, Name: s.Name})
			}
		}
	}
	if len(r.services) > 0 {
		for n := range snap.Nodes() {
			if n.Status != state.NodeStatusDown {
				r.ingress = append(r.ingress, r.reportOf(n))
				r.reportOf(n).request.Services = r.services
				r.reportOf(n).request.Pause = pause
			}
		}
	}
	c.fetchAll(ctx, r.reports)
	c.readyAt, c.known = r.readyAt, r.known
	samples := make([]autoscale.Sample, len(groups))
	for i := range plans {
		samples[i] = r.sample(&plans[i])
	}
	return samples
}

// fetchAll completes the reports.
func (c *Collector) fetchAll(ctx context.Context, reports map[string]*report) {
	var g errgroup.Group
	g.SetLimit(maxConcurrent)
	for id, r := range reports {
		r.previous = c.previous[id]
		g.Go(func() error {
			r.current, r.err = c.fetch(ctx, r)
			return nil
		})
	}
	_ = g.Wait() // the errors are in the reports
	c.previous = map[string]*api.LoadResponse{}
	for id, r := range reports {
		c.previous[id] = r.current
		if r.err != nil {
			c.previous[id] = r.previous // the next difference then covers both intervals
		}
	}
}

func (c *Collector) fetch(ctx context.Context, r *report) (*api.LoadResponse, error) {
	if r.node.Status != state.NodeStatusReady {
		return nil, fmt.Errorf("node %s is unreachable", r.node.Name)
	}
	ctx, cancel := context.WithTimeout(ctx, cmp.Or(c.timeout, requestTimeout))
	defer cancel()
	resp, err := c.Fetch(ctx, r.node, &r.request)
	if err != nil {
		return nil, fmt.Errorf("node %s does not report its load: %.200s", r.node.Name, err.Error())
	}
	return resp, nil
}

// round holds the state of one call of Collect.
type round struct {
	snap     *state.Snapshot
	reports  map[string]*report // by node ID
	ingress  []*report          // the nodes that may receive requests
	services []api.ServiceQuery
	readyAt  map[string]int
	known    map[autoscale.Key]bool
}

func (r *round) reportOf(n *state.Node) *report {
	if r.reports[n.ID] == nil {
		r.reports[n.ID] = &report{node: n}
	}
	return r.reports[n.ID]
}

// planAllocs requests the counters of a group's running allocations, and returns those that count.
func (r *round) planAllocs(c *Collector, g autoscale.Group) (counted []*state.Alloc) {
	// A new leader has not seen which of the unhealthy allocations were ready before. After a successful deployment,
	// they are more likely overloaded than broken.
	rollout := g.Job.Rollout
	trustUnhealthy := !c.known[g.Key()] && (rollout == nil || rollout.Ended() && !rollout.Failed())
	byNode := map[*state.Node][]string{}
	for a := range r.snap.AllocsByJob(g.Job.Namespace, g.Job.ID) {
		n := r.snap.Node(a.NodeID)
		if a.TaskGroup != g.Name || a.ClientStatus != state.ClientRunning || !a.IsToRun() || n == nil {
			continue
		}
		byNode[n] = append(byNode[n], a.ID)
		restarts, wasReady := c.readyAt[a.ID]
		wasReady = wasReady && restarts == a.TaskStates.Restarts()
		wasReady = wasReady || a.Health == state.HealthHealthy
		if wasReady || r.snap.Ready(a) || trustUnhealthy && a.Health == state.HealthUnhealthy {
			r.readyAt[a.ID] = a.TaskStates.Restarts()
			counted = append(counted, a)
		}
	}
	for n, ids := range byNode {
		request := &r.reportOf(n).request
		request.Allocs = append(request.Allocs, api.AllocQuery{IDs: ids, Metrics: g.Scaling.Policy.Metrics})
	}
	return counted
}

// planServices requests the traffic of a group's services, if the group has a route.
func (r *round) planServices(g autoscale.Group) (shares []serviceShare) {
	if !g.HasHTTPRoute() {
		return nil
	}
	for _, s := range g.AllServices() {
		q := api.ServiceQuery{Namespace: g.Job.Namespace, Name: s.Name, Latency: g.Scaling.Policy.Latency}
		if slices.ContainsFunc(shares, func(s serviceShare) bool { return s.key == q.Key() }) {
			continue
		}
		own, all := 0, 0
		for _, o := range r.snap.Offers(q.Namespace, q.Name) {
			if o.Why != "" {
				continue
			}
			all++
			if o.JobID == g.Job.ID && o.TaskGroup == g.Name {
				own++
			}
		}
		share := 1.0 // without endpoints, any group of the service may be the one to serve the requests
		if all > 0 {
			share = float64(own) / float64(all)
		}
		shares = append(shares, serviceShare{q.Key(), share})
		r.services = append(r.services, q)
	}
	return shares
}
