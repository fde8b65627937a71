package apiserver

import (
	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
)

func capacityHandlers() handlers {
	return handlers{
		"room":      withBody(queryCapacity),
		"rebalance": respond(planRebalance),
	}
}

func queryCapacity(c *call, query *state.RoomAsk) (*state.Room, error) {
	if err := validateCapacityQuery(query); err != nil {
		return nil, err
	}
	snap, err := c.snapshot(nil)
	if err != nil {
		return nil, err
	}
	c.index = snap.Index()
	return c.s.b.Decider.Room(snap, query, c.clusterNow(snap)), nil
}

func planRebalance(c *call) (*state.RebalancePlan, error) {
	snap, err := c.snapshot(nil)
	if err != nil {
		return nil, err
	}
	return c.planRebalance(snap, c.query.Get("job"))
}

// planRebalance plans for the job with an ID, or for all jobs, where the caller has the route's capability.
func (c *call) planRebalance(snap *state.Snapshot, id string) (*state.RebalancePlan, error) {
	if c.s.b.Decider.PlanRebalance == nil {
		return nil, api.NewError(api.CodeNotFound, "", "this server does not rebalance allocations")
	}
	c.index = snap.Index()
	selected := func(j *state.Job) bool {
		inNamespace := c.opts.namespace == api.AllNamespaces || c.opts.namespace == j.Namespace
		return inNamespace && c.canSee(j.Namespace) && (id == "" || id == j.ID)
	}
	return c.s.b.Decider.PlanRebalance(snap, selected, c.clusterNow(snap)), nil
}

// maxCapacityCount limits the allocations in a capacity query, which are placed one by one to find what is missing.
const maxCapacityCount = 10_000

// validateCapacityQuery rejects resources that no allocation could request.
func validateCapacityQuery(r *state.RoomAsk) error {
	if r.Count < 0 || r.Count > maxCapacityCount {
		return api.NewError(api.CodeInvalid, "", "Count is %d, must be between 1 and %d", r.Count, maxCapacityCount)
	}
	for name, n := range map[string]int{"CPU": r.CPU, "Cores": r.Cores, "MemoryMB": r.MemoryMB, "DiskMB": r.DiskMB,
		"MaxNodes": r.MaxNodes} {
		if n < 0 {
			return api.NewError(api.CodeInvalid, "", "%s is %d, must not be negative", name, n)
		}
	}
	if r.CPU == 0 && r.Cores == 0 && r.MemoryMB == 0 && r.DiskMB == 0 && len(r.Devices) == 0 {
		return api.NewError(api.CodeInvalid, `send {"MemoryMB": 512}, for example`,
			"the request must set at least one of CPU, Cores, MemoryMB, DiskMB or Devices")
	}
	return nil
}
