package node

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/drover-io/drover/agent/peers"
	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/runtime"
	"github.com/drover-io/drover/state"
)

// poll renews the lease and obeys. registered is false when the node must register again.
func (l *Link) poll(ctx context.Context) (registered bool, err error) {
	req, limit, first := l.question()
	servers := l.cfg.PollServers()
	if first {
		limit, servers = peers.TryFor, l.cfg.Servers() // the leader itself must answer, when there is one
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
		// When every server is behind what this node has seen, the servers may have begun anew and not know the node.
		return !errors.Is(err, api.ErrBehind), fmt.Errorf("ask for orders: %w", err)
	}
	return l.obey(req, resp)
}

// question asks what has changed for what is on the node, or, when that is due, names everything found there. Limit
// is how long a server may take to answer.
func (l *Link) question() (req *api.PollRequest, limit time.Duration, first bool) {
	found := l.runner.Found()
	l.mu.Lock()
	defer l.mu.Unlock()
	req = &api.PollRequest{
		NodeID: l.cfg.NodeID, ClusterID: l.agent.ClusterID(), Boot: l.agent.Boot(), Generation: l.orders.generation,
		Index: l.orders.index, RestoreGeneration: l.orders.restore, Epoch: l.orders.epoch,
		Wait: api.RenewIn(l.cfg.NodeID, l.orders.period, time.Now()),
	}
	if l.orders.first {
		req.Wait = 0
	}
	if l.withheld && time.Now().After(l.hold) {
		l.withheld = false
		l.roster.Recheck()
	}
	l.roster.Ask(req, slices.Values(found), time.Now())
	if req.Since == 0 {
		// What the runner has forgotten nobody will name again.
		maps.DeleteFunc(l.assigned, func(id string, _ runtime.Assigned) bool {
			_, held := slices.BinarySearch(found, id)
			return !held
		})
	}
	return req, api.PollLimit(req.Wait, l.orders.period), l.orders.first
}

// obey does what the answer says, unless it is older than the newest seen or of another cluster: only the newest word
// of our own cluster may end something.
func (l *Link) obey(req *api.PollRequest, resp *api.PollResponse) (registered bool, err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if registered, err := l.believe(resp); err != nil {
		return registered, err
	}
	if resp.RestoreGeneration > l.orders.restore {
		// The state is from a backup: it may know nothing of what was placed since. Nothing is ended until it was told.
		l.hold = time.Now().Add(overduePeriods * max(resp.LeasePeriod, minLeasePeriod))
		l.runner.ReportAll()
		l.roster.Reset()
		l.keyring = 0
		l.log.Warn("the cluster was restored from a backup; nothing is stopped here for now", "until", l.hold)
	}
	l.leader = leaderHint{id: resp.LeaderID, addr: resp.LeaderAddr}
	l.setLevel(resp.Level)
	l.keyring = max(l.keyring, resp.Keyring)
	l.removals = resp.Removals
	if l.cfg.Certificates != nil {
		l.cfg.Certificates(resp.Certificates)
	}
	l.orders.index = resp.Index
	l.orders.restore = resp.RestoreGeneration
	l.orders.first = false
	if resp.Epoch != "" {
		l.orders.epoch = resp.Epoch
	}
	if resp.LeasePeriod > 0 {
		l.orders.period = resp.LeasePeriod
	}
	l.orders.gather = min(resp.Gather, maxGather)
	if resp.Later { // the server has something to tell and no time yet
		l.ordered = time.Now()
		return !l.knowsMore(resp.Level), nil
	}
	if err := l.roster.Hear(req, resp, time.Now()); errors.Is(err, api.ErrRoster) {
		l.log.Warn("asking about every allocation by name", "reason", err)
	} else if err != nil {
		return true, err
	}
	orders, err := l.translate(resp)
	if err != nil {
		l.roster.Reset()
		return true, err
	}
	if time.Now().Before(l.hold) && (len(orders.Stop) > 0 || len(orders.Gone) > 0) {
		orders.Stop = nil
		orders.Gone = nil
		orders.Rush = nil
		l.withheld = true
	}
	if len(orders.Run) > 0 || len(orders.Stop) > 0 || len(orders.Gone) > 0 {
		l.runner.Obey(orders)
	}
	l.ordered = time.Now()
	for _, id := range orders.Gone {
		delete(l.assigned, id)
	}
	l.remember(resp.Index, resp.RestoreGeneration)
	return !resp.Register && !l.knowsMore(resp.Level), nil
}

