package node

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/api/peers"
	"github.com/drover-io/drover/runtime"
	"github.com/drover-io/drover/state"
)

// poll renews the lease and applies the response. registered is false if the node must register again.
func (l *Link) poll(ctx context.Context) (registered bool, err error) {
	req, limit, first := l.pollRequest()
	servers := l.cfg.PollServers()
	if first {
		limit, servers = peers.TryFor, l.cfg.Servers() // the first poll must be served by the leader
	}
	ctx, cancel := context.WithTimeout(ctx, 2*limit+peers.TryFor)
	defer cancel()
	var resp *api.PollResponse
	err = l.peers.EachOf(ctx, servers, limit, func(ctx context.Context, peer *api.Client) error {
		var err error
		resp, err = peer.NodePoll(ctx, req, !first)
		return err
	})
	if err != nil {
		// If every server is behind this node, the servers may have lost their state and no longer know the node.
		return !errors.Is(err, api.ErrBehind), fmt.Errorf("poll the servers: %w", err)
	}
	return l.applyPoll(req, resp)
}

// pollRequest builds the next request. It normally asks only for changes, and lists all local allocations when a full
// check is due. limit is how long a server may take to respond.
func (l *Link) pollRequest() (req *api.PollRequest, limit time.Duration, first bool) {
	found := l.runner.Found()
	l.mu.Lock()
	defer l.mu.Unlock()
	req = &api.PollRequest{
		NodeID: l.cfg.NodeID, ClusterID: l.agent.ClusterID(), Boot: l.agent.Boot(), Generation: l.session.generation,
		Index: l.session.index, RestoreGeneration: l.session.restore, Epoch: l.session.epoch,
		Wait: api.RenewIn(l.cfg.NodeID, l.session.period, time.Now()), Decoder: &l.decoder,
	}
	if l.session.first {
		req.Wait = 0
	}
	if l.withheld && time.Now().After(l.holdUntil) {
		l.withheld = false
		l.roster.Recheck()
	}
	l.roster.Ask(req, slices.Values(found), time.Now())
	if req.Since == 0 {
		// The servers will not refer to allocations that the runner has dropped.
		maps.DeleteFunc(l.assigned, func(id string, _ runtime.Assigned) bool {
			_, held := slices.BinarySearch(found, id)
			return !held
		})
	}
	return req, api.PollLimit(req.Wait, l.session.period), l.session.first
}

// applyPoll applies a poll response unless it is stale or from another cluster. Only the newest state of the node's own
// cluster may stop an allocation.
func (l *Link) applyPoll(req *api.PollRequest, resp *api.PollResponse) (registered bool, err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if registered, err := l.checkFresh(resp); err != nil {
		return registered, err
	}
	if resp.RestoreGeneration > l.session.restore {
		// The state was restored from a snapshot and may lack recent allocations. Stop nothing until the servers have
		// had time to receive a full report.
		l.holdUntil = time.Now().Add(overduePeriods * max(resp.LeasePeriod, minLeasePeriod))
		l.runner.ReportAll()
		l.roster.Reset()
		l.keyring = 0
		l.log.Warn("the cluster was restored from a snapshot; temporarily not stopping any allocations", "until",
			l.holdUntil.Format(time.RFC3339))
	}
	l.leader = leaderHint{id: resp.LeaderID, addr: resp.LeaderAddr}
	l.level = resp.Level
	l.keyring = max(l.keyring, resp.Keyring)
	l.removals, l.sites = resp.Removals, resp.Sites
	l.logs = logSettings{retain: !resp.LogRetentionOff, destination: resp.LogDestination}
	l.notifyAgent(resp)
	l.session.index = resp.Index
	l.session.restore = resp.RestoreGeneration
	l.session.first = false
	l.session.ineligible = resp.Ineligible
	if resp.Epoch != "" {
		l.session.epoch = resp.Epoch
	}
	if resp.LeasePeriod > 0 {
		l.session.period = resp.LeasePeriod
	}
	if resp.Later { // the server has changes but is too busy to send them yet
		l.lastPoll = time.Now()
		return true, nil
	}
	if err := l.roster.Hear(req, resp, time.Now()); errors.Is(err, api.ErrRoster) {
		l.log.Warn("allocation list is out of sync; requesting a full check", "reason", err)
	} else if err != nil {
		return true, err
	}
	orders, err := l.buildOrders(resp)
	if err != nil {
		l.roster.Reset()
		return true, err
	}
	if time.Now().Before(l.holdUntil) && (len(orders.Stop) > 0 || len(orders.Gone) > 0) {
		orders.Stop = nil
		orders.Gone = nil
		orders.Rush = nil
		l.withheld = true
	}
	if len(orders.Run) > 0 || len(orders.Stop) > 0 || len(orders.Gone) > 0 {
		l.runner.Obey(orders)
	}
	l.prepare(resp.Prepare)
	l.lastPoll = time.Now()
	for _, id := range orders.Gone {
		delete(l.assigned, id)
	}
	l.saveApplied(resp.Index, resp.RestoreGeneration)
	return !resp.Register, nil
}

