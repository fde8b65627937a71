package server

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/consensus"
	"github.com/drover-io/drover/internal/errs"
	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/status/condition"
)

const (
	// manageInterval is how often the leader reviews the set of servers.
	manageInterval = time.Second
	// deadAfter is how long gossip must consider a server dead before the leader may remove it.
	deadAfter = 30 * time.Second
)

// manageServers runs the leader's periodic maintenance. It adds new servers as non-voters, promotes them once they have
// caught up, removes dead servers that have been replaced, and raises the feature level once all servers support it.
func (t *term) manageServers(ctx context.Context) error {
	deadSince := map[string]time.Time{}
	for {
		t.sources.Pass() // here, so that a cluster without sources needs no timer for them
		t.observe(ctx, "add a server", t.addServers(ctx))
		t.observe(ctx, "remove a server that is no longer a member", t.removeNonMembers(ctx))
		t.observe(ctx, "promote a server", t.promoteServers(ctx))
		t.observe(ctx, "remove a dead server", t.removeDead(ctx, deadSince))
		t.observe(ctx, "remove a worker that is down", t.removeDownWorkers(ctx))
		t.observe(ctx, "require encryption of the pod network", t.netController().RequireEncryption(ctx))

		if err := t.raiseLevel(ctx); err != nil {
			return err
		}
		if err := t.initRegion(ctx); err != nil {
			return err
		}
		if err := t.initEpoch(ctx); err != nil {
			return err
		}
		if err := t.syncDates(ctx); err != nil {
			return err
		}
		if err := errors.Join(t.initTrust(ctx), t.rotateKeys(ctx), t.recordTime(ctx), t.initWantedServers(ctx),
			t.completeRemovals(ctx)); err != nil {
			return err
		}
		t.transferIfDiskFull(ctx)
		t.transferIfImpaired(ctx)
		t.refreshAddresses(ctx)
		if err := t.initSchedulerConfig(ctx); err != nil {
			return err
		}
		if err := pause.Aligned(ctx, manageInterval); err != nil {
			return err
		}
	}
}

// removeServerAt removes the server whose address a joining server has taken, typically itself before it lost its data
// directory and ID. Raft does not allow two servers at one address, and messages for the old server would reach the new
// one.
func (t *term) removeServerAt(ctx context.Context, req *api.JoinRequest) error {
	for _, p := range t.s.raft.Peers() {
		if p.ID == req.NodeID || p.Addr != req.PeerAddr {
			continue
		}
		pong, err := t.s.peers.To(req.PeerAddr).Ping(ctx)
		if err != nil {
			return fmt.Errorf("identify the agent at %s: %w", req.PeerAddr, err)
		}
		if pong.NodeID != req.NodeID {
			return fmt.Errorf("server %s responds at %s, not server %s", pong.NodeID, req.PeerAddr, req.NodeID)
		}
		if err := t.s.raft.Remove(ctx, p.ID); err != nil {
			return err
		}
		t.log.Warn("removed a server because another server has taken its address", "id", p.ID, "address", p.Addr,
			"other_id", req.NodeID)
	}
	return nil
}

// promoteServers makes voters of the servers that have caught up.
func (t *term) promoteServers(ctx context.Context) error {
	promoted, err := t.s.raft.PromoteCaughtUp(ctx)
	if len(promoted) > 0 {
		t.log.Info("servers promoted to voters", "servers", promoted)
	}
	if errors.Is(err, consensus.ErrBehind) {
		return nil
	}
	return err
}

// addServers adds every live server that has a log of this cluster but is not in the Raft configuration. Servers
// without a log ask to join; see admit.
func (t *term) addServers(ctx context.Context) error {
	have := map[string]bool{}
	for _, p := range t.s.raft.Peers() {
		have[p.ID] = true
	}
	snap := t.s.store.Snapshot()
	cluster := snap.ClusterID()
	for _, m := range t.s.members.AliveServers() {
		t.levels.set(m.Tags.ID, m.Tags.Level)
		if have[m.Tags.ID] || t.s.removals.contains(m.Tags.ID) || !m.Tags.Bootstrapped || m.Tags.ClusterID != cluster ||
			!snap.MayServe(m.Tags.ID) {
			continue
		}
		if m.Tags.Level < t.s.store.Snapshot().Level() {
			t.log.Warn("rejected a server that is too old for the cluster", "server", m.Tags.Name, "its_level",
				m.Tags.Level)
			condition.ObserveWork(ctx, state.ConditionControllerFailing, "add server "+m.Tags.Name,
				errs.First(checkAgentLevel("the server", m.Tags.Level),
					errors.New("its agent is too old for the cluster; upgrade it")))
			continue
		}
		if hasOtherHistory(snap, m.Tags) {
			t.warnOnce("server "+m.Tags.ID,
				"rejected a server whose Raft log is from an earlier incarnation of the cluster; stop its agent, "+
					"move raft/ out of its data directory and restart it to join as a new server",
				"server", m.Tags.Name, "id", m.Tags.ID)
			condition.ObserveWork(ctx, state.ConditionControllerFailing, "add server "+m.Tags.Name,
				errors.New("its Raft log predates a recovery of the cluster; move raft/ out of its data directory"))
			continue
		}
		if err := t.s.raft.AddNonvoter(ctx, m.Tags.ID, m.Tags.PeerAddr); err != nil {
			return fmt.Errorf("add server %s: %w", m.Tags.Name, err)
		}
		t.log.Info("added a server; it becomes a voter once it has caught up", "server", m.Tags.Name, "id", m.Tags.ID)
	}
	return nil
}

