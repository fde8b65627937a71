package poolnode

import (
	"context"
	"errors"
	"maps"
	"reflect"
	"slices"
	"sync"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/api/peers"
	"github.com/drover-io/drover/internal/pause"
)

const (
	// busyWait replaces api.MaxPoolWait while the node has volumes, so that it soon notices a leader that has died.
	busyWait = 5 * time.Second
	// minRequestTime is how long a request may run before news interrupts it. It lets the leader receive every report,
	// and combines those of many volumes.
	minRequestTime = 100 * time.Millisecond
	// maxInterrupted is the number of consecutive requests that news may interrupt. The next one runs to its end, so
	// that assignments arrive and an unresponsive server is noticed.
	maxInterrupted = 10
	// loadWait limits how long the first report waits for the volumes to be read.
	loadWait = time.Minute
)

var errNews = errors.New("there is a newer report")

// syncer is the state of syncLoop.
type syncer struct {
	*Manager
	seq            uint64
	digest         string
	restore, index uint64 // of the newest response
	date           int64  // of that response
	received       time.Time
	interrupted    int
}

// leaderDate returns a date that the leader's clock has reached, or 0 before the first response.
func (s *syncer) leaderDate() int64 {
	if s.date == 0 {
		return 0
	}
	return s.date + int64(time.Since(s.received))
}

// syncLoop exchanges reports for assignments until ctx is canceled.
func (m *Manager) syncLoop(ctx context.Context) {
	s := &syncer{Manager: m}
	discovered := false
	poll := func(ctx context.Context) error {
		discovered = discovered || m.discover(ctx)
		if session, ok := m.cfg.Session(); !ok || !s.exchange(ctx, session) {
			return errors.New("no assignments were received")
		}
		return nil
	}

	backoff := pause.Backoff{Initial: 100 * time.Millisecond, Max: 2 * time.Second}
	_ = backoff.Poll(ctx, poll, nil) // fails only with ctx
}

// discover starts a worker for each volume in the pool. It returns false if the pool cannot be read.
func (m *Manager) discover(ctx context.Context) bool {
	ids, err := m.pool.Volumes(ctx)
	var found []*volume
	m.mu.Lock()
	for _, id := range ids {
		found = append(found, m.volumeLocked(ctx, id))
	}
	m.mu.Unlock()

	// The leader concludes from the first report what the node does not have. A failed disk is reported regardless.
	_ = m.await(ctx, loadWait, func() error {
		if m.diskErr == nil && slices.ContainsFunc(found, func(v *volume) bool { return !v.loaded }) {
			return errors.New("a volume is being loaded")
		}
		return nil
	})
	return err == nil
}

// exchange sends one report and waits for a response or for news. It returns false if it failed.
func (s *syncer) exchange(ctx context.Context, session Session) bool {
	reqCtx, cancel := context.WithCancelCause(ctx)
	var watcher sync.WaitGroup
	defer watcher.Wait()
	defer cancel(nil)
	select {
	case <-s.news: // this report includes it
	default:
	}
	wait := api.MaxPoolWait
	if len(s.statuses(session.ClusterID)) > 0 {
		wait = busyWait
	}
	if s.interrupted >= maxInterrupted {
		wait, s.interrupted = 0, 0
	} else {
		watcher.Go(func() { s.interruptOnNews(reqCtx, cancel) })
	}
	var resp *api.PoolSyncResponse
	send := func(ctx context.Context, server *api.Client) (err error) {
		s.seq++
		sent := s.leaderDate() // before the ages are computed
		resp, err = server.SyncPool(ctx, &api.PoolSyncRequest{
			NodeID: s.cfg.NodeID, ClusterID: session.ClusterID, Boot: session.Boot, Seq: s.seq,
			Volumes: s.statuses(session.ClusterID), Sent: sent, Digest: s.digest, Wait: wait,
			Deleted: s.deleted(),
		})
		if err != nil && errors.Is(context.Cause(reqCtx), errNews) {
			resp, err = nil, nil // not the server's fault
		}
		return err
	}
	// Peers gets a context that news does not cancel, or it would count the server as unreachable.
	err := s.cfg.Peers.EachOf(ctx, session.Servers, wait+peers.TryFor, func(ctx context.Context, c *api.Client) error {
		ctx, stop := context.WithCancel(ctx)
		defer stop()
		defer context.AfterFunc(reqCtx, stop)()
		return send(ctx, c)
	})
	switch {
	case err != nil:
		// No condition: the overview reports a node that cannot reach the servers, and replicas that fall behind.
		s.log.Debug("cannot report the pool volumes", "error", err)
		return false
	case resp == nil:
		s.interrupted++
		return true
	}
	s.interrupted = 0
	return s.accept(ctx, session.ClusterID, resp)
}

func (s *syncer) interruptOnNews(ctx context.Context, cancel context.CancelCauseFunc) {
	if pause.For(ctx, minRequestTime) != nil {
		return
	}
	select {
	case <-s.news:
		cancel(errNews)
	case <-ctx.Done():
	}
}

// accept hands the assignments in a response to the workers, unless the response is stale.
func (s *syncer) accept(ctx context.Context, clusterID string, resp *api.PoolSyncResponse) bool {
	if resp.RestoreGeneration < s.restore || resp.RestoreGeneration == s.restore && resp.Index < s.index {
		return false
	}
	s.restore, s.index = resp.RestoreGeneration, resp.Index
	s.digest = resp.Digest
	s.date, s.received = resp.Date, time.Now()
	s.mu.Lock()
	defer s.mu.Unlock()
	next := map[string]*assignment{}
	for _, a := range resp.Volumes {
		next[a.ID] = &assignment{PoolAssignment: a, restore: resp.RestoreGeneration, cluster: clusterID}
		s.volumeLocked(ctx, a.ID)
	}
	for id, v := range s.volumes {
		if !reflect.DeepEqual(v.assignment, next[id]) {
			v.assign(next[id])
		}
	}
	s.notifyLocked()
	return true
}

// statuses returns the node's report.
func (m *Manager) statuses(clusterID string) (all []api.PoolVolumeStatus) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, id := range slices.Sorted(maps.Keys(m.volumes)) {
		v := m.volumes[id]
		if v.key == "" || len(all) == api.MaxPoolVolumes {
			continue
		}
		st := api.PoolVolumeStatus{ID: id, Key: v.key, PoolStatus: v.status, Restore: v.restore}
		st.Foreign = v.assignment == nil && v.cluster != clusterID
		if st.Foreign && v.namespace != "" { // this cluster does not know who owned the key
			st.Key = v.namespace + "/" + v.key
		}
		v.growth.describe(&st)
		if m.diskErr != nil {
			st.DiskFailed, st.Ready, st.Problem = true, false, errorText(m.diskErr)
		}
		if !v.asOf.IsZero() {
			// The monotonic clock stops while the machine is suspended, and the wall clock may have been set back.
			st.Age = max(time.Since(v.asOf), time.Since(v.asOf.Round(0)), time.Nanosecond)
		}
		all = append(all, st)
	}
	return all
}
