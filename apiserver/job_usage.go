package apiserver

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/internal/panics"
	"github.com/drover-io/drover/state"
)

// readJobUsage adds up the history that the nodes have of a job.
func readJobUsage(c *call, snap *state.Snapshot) (*api.JobUsage, error) {
	job, err := c.job(snap)
	if err != nil {
		return nil, err
	}
	req := api.UsageRequest{Now: time.Now(), Namespace: job.Namespace, Services: c.httpServices(snap, job)}
	if req.Since, err = c.since(); err != nil {
		return nil, err
	}
	if req.Since.IsZero() {
		req.Since = req.Now.Add(-time.Hour)
	}

	allocs := reservationsByNode(snap, job)
	var hosts, others []*state.Node
	for n := range snap.Nodes() {
		if allocs[n.ID] != nil {
			hosts = append(hosts, n)
		} else if len(req.Services) > 0 { // the ingress of any node may receive the requests
			others = append(others, n)
		}
	}
	nodes := slices.Concat(hosts, others)
	skipped := max(0, len(nodes)-api.MaxStatsNodes)
	nodes = nodes[:len(nodes)-skipped]

	ctx, cancel := context.WithTimeout(c.ctx, nodeStatsTimeout)
	defer cancel()
	parts, failures := make([]*api.JobUsage, len(nodes)), make([]error, len(nodes))
	var wg sync.WaitGroup
	for i, n := range nodes {
		own := req
		own.Allocs = allocs[n.ID]
		wg.Go(func() {
			failures[i] = panics.FromContext(ctx).Do(panics.API, func() (err error) {
				parts[i], err = c.s.nodeUsage(ctx, n, &own)
				return err
			})
		})
	}
	wg.Wait()

	out := &api.JobUsage{Services: req.Services, Skipped: skipped, Missing: map[string]string{}}
	for i, n := range nodes {
		if failures[i] != nil {
			out.Missing[n.Name] = failures[i].Error()
		} else {
			out.Add(parts[i])
		}
	}
	return out, nil
}

// httpServices returns the names of a job's services that have an HTTP route.
func (c *call) httpServices(snap *state.Snapshot, job *state.Job) (names []string) {
	routing := snap.Routing(snap.Lent(), c.canSee)
	isHTTP := func(r state.IngressRoute) bool { return r.TCP == 0 && r.Route.Rule != "" && r.Route.IsHTTP() }
	for s := range snap.ServiceNames(job.Namespace, "") {
		if slices.Contains(s.Jobs, job.ID) &&
			slices.ContainsFunc(routing.ServiceRoutes(s, snap.Offers(s.Namespace, s.Name)), isHTTP) {
			names = append(names, s.Name)
		}
	}
	return names
}

func reservationsByNode(snap *state.Snapshot, job *state.Job) map[string]map[string]api.Reservation {
	byNode := map[string]map[string]api.Reservation{}
	for a := range snap.AllocsByJob(job.Namespace, job.ID) {
		if byNode[a.NodeID] == nil {
			byNode[a.NodeID] = map[string]api.Reservation{}
		}
		byNode[a.NodeID][a.ID] = api.Reservation{CPU: a.Resources.CPU, MemoryMB: a.Resources.MemoryMB}
	}
	return byNode
}

func (s *Server) nodeUsage(ctx context.Context, n *state.Node, req *api.UsageRequest) (*api.JobUsage, error) {
	if n.Status == state.NodeStatusDown {
		return nil, errors.New("the node is down")
	}
	client, err := s.nodes.At("http://" + n.PeerAddr)
	if err != nil {
		return nil, err
	}

	part, err := client.PeerUsage(ctx, req)
	switch {
	case errors.Is(err, api.ErrNotFound): // the agent does not have the route
		return nil, errors.New("the node needs an upgrade")
	case errors.Is(err, api.ErrUnreachable), err != nil && ctx.Err() != nil:
		return nil, errors.New("the node does not respond")
	}
	return part, err
}

func protoUsage(c *call, req *api.UsageRequest) (*api.JobUsage, error) {
	if c.s.b.Usage == nil {
		return nil, api.NewError(api.CodeUnavailable, "", "this agent does not run allocations")
	}
	return c.s.b.Usage(req)
}
