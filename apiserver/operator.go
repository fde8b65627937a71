package apiserver

import (
	"cmp"
	"errors"
	"fmt"
	"strconv"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/state"
)

func operatorHandlers() handlers {
	return handlers{
		"operator.raft.configuration":       read(raftConfiguration, nil),
		"operator.raft.remove-peer":         respond(removePeer),
		"operator.raft.transfer-leadership": withBody(transferLeadership),
		"operator.evictions":                respond(readEvictions),
		"operator.evictions.allow":          respond(allowEvictions),
		"operator.scheduler.read":           read(readSchedulerConfig, watchSchedulerConfig),
		"operator.scheduler.set":            withBody(setSchedulerConfig),
		"system.gc":                         respond(collectGarbage),
		"operator.state":                    read(readState, watchState),
	}
}

// garbageRounds limits the rounds of one garbage collection. Each round removes up to 2,000 rows.
const garbageRounds = 500

// collectGarbage removes finished jobs, allocations and removed nodes regardless of their age.
func collectGarbage(c *call) (*api.GarbageView, error) {
	out := &api.GarbageView{}
	for range garbageRounds {
		removed, err := c.collectOnce(out)
		if errors.Is(err, state.ErrStaleTerm) && pause.For(c.ctx, retryPause) == nil {
			continue // a snapshot was restored, and the leader is restarting its term
		}
		if err != nil {
			return nil, err
		}
		if !removed {
			break
		}
	}
	out.Index = c.index
	return out, nil
}

// collectOnce removes up to 2,000 rows and reports whether there were any.
func (c *call) collectOnce(out *api.GarbageView) (removed bool, err error) {
	for _, cmd := range c.s.b.Decider.Garbage(c.s.b.State.Snapshot(), c.s.b.Now()) {
		r, err := propose[state.CollectGarbageResult](c, cmd)
		if err != nil {
			return false, err
		}
		out.Allocs += r.Allocs
		out.Jobs += r.Jobs
		out.Nodes += r.Nodes
		removed = removed || r.Allocs > 0 || r.Jobs > 0 || r.Nodes > 0
	}
	return removed, nil
}

// selectedPeer returns the ID of the server selected by ?id or ?address, or "" if neither is set.
func (c *call) selectedPeer() (string, error) {
	id, addr := c.query.Get("id"), c.query.Get("address")
	if id != "" && addr != "" {
		return "", api.NewError(api.CodeInvalid, "", "use id or address, not both")
	}
	if id == "" && addr == "" {
		return "", nil
	}
	for _, p := range c.s.b.Cluster.RaftPeers() {
		if id != "" && p.ID == id || addr != "" && p.Address == addr {
			return p.ID, nil
		}
	}
	return "", api.NewError(api.CodeNotFound, "list them with `drover operator raft list-peers`",
		"server %s is not in the Raft configuration", cmp.Or(id, addr))
}

// checkTransferTarget returns an error if leadership cannot be transferred to the server id, or to any server if id is
// "".
func (c *call) checkTransferTarget(id string) error {
	voters, found := 0, false
	for _, p := range c.s.b.Cluster.RaftPeers() {
		if p.Voter {
			voters++
		}
		found = found || p.ID == id
	}
	switch {
	case id != "" && !found:
		return api.NewError(api.CodeNotFound, "list them with `drover operator raft list-peers`",
			"server %s is not in the Raft configuration", id)
	case voters < 2:
		return api.NewError(api.CodeConflict, "start another server first", "no other server is a voter")
	}
	return nil
}

func removePeer(c *call) (*api.WriteResponse, error) {
	id, err := c.selectedPeer()
	if err != nil {
		return nil, err
	}
	if id == "" {
		return nil, api.NewError(api.CodeInvalid, "add ?id=ID or ?address=HOST:PORT",
			"the id or address parameter is required")
	}
	if err := c.s.b.Operator.RemovePeer(c.ctx, id); err != nil {
		return nil, err
	}
	return &api.WriteResponse{Index: c.s.b.State.Snapshot().Index(), RequestID: c.requestID}, nil
}

// hasTransferTarget reports whether a leadership transfer specifies the new leader, which makes it safe to repeat.
func hasTransferTarget(c *call) bool {
	var req api.TransferRequest
	return c.query.Get("id") != "" || c.query.Get("address") != "" || decodeStrict(c.body, &req) == nil && req.ID != ""
}