// saveApplied persists the position of the applied state. A failure, such as a full disk, does not stop polling: the
// position is needed only after a restart, and every poll retries the write.
func (l *Link) saveApplied(index, generation uint64) {
	errText := ""
	if err := l.agent.Remember(index, generation, l.session.epoch); err != nil {
		errText = err.Error()
	}
	if errText != "" && errText != l.lastSaveErr {
		l.log.Warn("cannot persist the last applied index; retrying", "error", errText)
	}
	l.lastSaveErr = errText
}

// checkFresh rejects a response that comes from another cluster, from another epoch of this cluster, or from a state
// older than the newest one applied.
func (l *Link) checkFresh(resp *api.PollResponse) (registered bool, err error) {
	if id := l.agent.ClusterID(); id != "" && resp.ClusterID != id {
		return false, fmt.Errorf("received a response from cluster %s, but this node belongs to cluster %s",
			resp.ClusterID, id)
	}
	older := resp.RestoreGeneration == l.session.restore && resp.Index < l.session.index
	if older || resp.RestoreGeneration < l.session.restore {
		return true, fmt.Errorf("received a stale response at index %d, older than %d", resp.Index, l.session.index)
	}
	seen := api.History{Epoch: l.session.epoch, Generation: l.session.restore}
	if seen.Stranger(resp.Epoch, resp.RestoreGeneration) {
		return false,
			fmt.Errorf("received a response from a different epoch of cluster %s; not stopping any allocations",
				resp.ClusterID)
	}
	return true, nil
}

// buildOrders joins the allocations in a response with their jobs, and adds the cached allocations that it lists by ID.
func (l *Link) buildOrders(resp *api.PollResponse) (runtime.Orders, error) {
	o := runtime.Orders{Stop: resp.Stop, Gone: resp.Gone, Rush: resp.Rush}
	for _, id := range resp.Keep {
		as, ok := l.assigned[id]
		if !ok {
			return o, fmt.Errorf("the server listed allocation %s by ID, but this node has not received it", id)
		}
		o.Run = append(o.Run, as)
	}
	for _, r := range resp.Run {
		i := slices.IndexFunc(resp.Jobs, func(j *state.Job) bool {
			return j.ID == r.Alloc.JobID && j.Version == r.Alloc.JobVersion && j.Namespace == r.Alloc.Namespace
		})
		if i < 0 {
			return o, fmt.Errorf("the server sent allocations of job %s without version %d of the job", r.Alloc.JobID,
				r.Alloc.JobVersion)
		}
		for _, a := range r.Rows() {
			as := runtime.Assigned{Alloc: a, Job: resp.Jobs[i], Volumes: r.Volumes, Images: r.Images, Moved: r.Moved}
			l.assigned[a.ID] = as
			o.Run = append(o.Run, as)
		}
	}
	return o, nil
}

// stoppedRecheckDelay is how long a node waits before asking again about an allocation that it was told to stop. The
// allocation of a purged job is deleted with its final report, and its directory must then be removed too.
const stoppedRecheckDelay = 5 * time.Second

// markFinished records which allocations have finished, according to reports that the leader has committed.
func (l *Link) markFinished(reported []state.AllocReport) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, r := range reported {
		if r.Status != state.ClientComplete && r.Status != state.ClientFailed {
			continue
		}
		if !l.roster.Has(r.ID) {
			l.roster.RecheckBy(time.Now().Add(stoppedRecheckDelay))
		}
		l.roster.Ended(r.ID)
	}
}

// notifyAgent passes the parts of a response on that other parts of the agent use.
func (l *Link) notifyAgent(resp *api.PollResponse) {
	if l.cfg.Certificates != nil {
		l.cfg.Certificates(resp.Certificates)
	}
	if l.cfg.Level != nil {
		l.cfg.Level(resp.Level)
	}
	if l.cfg.Region != nil {
		l.cfg.Region(resp.Region)
	}
}
