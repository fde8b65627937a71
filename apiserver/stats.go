package apiserver

import (
	"context"
	"errors"
	"strings"
	"sync"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/internal/panics"
	"github.com/drover-io/drover/state"
)

func statsHandlers() handlers {
	return handlers{
		"alloc.checks":             respond(allocChecks),
		"alloc.stats":              respond(allocStats),
		"client.allocations.stats": respond(machineStats),
		"client.stats":             respond(hostStats),
		"node-protocol.stats":      respond(hostStats),
		"job.usage":                read(readJobUsage, nil),
		"node-protocol.usage":      withPeerBody(protoUsage),
		"nodes.stats":              read(nodesStats, nil),
	}
}

func allocStats(c *call) (*api.AllocStats, error) {
	since, err := c.since()
	if err != nil {
		return nil, err
	}
	stats, err := c.s.b.Inside.Stats(c.ctx, c.id())
	if err == nil && !since.IsZero() {
		stats.History, err = c.s.b.Inside.History(c.id(), since)
	}
	return stats, err
}

// since returns the start of the requested usage history, or the zero time if none is requested.
func (c *call) since() (time.Time, error) {
	p, req := parser{values: c.query}, api.LogsRequest{}
	p.since(&req)
	if req.Ago > 0 {
		req.Since = time.Now().Add(-req.Ago)
	}
	return req.Since, p.err
}

func allocChecks(c *call) (api.AllocChecks, error) { return c.s.b.Inside.Checks(c.id()) }

func machineStats(c *call) (*api.MachineStats, error) {
	if c.s.b.Inside == nil {
		return nil, api.NewError(api.CodeUnavailable, "select a node with node_id=",
			"this agent does not run allocations")
	}
	stats, err := c.s.b.Inside.MachineStats(c.ctx)
	if err == nil && c.filtersStats() {
		c.redactStats(stats)
	}
	return stats, err
}

// nodeStatsTimeout is how long a node has to report its usage.
const nodeStatsTimeout = 3 * time.Second

// nodesStats reads the usage of the requested nodes concurrently.
func nodesStats(c *call, snap *state.Snapshot) ([]api.NodeStats, error) {
	ids := strings.FieldsFunc(c.query.Get("nodes"), func(r rune) bool { return r == ',' })
	if len(ids) > api.MaxStatsNodes {
		return nil, api.NewError(api.CodeInvalid, "send several requests", "the request has %d nodes, the limit is %d",
			len(ids), api.MaxStatsNodes)
	}
	ctx, cancel := context.WithTimeout(c.ctx, nodeStatsTimeout)
	defer cancel()
	out := make([]api.NodeStats, len(ids))
	var wg sync.WaitGroup
	for i, id := range ids {
		out[i].NodeID = id
		wg.Go(func() {
			err := panics.FromContext(ctx).Do(panics.API, func() (err error) {
				out[i].Stats, err = c.s.nodeStats(ctx, snap.Node(id))
				return err
			})
			if err != nil {
				out[i].Error = err.Error()
			}
		})
	}
	wg.Wait()
	return out, nil
}

func (s *Server) nodeStats(ctx context.Context, n *state.Node) (*api.HostStats, error) {
	if n == nil {
		return nil, errors.New("the node does not exist")
	}
	if n.Status == state.NodeStatusDown {
		return nil, errors.New("the node is down")
	}
	client, err := s.nodes.At("http://" + n.PeerAddr)
	if err != nil {
		return nil, err
	}
	return client.PeerStats(ctx)
}

func signalAlloc(c *call, req *api.SignalRequest) (*api.WriteResponse, error) {
	if req.Signal == "" {
		return nil, api.NewError(api.CodeInvalid, "set Signal, for example SIGHUP", "Signal is required")
	}
	if err := c.s.b.Inside.Signal(c.ctx, c.id(), req.Task, req.Signal); err != nil {
		return nil, err
	}
	return &api.WriteResponse{RequestID: c.requestID}, nil
}
