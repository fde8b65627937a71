package server

import (
	"context"
	"crypto/rand"
	"fmt"
	"sync"
	"sync/atomic"
	"time"
	"uuid"

	"github.com/hashicorp/go-hclog"
	"golang.org/x/sync/errgroup"

	"github.com/drover-io/drover/apply/git/gitleader"
	"github.com/drover-io/drover/autoscale/load"
	"github.com/drover-io/drover/backup/backupleader"
	"github.com/drover-io/drover/images/imageleader"
	"github.com/drover-io/drover/ingress/acme"
	"github.com/drover-io/drover/nodes/liveness"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/status/condition"
	"github.com/drover-io/drover/upgrade/upgradeleader"
	"github.com/drover-io/drover/volumes/pool/poolleader"
)

// term holds the leader's state for one Raft term. It is published once the term's Lead entry is applied, and discarded
// when the term ends.
type term struct {
	number         uint64
	s              *Server
	log            hclog.Logger
	clock          *clusterClock
	leases         *liveness.Leases
	fencing        *liveness.SingletonLeases
	detector       *liveness.FailureDetector
	scheduler      *scheduler
	algorithm      string // applies if the cluster stores no scheduler configuration
	pools          *poolleader.Tracker
	images         imageleader.Directory
	renewals       acme.RenewalSchedule
	offsite        *backupleader.Service
	upgrades       *upgradeleader.Controller
	sources        *gitleader.Controller
	reports        chan reportCall
	pendingAllocs  atomic.Int64  // allocations in uncommitted reports
	seenGeneration atomic.Uint64 // see noteGeneration
	levels         *featureLevels
	scaler         load.Scaler
	waking         chan struct{} // has an element while a wake is being committed
	dateMoved      chan struct{} // wakes the scheduler
	launchesHeld   atomic.Bool   // see updateLaunchHold
	launchMu       sync.Mutex    // held by a pass that may launch periodic jobs, or by a restore
	transferMu     sync.Mutex    // held during a leadership transfer for lack of disk space
	reachableAt    time.Time     // owned by transferIfImpaired
	clockAgreed    int64         // cluster time at which the clock last had the accepted date; owned by syncDates
	passiveAt      int64         // cluster time at which the cluster was last passive; owned by removeDownWorkers
	warned         sync.Map      // keys already logged by warnOnce
	done           chan struct{} // closed when the term's goroutines have exited
	expiry         struct {      // next token or invitation expiry, cached by index; see recordTime
		index uint64
		at    int64
	}
}