// removeDead removes servers that have been dead for deadAfter, provided that the wanted number of live voters remains,
// which means that they have been replaced. A removed server that returns is added like a new one.
func (t *term) removeDead(ctx context.Context, since map[string]time.Time) error {
	alive, dead := 0, []string(nil)
	for _, p := range t.s.raft.Peers() {
		if t.s.members.Alive(p.ID) || p.ID == t.s.cfg.NodeID {
			delete(since, p.ID)
			if p.Voter {
				alive++
			}
			continue
		}
		if _, ok := since[p.ID]; !ok {
			since[p.ID] = time.Now()
		}
		if time.Since(since[p.ID]) >= deadAfter {
			dead = append(dead, p.ID)
		}
	}
	wanted := t.s.cfg.Server.BootstrapExpect
	if snap := t.s.store.Snapshot(); snap.WantedServersSet() {
		wanted = snap.WantedServers()
	}
	for _, id := range dead {
		if alive < max(wanted, state.DefaultWantedServers) {
			return nil // not replaced, so it is expected to return
		}
		if err := t.s.raft.Remove(ctx, id); err != nil {
			return err
		}
		t.log.Info("removed a dead server that has been replaced", "id", id)
	}
	return nil
}

// initialAlgorithm returns the algorithm for a cluster that stores none. A new cluster spreads, so that one failure
// affects few jobs. State from feature level 1, which could not store an algorithm, has been bin packed.
func (s *Server) initialAlgorithm(snap *state.Snapshot) string {
	isNew := snap.Generation() == 0 && snap.AllocCount() == 0
	if isNew {
		return cmp.Or(s.cfg.Server.Algorithm, state.AlgorithmSpread)
	}
	return cmp.Or(s.cfg.Server.Algorithm, state.AlgorithmBinPack)
}

// initSchedulerConfig stores this leader's scheduler settings if the cluster has none, because it is new or has
// the state of the first release. From then on all servers use the stored configuration.
func (t *term) initSchedulerConfig(ctx context.Context) error {
	snap, cfg := t.s.store.Snapshot(), t.s.cfg.Server
	if snap.SchedulerConfig() != nil {
		return nil
	}
	var preemption *state.PreemptionConfig
	if cfg.Preemption != state.DefaultPreemption() {
		preemption = &cfg.Preemption
	}

	algorithm := t.algorithm
	if snap.Generation() > 0 { // a snapshot may have been restored during this term
		algorithm = t.s.initialAlgorithm(snap)
	}
	_, _, err := t.s.commit(ctx, state.SetSchedulerConfig{
		Config: state.SchedulerConfig{
			SchedulerAlgorithm:            algorithm,
			MemoryOversubscriptionEnabled: cfg.Oversubscribe, RejectJobRegistration: cfg.RejectJobs,
			PreemptionConfig: preemption,
		},
		EnforceIndex: true, // do not overwrite a concurrent change by an operator
		Time:         t.clock.Now(),
	})
	if errors.Is(err, state.ErrIndexMismatch) {
		return nil
	}
	return err
}

// membershipError converts Raft's rejection of a configuration change into an API error for the operator, so that it is
// not reported as an internal error.
func (s *Server) membershipError(err error) error {
	err = s.apiError(err)
	var apiErr *api.Error
	switch {
	case err == nil, errors.As(err, &apiErr), errors.Is(err, context.Canceled),
		errors.Is(err, context.DeadlineExceeded):
		return err
	case errors.Is(err, consensus.ErrNoSuchServer):
		return api.NewError(api.CodeNotFound, "list the servers with `drover operator raft list-peers`", "%s", err)
	}
	return api.NewError(api.CodeConflict, "check `drover operator raft list-peers`, then try again", "%s", err)
}