// setLevel notes the cluster's level. When it has risen, every allocation is reported again, because the leader has
// dropped the fields that the old level could not store. l.mu is held.
func (l *Link) setLevel(level int) {
	if level > max(l.level, l.orders.level) {
		l.runner.ReportAll()
	}
	l.level = level
}

// remember notes what was obeyed. A disk that refuses it, because it is full, is no reason to stop talking to the
// servers: it guards the next life of this agent, and each poll tries again.
func (l *Link) remember(index, generation uint64) {
	why := ""
	if err := l.agent.Remember(index, generation, l.orders.epoch); err != nil {
		why = err.Error()
	}
	if why != "" && why != l.forgetful {
		l.log.Warn("cannot note what the servers said; trying again", "error", why)
	}
	l.forgetful = why
}

// believe refuses the answers of other clusters, of other beginnings of this one, and of states older than the newest
// seen.
func (l *Link) believe(resp *api.PollResponse) (registered bool, err error) {
	if id := l.agent.ClusterID(); id != "" && resp.ClusterID != id {
		return false, fmt.Errorf("a server of cluster %s answered; this node belongs to cluster %s", resp.ClusterID, id)
	}
	older := resp.RestoreGeneration == l.orders.restore && resp.Index < l.orders.index
	if older || resp.RestoreGeneration < l.orders.restore {
		return true, fmt.Errorf("a server answered from index %d, older than %d", resp.Index, l.orders.index)
	}
	seen := api.History{Epoch: l.orders.epoch, Generation: l.orders.restore}
	if seen.Stranger(resp.Epoch, resp.RestoreGeneration) {
		return false, fmt.Errorf("a server of another beginning of cluster %s answered; nothing is stopped here",
			resp.ClusterID)
	}
	return true, nil
}

// podsLevel is the cluster's level from which on nodes have addresses to give.
const podsLevel = 3

// knowsMore reports whether a cluster whose level was raised can store what it could not when this node registered,
// or has something to give.
func (l *Link) knowsMore(level int) bool {
	learns := l.cfg.Given != nil && l.orders.level < podsLevel && level >= podsLevel
	return l.told != nil && level > l.orders.level && (learns || l.told.AtLevel(l.orders.level) != l.told)
}

// translate puts the rows that came together with their jobs, and fills in those that this node has.
func (l *Link) translate(resp *api.PollResponse) (runtime.Orders, error) {
	o := runtime.Orders{Stop: resp.Stop, Gone: resp.Gone, Rush: resp.Rush}
	for _, id := range resp.Keep {
		as, ok := l.assigned[id]
		if !ok {
			return o, fmt.Errorf("a server named allocation %s without its row", id)
		}
		o.Run = append(o.Run, as)
	}
	for _, r := range resp.Run {
		i := slices.IndexFunc(resp.Jobs, func(j *state.Job) bool {
			return j.ID == r.Alloc.JobID && j.Version == r.Alloc.JobVersion && j.Namespace == r.Alloc.Namespace
		})
		if i < 0 {
			return o, fmt.Errorf("a server named allocations of job %s without version %d of it", r.Alloc.JobID,
				r.Alloc.JobVersion)
		}
		for _, a := range r.Rows() {
			as := runtime.Assigned{Alloc: a, Job: resp.Jobs[i], Volumes: r.Volumes, Images: r.Images}
			l.assigned[a.ID] = as
			o.Run = append(o.Run, as)
		}
	}
	return o, nil
}

// leftoversAfter is when a node asks again about an allocation that it was told to stop: a purged job's row goes with
// the last report, and the directory is to follow.
const leftoversAfter = 5 * time.Second

// ended notes which allocations have ended by reports that are in the log.
func (l *Link) ended(reported []state.AllocReport) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, r := range reported {
		if r.Status != state.ClientComplete && r.Status != state.ClientFailed {
			continue
		}
		if !l.roster.Has(r.ID) {
			l.roster.RecheckBy(time.Now().Add(leftoversAfter))
		}
		l.roster.Ended(r.ID)
	}
}
