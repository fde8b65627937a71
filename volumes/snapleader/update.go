package snapleader

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/hashicorp/go-hclog"
	"golang.org/x/sync/errgroup"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/internal/errs"
	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/state"
)

const (
	// requestTimeout limits one attempt. A snapshot waits for the volume's pending writes.
	requestTimeout = time.Minute
	retryInterval  = 2 * time.Second
	// idleFactor is the minimum pause after a scan of the jobs, as a multiple of its duration.
	idleFactor = 10
)

var (
	errNoResponse = errors.New("did not respond")
	errMigrating  = errors.New("a migration is running")
)

// UpdateConfig connects RunUpdates to the leader of one term.
type UpdateConfig struct {
	Store  *state.Store
	Term   uint64
	Now    func() int64 // cluster time
	Send   func(context.Context, *state.Node, *api.VolumeDataRequest) (*api.VolumeSnapshots, error)
	Commit func(context.Context, state.Command) error
	Log    hclog.Logger
}

// RunUpdates takes snapshots until ctx is canceled or a commit fails. Jobs do not wait for each other.
func RunUpdates(ctx context.Context, cfg UpdateConfig) error {
	g, ctx := errgroup.WithContext(ctx)
	g.Go(func() error {
		following := map[state.JobKey]bool{}
		ended := make(chan state.JobKey)
		for {
			changed, start := cfg.Store.Watch(state.KeyJobs()), time.Now()
			for j := range cfg.Store.Snapshot().Jobs() {
				if key := (state.JobKey{Namespace: j.Namespace, ID: j.ID}); mayNeedSnapshots(j) && !following[key] {
					following[key] = true
					g.Go(func() error { return cfg.follow(ctx, key, ended) })
				}
			}
			took := time.Since(start)

			select {
			case <-ctx.Done():
			case <-changed.C():
			case key := <-ended:
				delete(following, key)
			}
			changed.Stop()
			if err := errs.First(ctx.Err(), pause.For(ctx, idleFactor*took)); err != nil {
				return err
			}
		}
	})
	return g.Wait()
}

// mayNeedSnapshots reports whether snapshots of a job, which may be nil, are due or can become so.
func mayNeedSnapshots(j *state.Job) bool {
	if j == nil || j.Rollout == nil {
		return false
	}

	isOpen := func(u state.UpdateSnapshot) bool { return u.Retaking || (!u.Used && !j.Rollout.Ended()) }
	return slices.ContainsFunc(j.Rollout.Snapshots, isOpen)
}

// follow takes the snapshots of one job as they become due. When no more can, it sends the job's key to ended.
func (c UpdateConfig) follow(ctx context.Context, key state.JobKey, ended chan<- state.JobKey) error {
	for ctx.Err() == nil {
		// The writers of a volume may belong to any job.
		changed := c.Store.Watch(state.KeyJob(key.Namespace, key.ID), state.KeyAllocs(), state.KeyVolumes(),
			state.KeyNodes())
		snap := c.Store.Snapshot()
		j := snap.Job(key.Namespace, key.ID)

		var err error
		if !mayNeedSnapshots(j) {
			changed.Stop()
			break
		} else if due := snap.DueSnapshots(j); len(due) > 0 && !mustWait(snap, j, due[0]) {
			err = c.attempt(ctx, snap, j, due[0])
		} else {
			select {
			case <-ctx.Done():
			case <-changed.C():
			}
		}

		changed.Stop()
		if err != nil {
			return err
		}
	}

	select {
	case <-ctx.Done():
	case ended <- key:
	}
	return ctx.Err()
}

// mustWait reports whether a snapshot is due but cannot be taken yet, because its volume is a directory that is being
// converted, or is being migrated. A rollback does not wait for a migration, and proceeds without the snapshot.
func mustWait(snap *state.Snapshot, j *state.Job, u state.UpdateSnapshot) bool {
	v := snap.Volume(u.Volume)
	return (v != nil && v.Conversion != nil) || (u.Awaited() && !u.Optional && snap.RunningMigration(j) != nil)
}