func transferLeadership(c *call, req *api.TransferRequest) (*api.WriteResponse, error) {
	id, err := c.selectedPeer()
	if err != nil {
		return nil, err
	}
	if id != "" && req.ID != "" && id != req.ID {
		return nil, api.NewError(api.CodeInvalid, "", "server %s in the query does not match %s in the request body",
			id, req.ID)
	}
	successor := cmp.Or(id, req.ID)
	if err := c.checkTransferTarget(successor); err != nil {
		return nil, err
	}
	if successor != c.s.self().NodeID { // otherwise it is already the leader, possibly from an earlier attempt
		if err := c.s.b.Operator.TransferLeadership(c.ctx, successor); err != nil {
			return nil, err
		}
	}
	return &api.WriteResponse{Index: c.s.b.State.Snapshot().Index(), RequestID: c.requestID}, nil
}

func readEvictions(c *call) (*api.EvictionsView, error) {
	v := c.s.b.Decider.Guard()
	return &v, nil
}

func allowEvictions(c *call) (*api.WriteResponse, error) {
	return c.commit(state.AllowEvictions{RequestID: c.requestID, Time: c.s.b.Now()})
}

// readSchedulerConfig returns the scheduler configuration, with defaults for settings that are not stored.
func readSchedulerConfig(_ *call, snap *state.Snapshot) (*api.SchedulerConfigResponse, error) {
	cfg := state.SchedulerConfig{SchedulerAlgorithm: state.AlgorithmBinPack}
	if stored := snap.SchedulerConfig(); stored != nil {
		cfg = *stored
	}
	preemption := snap.Preemption()
	cfg.PreemptionConfig = &preemption
	return &api.SchedulerConfigResponse{SchedulerConfig: &cfg, Index: snap.Index()}, nil
}

func setSchedulerConfig(c *call, req *api.SchedulerConfigRequest) (*api.SchedulerConfigWritten, error) {
	cmd := state.SetSchedulerConfig{
		RequestID: c.requestID, Time: c.s.b.Now(),
		Config: state.SchedulerConfig{
			SchedulerAlgorithm:            req.SchedulerAlgorithm,
			MemoryOversubscriptionEnabled: req.MemoryOversubscriptionEnabled,
			RejectJobRegistration:         req.RejectJobRegistration,
			PreemptionConfig:              req.PreemptionConfig,
			ImageChecks:                   req.ImageChecks,
		},
	}
	if p := req.PreemptionConfig; p != nil && *p == c.s.b.State.Snapshot().Preemption() {
		// An unchanged default is not stored as a choice.
		cmd.Config.PreemptionConfig = nil
	}
	if c.query.Has("cas") {
		index, err := strconv.ParseUint(c.query.Get("cas"), 10, 64)
		if err != nil {
			return nil, api.NewError(api.CodeInvalid, "use the ModifyIndex that was read",
				"invalid parameter cas=%q: expected an index", c.query.Get("cas"))
		}
		cmd.EnforceIndex, cmd.ModifyIndex = true, index
	}
	done, err := c.commit(cmd)
	if err != nil {
		return nil, err
	}
	return &api.SchedulerConfigWritten{Updated: true, Index: done.Index, RequestID: done.RequestID}, nil
}

func watchSchedulerConfig(*call) watchFor {
	return watchFor{
		keys: []state.Key{state.KeyMeta()},
		changed: func(snap *state.Snapshot, since uint64) bool {
			cfg := snap.SchedulerConfig()
			return cfg != nil && cfg.ModifyIndex > since
		},
	}
}

func readState(c *call, snap *state.Snapshot) (*api.StateView, error) {
	v := &api.StateView{NodeID: c.s.self().NodeID, Index: snap.Index()}
	for _, t := range snap.Tables() {
		v.Tables = append(v.Tables, api.TableView{Name: t.Table.String(), Rows: t.Rows,
			Hash: fmt.Sprintf("%016x", t.Hash)})
	}
	return v, nil
}

func watchState(*call) watchFor {
	return watchFor{keys: []state.Key{state.KeyIndex()}, changed: func(*state.Snapshot, uint64) bool { return true }}
}
