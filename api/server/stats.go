package server

import (
	"time"

	"github.com/drover-io/drover/api"
)

func statsHandlers() handlers {
	return handlers{
		"alloc.checks":             respond(allocChecks),
		"alloc.stats":              respond(allocStats),
		"client.allocations.stats": respond(machineStats),
		"client.stats":             respond(hostStats),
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

func signalAlloc(c *call, req *api.SignalRequest) (*api.WriteResponse, error) {
	if req.Signal == "" {
		return nil, api.NewError(api.CodeInvalid, "set Signal, for example SIGHUP", "Signal is required")
	}
	if err := c.s.b.Inside.Signal(c.ctx, c.id(), req.Task, req.Signal); err != nil {
		return nil, err
	}
	return &api.WriteResponse{RequestID: c.requestID}, nil
}
