package server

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
		"operator.raft.remove-peer":         answer(removePeer),
		"operator.raft.transfer-leadership": take(transferLeadership),
		"operator.evictions":                answer(readEvictions),
		"operator.evictions.allow":          answer(allowEvictions),
		"operator.scheduler.read":           read(readSchedulerConfig, watchSchedulerConfig),
		"operator.scheduler.set":            take(setSchedulerConfig),
		"system.gc":                         answer(collectGarbage),
		"operator.state":                    read(readState, watchState),
	}
}

// garbageRounds bounds one garbage collection: each round removes up to 2,000 rows.
const garbageRounds = 500

// collectGarbage removes finished jobs, allocations and dead nodes, however recent.
func collectGarbage(c *call) (*api.GarbageView, error) {
	out := &api.GarbageView{}
	for range garbageRounds {
		removed, err := c.collectOnce(out)
		if errors.Is(err, state.ErrStaleTerm) && pause.For(c.ctx, retryPause) == nil {
			continue // a snapshot was restored, and the leader starts its term again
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
		out.Allocs = out.Allocs + r.Allocs
		out.Jobs = out.Jobs + r.Jobs
		out.Nodes = out.Nodes + r.Nodes
		removed = removed || r.Allocs+r.Jobs+r.Nodes > 0
	}
	return removed, nil
}

// peerNamed is the server that ?id or ?address names; "" without either.
func (c *call) peerNamed() (string, error) {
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
		"there is no server %s in the Raft configuration", cmp.Or(id, addr))
}

// heirs says why leadership cannot be transferred to a server, or to any when id is "".
func (c *call) heirs(id string) error {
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
			"there is no server %s in the Raft configuration", id)
	case voters < 2:
		return api.NewError(api.CodeConflict, "start another server first", "no other server has a vote")
	}
	return nil
}

func removePeer(c *call) (*api.WriteResponse, error) {
	id, err := c.peerNamed()
	if err != nil {
		return nil, err
	}
	if id == "" {
		return nil, api.NewError(api.CodeInvalid, "add ?id=ID or ?address=HOST:PORT", "id or address is missing")
	}
	if err := c.s.b.Operator.RemovePeer(c.ctx, id); err != nil {
		return nil, err
	}
	return &api.WriteResponse{Index: c.s.b.State.Snapshot().Index(), RequestID: c.requestID}, nil
}

// namesHeir reports whether a transfer names the new leader, which makes it safe to repeat.
func namesHeir(c *call) bool {
	var req api.TransferRequest
	return c.query.Get("id") != "" || c.query.Get("address") != "" || decodeStrict(c.body, &req) == nil && req.ID != ""
}

func transferLeadership(c *call, req *api.TransferRequest) (*api.WriteResponse, error) {
	id, err := c.peerNamed()
	if err != nil {
		return nil, err
	}
	if id != "" && req.ID != "" && id != req.ID {
		return nil, api.NewError(api.CodeInvalid, "", "the query names server %s, the body %s", id, req.ID)
	}
	heir := cmp.Or(id, req.ID)
	if err := c.heirs(heir); err != nil {
		return nil, err
	}
	if heir != c.s.self().NodeID { // else it already leads, maybe since a first try
		if err := c.s.b.Operator.TransferLeadership(c.ctx, heir); err != nil {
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
	return c.written(state.AllowEvictions{RequestID: c.requestID, Time: c.s.b.Now()})
}

// readSchedulerConfig answers the defaults for what is not stored.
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
		},
	}
	if p := req.PreemptionConfig; p != nil && *p == c.s.b.State.Snapshot().Preemption() {
		cmd.Config.PreemptionConfig = nil // as it is, which a cluster of an older level can store
	}
	if c.query.Has("cas") {
		index, err := strconv.ParseUint(c.query.Get("cas"), 10, 64)
		if err != nil {
			return nil, api.NewError(api.CodeInvalid, "use the ModifyIndex that was read",
				"cas %q is not an index", c.query.Get("cas"))
		}
		cmd.EnforceIndex, cmd.ModifyIndex = true, index
	}
	done, err := c.written(cmd)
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

func recoveryHandlers() handlers {
	return handlers{
		"operator.recover.survey": answer(surveyRecovery),
		"operator.recover":        take(recoverCluster),
	}
}

func surveyRecovery(c *call) (*api.RecoveryView, error) { return c.s.b.Recovery.Survey(c.ctx) }

func recoverCluster(c *call, req *api.RecoverRequest) (*api.RecoverResponse, error) {
	if id := c.s.b.Cluster.Self().NodeID; req.NodeID != id {
		return nil, api.NewError(api.CodeConflict, "use --address http://HOST:4646 of the surviving server",
			"the request is for server %q, this is %s", req.NodeID, id)
	}
	return c.s.b.Recovery.Recover(c.ctx, req)
}