// leadTerm runs one term of leadership. It commits the Lead entry and then runs the leader's loops until ctx is
// canceled.
func (s *Server) leadTerm(ctx context.Context, number uint64) error {
	// The state is also empty until a restarted server has replayed its log. Only a new cluster may take its time from
	// the wall clock.
	if s.store.Snapshot().LatestTime() == 0 {
		if err := s.raft.WaitApplied(ctx, s.raft.LastIndex()); err != nil {
			return fmt.Errorf("start term %d: %w", number, err)
		}
	}

	snap := s.store.Snapshot()
	clock, lastEntry := newClusterClock(snap, s.cfg.Clock()), snap.Date(snap.LatestTime())
	t := &term{
		number: number, s: s, log: s.log.Named("leader").With("term", number),
		clock: clock, leases: liveness.NewLeases(time.Now()), reports: make(chan reportCall, 1024),
		levels: newFeatureLevels(), waking: make(chan struct{}, 1), dateMoved: make(chan struct{}, 1),
		done: make(chan struct{}), pools: poolleader.NewTracker(), algorithm: s.initialAlgorithm(snap),
	}
	t.detector = liveness.NewFailureDetector(liveness.DetectorConfig{
		Leases: t.leases, Snapshot: s.store.Snapshot, Now: clock.Now, Dead: s.members.Dead, Probe: s.probeNodes,
		LeaseOnly: s.cfg.Server.LeaseOnly, FormerLeader: snap.LeadNode(),
	})
	t.scheduler = newScheduler(t)
	t.offsite = t.newOffsite()
	t.upgrades = t.newUpgrades()
	if snap.ClusterID() == "" {
		if err := s.initCluster(ctx, clock.Now()); err != nil {
			return err
		}
	}
	if _, _, err := s.commit(ctx, state.Lead{NodeID: s.cfg.NodeID, Time: clock.Now()}); err != nil {
		return fmt.Errorf("start term %d: %w", number, err)
	}
	// All earlier entries are applied now, and may contain newer timestamps.
	clock.advance(s.store.Snapshot().LatestTime())
	if err := t.reachMinLevel(ctx); err != nil {
		return fmt.Errorf("start term %d: %w", number, err)
	}
	t.fencing = liveness.NewSingletonLeases(time.Now())
	if err := t.syncDates(ctx); err != nil {
		return fmt.Errorf("start term %d: %w", number, err)
	}
	offerTimeSkip(ctx, t.skipTime)
	t.sources = t.newSources(ctx)
	s.term.Store(t)
	s.counters.termsLed.Inc()
	defer s.term.Store(nil)
	defer close(t.done)
	defer t.sources.Close()
	t.log.Info("cluster leadership acquired", "cluster_id", s.store.Snapshot().ClusterID(), "index",
		s.store.Snapshot().Index())

	network, directories, certificates := t.netController(), t.directoryController(), t.certificateController()
	g, ctx := errgroup.WithContext(ctx)
	g.Go(func() error { return t.schedule(ctx) })
	g.Go(func() error { return t.scaler.ScaleHorizontally(ctx, t.scalerConfig()) })
	g.Go(func() error { return t.scaler.ScaleVertically(ctx, t.scalerConfig()) })
	g.Go(func() error { return t.detector.Run(ctx) })
	g.Go(func() error { return t.fenceSingletons(ctx) })
	g.Go(func() error { return network.WatchFloatingIPs(ctx, snap.LeadNode()) })
	g.Go(func() error { return network.ManageRelays(ctx) })
	g.Go(func() error { return t.batchReports(ctx) })
	g.Go(func() error { return t.manageServers(ctx) })
	g.Go(func() error { return directories.Run(ctx) })
	g.Go(func() error { return directories.CheckDirectories(ctx) })
	g.Go(func() error { return directories.MeasureForConversions(ctx) })
	g.Go(func() error { return t.storePoolReports(ctx) })
	g.Go(func() error { return t.restoreSnapshots(ctx) })
	g.Go(func() error { return t.takeUpdateSnapshots(ctx) })
	g.Go(func() error { return t.restartJobs(ctx) })
	g.Go(func() error { return t.manageCSIVolumes(ctx) })
	g.Go(func() error { return certificates.Run(ctx) })
	g.Go(func() error { return certificates.FollowRenewalInfo(ctx) })
	g.Go(func() error { return t.manageBackups(ctx) })
	g.Go(func() error { return t.manageUpgrades(ctx) })
	g.Go(func() error { return t.recordTags(ctx) })
	g.Go(func() error { return t.watchImages(ctx, lastEntry) })
	g.Go(func() error { return t.followPeers(ctx) })
	err := g.Wait()
	t.log.Info("cluster leadership lost", "reason", err)
	return err
}

// lead is like leadTerm, but raises a condition if the term's work keeps ending with an error.
func (s *Server) lead(ctx context.Context, number uint64) error {
	generation := s.store.Snapshot().Generation()
	err := s.leadTerm(ctx, number)

	restored := s.store.Snapshot().Generation() != generation // which restarts the term's work on purpose
	if s.raft.IsLeader() && !restored {
		condition.ObserveWork(ctx, state.ConditionControllerFailing, "run its controllers", err)
	}
	return err
}

// commit is like Server.commit, for the controllers that need no result.
func (t *term) commit(ctx context.Context, cmd state.Command) error {
	_, _, err := t.s.commit(ctx, cmd)
	return err
}

// observe logs the failure of work that the leader repeats, and raises a condition if it keeps failing.
func (t *term) observe(ctx context.Context, work string, err error) {
	if err != nil && ctx.Err() == nil {
		t.log.Warn("cannot "+work, "error", err)
	}
	condition.ObserveWork(ctx, state.ConditionControllerFailing, work, err)
}

// initCluster assigns the cluster ID. Only the first such command takes effect.
func (s *Server) initCluster(ctx context.Context, now int64) error {
	id := s.agent.ClusterID() // set if this server lost its log; the cluster then keeps its old ID
	if id == "" {
		var b [16]byte
		if _, err := rand.Read(b[:]); err != nil {
			return fmt.Errorf("generate cluster ID: %w", err)
		}
		id = uuid.UUID(b).String()
	}
	if _, _, err := s.commit(ctx, state.InitCluster{ClusterID: id, Time: now}); err != nil {
		return fmt.Errorf("initialize the cluster: %w", err)
	}
	return nil
}