// attempt takes one snapshot and records the result. After a failure that will be retried, it pauses.
func (c UpdateConfig) attempt(ctx context.Context, snap *state.Snapshot, j *state.Job, u state.UpdateSnapshot) error {
	cmd := state.RecordSnapshots{Term: c.Term, Namespace: j.Namespace, JobID: j.ID, JobVersion: j.Version,
		Volume: u.Volume}

	if isSettled(u) && checkSource(snap, snap.Volume(u.Volume)) == nil {
		var err error
		if snap, err = c.announce(ctx, cmd); snap == nil {
			return err
		}
		j = snap.Job(j.Namespace, j.ID)
	}

	taken, err := c.take(ctx, snap, j, u)
	if ctx.Err() != nil {
		return ctx.Err()
	}
	if errors.Is(err, errMigrating) && !u.Optional { // no failure: the next attempt replaces the snapshot
		return nil
	}

	cmd.Taken, cmd.Time = taken, c.Now()
	if err != nil {
		cmd.Error = fmt.Sprintf("%.300s", err)
		cmd.Intact = u.Optional && c.isIntact(ctx, snap, j, u, err)
	}

	if u.Taken() || err == nil || cmd.Error != u.Error {
		c.Log.Info("requested a snapshot for an update", "namespace", j.Namespace, "job", j.ID, "version", j.Version,
			"volume", u.Volume, "error", err)
		if err := c.Commit(ctx, cmd); err != nil {
			return fmt.Errorf("record the snapshot of volume %s: %w", u.Volume, err)
		}
	}
	if err == nil || u.Optional {
		return nil
	}
	return pause.For(ctx, retryInterval)
}

// isSettled reports whether a snapshot exists that no request can replace, so that the version may use it at any time.
func isSettled(u state.UpdateSnapshot) bool { return u.Taken() && !u.Retaking }

// announce commits that a snapshot will be replaced. The version could otherwise start while the request is under way,
// if another job begins to write to the volume. It returns the new state, or nil if the request must not be sent.
func (c UpdateConfig) announce(ctx context.Context, cmd state.RecordSnapshots) (*state.Snapshot, error) {
	cmd.Retake, cmd.Time = true, c.Now()
	if err := c.Commit(ctx, cmd); err != nil {
		return nil, fmt.Errorf("announce the snapshot of volume %s: %w", cmd.Volume, err)
	}

	snap := c.Store.Snapshot()
	j := snap.Job(cmd.Namespace, cmd.JobID)
	isAnnounced := func(u state.UpdateSnapshot) bool { return u.Volume == cmd.Volume && u.Retaking }
	if j == nil || j.Version != cmd.JobVersion || !slices.ContainsFunc(snap.DueSnapshots(j), isAnnounced) {
		return nil, nil
	}
	return snap, nil
}

// isIntact reports whether u, as it was before an attempt that has failed with err, is certain to remain on its node.
func (c UpdateConfig) isIntact(ctx context.Context, snap *state.Snapshot, j *state.Job, u state.UpdateSnapshot,
	err error) bool {
	v := snap.Volume(u.Volume)
	samePrimary := v != nil && v.Pool != nil && v.Pool.Generation == u.Generation
	mayArriveLate := !isSettled(u) || errors.Is(err, errNoResponse)
	return samePrimary && !mayArriveLate && c.hasEarlier(ctx, snap, j)
}

// hasEarlier reports whether the nodes still have the snapshots that a failed request was to replace.
func (c UpdateConfig) hasEarlier(ctx context.Context, snap *state.Snapshot, j *state.Job) bool {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()

	return !slices.ContainsFunc(j.Rollout.Snapshots, func(u state.UpdateSnapshot) (missing bool) {
		v := snap.Volume(u.Volume)
		if !u.Retaking || checkSource(snap, v) != nil {
			return u.Retaking
		}

		req := &api.VolumeDataRequest{Key: u.Volume, PoolID: u.PoolID, Action: api.VolumeListSnapshots}
		res, err := c.Send(ctx, snap.Node(v.NodeID), req)
		isRecorded := func(s api.VolumeSnapshot) bool { return s.ID == u.ID }
		return err != nil || !slices.ContainsFunc(res.Snapshots, isRecorded)
	})
}

// settledVolumes returns the pool IDs of the volumes whose snapshots a request must not replace.
func settledVolumes(r *state.Rollout) (ids []string) {
	for _, u := range r.Snapshots {
		if isSettled(u) {
			ids = append(ids, u.PoolID)
		}
	}
	return ids
}

// take returns the snapshots that the primary node has taken of the unit of u's volume.
func (c UpdateConfig) take(ctx context.Context, snap *state.Snapshot, j *state.Job,
	u state.UpdateSnapshot) (taken []state.UpdateSnapshot, err error) {
	v := snap.Volume(u.Volume)
	if err := checkSource(snap, v); err != nil {
		return nil, err
	}
	if u.Awaited() && snap.RunningMigration(j) != nil {
		return nil, errMigrating
	}

	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	go c.cancelIfObsolete(ctx, cancel, j, u.Volume) // ends with ctx

	n := snap.Node(v.NodeID)
	res, err := c.Send(ctx, n, &api.VolumeDataRequest{
		Key: u.Volume, PoolID: v.Pool.ID, Generation: v.Pool.Generation, Action: api.VolumeUpdateSnapshot,
		Snapshot: u.Name, Job: j.Namespace + "/" + j.ID, Index: snap.Index(),
		Deployment: fmt.Sprintf("%s %d %d", j.DeploymentID(), j.SubmitTime, snap.Generation()),
		Keep:       strings.Join(mostValuable(snap, j, u.Volume, snap.Date(c.Now())), " "),
		Limit:      limit(snap),
		Except:     strings.Join(settledVolumes(j.Rollout), " "),
	})
	if err != nil {
		return nil, explain(err, n)
	}
	if u.Awaited() && c.Store.Snapshot().RunningMigration(j) != nil { // another job has begun one meanwhile
		return nil, errMigrating
	}

	for other := range snap.PoolVolumes() {
		i := slices.IndexFunc(res.Snapshots, func(s api.VolumeSnapshot) bool { return s.PoolID == other.Pool.ID })
		if i >= 0 {
			s := res.Snapshots[i]
			taken = append(taken, state.UpdateSnapshot{
				Volume: other.Key(), Name: s.Name, ID: s.ID, Time: s.Time, PoolID: s.PoolID,
				Generation: other.Pool.Generation, AfterStop: len(snap.PrimaryWriters(other)) == 0,
			})
		}
	}
	if !slices.ContainsFunc(taken, func(t state.UpdateSnapshot) bool { return t.Volume == u.Volume && t.Taken() }) {
		return nil, fmt.Errorf("node %s reported no snapshot", n.Name)
	}
	return taken, nil
}

// cancelIfObsolete ends a request that may be waiting for a dead node, once that is known or the job has changed.
func (c UpdateConfig) cancelIfObsolete(ctx context.Context, cancel func(), j *state.Job, volume string) {
	defer cancel()
	for pause.For(ctx, time.Second) == nil {
		snap := c.Store.Snapshot()
		current := snap.Job(j.Namespace, j.ID)
		if current == nil || current.Version != j.Version || checkSource(snap, snap.Volume(volume)) != nil {
			return
		}
	}
}

// checkSource returns why no node can take a snapshot of a volume, which may be nil.
func checkSource(snap *state.Snapshot, v *state.Volume) error {
	switch {
	case v == nil || v.Deleted || v.Pool == nil:
		return errors.New("it is not a pool volume, or has been deleted")
	case snap.CheckNoRestore(v.Key()) != nil || !snap.VolumeOwner(v.Key()).Pending.IsZero():
		return errors.New("it is being restored")
	case snap.PrimaryFault(v) != "":
		return errors.New(snap.PrimaryFault(v))
	}
	return nil
}

// explain words the error of a request for the user of the job.
func explain(err error, n *state.Node) error {
	refusal, responded := errors.AsType[*api.Error](err)
	if !responded || errors.Is(err, api.ErrUnreachable) {
		return fmt.Errorf("node %s %w", n.Name, errNoResponse)
	}
	return fmt.Errorf("node %s: %s", n.Name, refusal.Message)
}
