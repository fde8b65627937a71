package poolnode

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/volumes/pool"
)

const (
	// refreshInterval is how often the status of a volume that needs no work is updated.
	refreshInterval = 10 * time.Second
	// maxKeeps limits the snapshots that a report names.
	maxKeeps = 16
)

// record is what a node stores with a volume's images.
type record struct {
	Key        string
	Namespace  string `json:",omitempty"` // see api.PoolAssignment
	Generation uint64 // of the data
	// Restore and Epoch identify the newest assignment, so that a deposed leader cannot revive an older one.
	Restore, Epoch uint64
	Cluster        string `json:",omitempty"` // ID of the cluster that made it; older agents do not store it
	// Created is set once the node knows that the cluster has recorded the creation. Before that, the image is unused.
	Created bool `json:",omitempty"`
	// Sealed is the ID of the final snapshot of a primary that is being moved.
	Sealed string `json:",omitempty"`
	// Lost names the snapshot with a former primary's data, until it has been replaced by a transfer.
	Lost string `json:",omitempty"`
	// History lists the IDs of the snapshots that the primary of the generation HistoryOf had at the last transfer.
	History   []string `json:",omitempty"`
	HistoryOf uint64   `json:",omitempty"`
	// Compared is when all blocks of a replica were last compared with the primary's.
	Compared time.Time `json:",omitzero"`
	Mismatch bool      `json:",omitempty"` // they differed
	// Unit has the sorted IDs of the volumes that were last written together with this one, including it.
	Unit []string `json:",omitempty"`
	// Skipped lists those of them that were not part of a replica's last transfer.
	Skipped []string `json:",omitempty"`
	// Grows and CeilingMB are from the newest assignment. They let a restarted agent grow the volume without a leader.
	Grows     bool  `json:",omitempty"`
	CeilingMB int64 `json:",omitempty"`
	// Reclaimed has the last snapshots of updates that the pool has deleted to free space.
	Reclaimed []reclaimedSnapshot `json:",omitempty"`
}

// worker reconciles one volume. volume.control guards its fields, some of which shadow the published ones.
type worker struct {
	*volume
	pool *pool.Pool
	log  hclog.Logger

	assignment *assignment
	record     record
	stored     []byte // record as it is on disk
	disk       pool.Volume
	status     state.PoolStatus
	asOf       time.Time

	conversionErr error // a conversion is attempted once per assignment
	repairErr     error
	repairFailed  time.Time
	replica       replicaState
	partners      map[string]partner // by volume ID
	primaryAddr   string             // of the transfer in progress
}

// reconcile makes one attempt to carry out an assignment, and sets w.status. It returns when the next attempt is due,
// or 0 if none is.
func (w *worker) reconcile(ctx context.Context, a *assignment) (next time.Duration, err error) {
	if err := w.accept(ctx, a); err != nil {
		return 0, err
	}
	defer w.describe()
	switch {
	case a == nil && !w.hasData(): // only a record or the start of a transfer
		return 0, w.pool.Remove(ctx, w.id)
	case a == nil:
		return 0, nil
	}
	switch a.Role {
	case state.PoolPrimary:
		return refreshInterval, w.locked(ctx, func() error { return w.bePrimary(ctx) })
	case state.PoolReplica:
		return w.beReplica(ctx)
	case state.PoolRetained:
		return refreshInterval, w.demote(ctx)
	case state.PoolRemoved:
		return 0, w.remove(ctx)
	}
	return 0, fmt.Errorf("unknown role %q; upgrade this agent", a.Role)
}

// accept loads the volume and resets w.status. It returns an error if the node must not act on the assignment.
func (w *worker) accept(ctx context.Context, a *assignment) error {
	if !sameWork(a, w.assignment) {
		w.conversionErr, w.replica = nil, replicaState{}
	}
	w.assignment, w.status = a, state.PoolStatus{}
	err := errors.Join(w.undelete(ctx), w.load(ctx))
	if err == nil {
		w.saveReclaimed(ctx)
	}
	if a != nil {
		w.record.Key, w.record.Namespace, w.status.Epoch = a.Key, a.Namespace, a.Epoch
	}

	switch {
	case err != nil: // a pool that cannot be read may still have the data
		w.status.Generation, w.status.Unit = w.record.Generation, w.record.Unit
		return err
	case a == nil:
		w.status.Live = w.disk.Primary
		return nil
	case w.record.supersedes(a):
		w.describe()
		return errors.New("the node has already acted on a newer assignment")
	case w.hasData() && w.record.Generation > a.Generation:
		w.status.Conflict, w.status.Live = true, w.disk.Primary
		w.describe()
		return fmt.Errorf("the node has newer data (generation %d) than the cluster knows of (generation %d)",
			w.record.Generation, a.Generation)
	case w.mayBeReplaced(a):
		w.describe()
		return fmt.Errorf("the cluster was restored from a backup, and node %s may have newer data; start that node, "+
			"or remove it if it is lost", a.PossibleSuccessor)
	}

	if err := w.keepIfNotAdopted(ctx, a); err != nil {
		return err
	}
	w.record.Restore, w.record.Epoch, w.record.Cluster = a.restore, a.Epoch, a.cluster
	w.record.Grows, w.record.CeilingMB = a.Grows, a.CeilingMB
	return nil
}

// keepIfNotAdopted saves a replica from another cluster, if this cluster has adopted another replica of the volume.
// Either may be the newer one.
func (w *worker) keepIfNotAdopted(ctx context.Context, a *assignment) error {
	foreign := a.Adopted && w.record.Cluster != a.cluster && w.record.Generation < a.Generation
	if !foreign || a.Role == state.PoolPrimary || w.disk.Primary || !w.hasData() {
		return nil
	}
	name := fmt.Sprintf("lost-before-adoption-%d", w.record.Generation)
	return errors.Join(w.pool.KeepReplica(ctx, w.id, name), w.refresh(ctx))
}

// supersedes reports whether the node has acted on a later assignment. The epochs of two clusters are unrelated.
func (r *record) supersedes(a *assignment) bool {
	sameCluster := r.Cluster == a.cluster || r.Cluster == "" && !a.Adopted
	return sameCluster && a.restore == r.Restore && a.Epoch < r.Epoch
}

// mayBeReplaced reports whether a failover that a restore has undone may have outdated the live image.
func (w *worker) mayBeReplaced(a *assignment) bool {
	firstSinceRestore := a.restore != w.record.Restore && a.Generation == w.record.Generation
	return a.PossibleSuccessor != "" && firstSinceRestore
}

// load reads the volume's images and record.
func (w *worker) load(ctx context.Context) error {
	data, err := w.pool.Record(ctx, w.id)
	if err != nil && !errors.Is(err, pool.ErrNotFound) {
		return err
	}
	r := record{Key: w.record.Key}
	if data != nil {
		if err := json.Unmarshal(data, &r); err != nil {
			return fmt.Errorf("read the volume's record in the storage pool: %w", err)
		}
	}
	w.record, w.stored = r, data

	w.m.mu.Lock()
	w.unit, w.skipped = r.Unit, r.Skipped
	if w.volume.assignment == nil {
		w.allowGrowth(r.Grows, r.CeilingMB)
	}
	w.m.mu.Unlock()
	return w.refresh(ctx)
}

func (w *worker) refresh(ctx context.Context) error {
	disk, err := w.pool.Volume(ctx, w.id)
	if err != nil && !errors.Is(err, pool.ErrNotFound) {
		return err
	}
	w.disk = disk
	return nil
}

func (w *worker) save(ctx context.Context) error {
	data, err := json.Marshal(w.record)
	if err != nil || bytes.Equal(data, w.stored) {
		return err
	}
	if err := w.pool.SetRecord(ctx, w.id, data); err != nil {
		return err
	}
	w.stored = data
	return nil
}

func (w *worker) hasData() bool { return w.disk.Primary || len(w.disk.Snapshots) > 0 }

// describe sets the fields of the status that follow from the disk.
func (w *worker) describe() {
	w.status.Generation, w.status.Keeps, w.status.Unit = 0, nil, w.record.Unit
	w.status.CapacityMB = cmp.Or(w.status.CapacityMB, w.disk.Capacity>>20)
	w.status.SnapshotsMB, w.status.Grows = w.pool.SnapshotSpace(w.id)>>20, w.record.Grows
	w.describeUpdateSnapshots()
	if w.hasData() && !w.status.Missing {
		w.status.Generation = w.record.Generation
	}
	if a := w.assignment; a == nil || a.Role != state.PoolPrimary {
		w.status.Keeps = w.keeps()
	}
	if !w.status.Ready || w.disk.Primary {
		w.asOf = time.Time{}
	}
}

// keeps returns the newest snapshots that only a user may delete, and that the primary is not known to have.
func (w *worker) keeps() (names []string) {
	for _, s := range slices.Backward(w.disk.Snapshots) {
		if (s.Kind == pool.Manual || s.Kind == pool.Lost) && !w.onPrimary(s) && len(names) < maxKeeps {
			names = append(names, s.Name)
		}
	}
	return names
}

// onPrimary reports whether the current primary had a snapshot at the last transfer.
func (w *worker) onPrimary(s pool.Snapshot) bool {
	return w.assignment != nil && w.record.HistoryOf == w.assignment.Generation && slices.Contains(w.record.History,
		s.ID)
}

// demote gives up the live image, if the node has one.
func (w *worker) demote(ctx context.Context) error {
	if !w.disk.Primary {
		return nil
	}
	return w.locked(ctx, func() error {
		err := w.giveUpImage(ctx)
		if errors.Is(err, pool.ErrBusy) {
			err = errors.New("waiting for the allocations on this node to release the volume")
		}
		return errors.Join(err, w.refresh(ctx))
	})
}

func (w *worker) giveUpImage(ctx context.Context) error {
	a := w.assignment
	if w.disk.Mounted {
		return pool.ErrBusy
	}
	if !w.record.Created && w.record.Generation > 0 && len(w.disk.Snapshots) == 0 { // it was created elsewhere instead
		w.stored = nil
		return w.pool.Remove(ctx, w.id)
	}
	handedOver := w.record.Sealed
	if a.KeepAs != "" {
		handedOver = ""
	}
	w.record.Lost = cmp.Or(a.KeepAs, fmt.Sprintf("lost-%s-%d", time.Now().UTC().Format("20060102-150405"),
		a.Generation))
	if err := w.save(ctx); err != nil {
		return err
	}
	kept, err := w.pool.Demote(ctx, w.id, handedOver, w.record.Lost)
	if err != nil {
		return err
	}
	if kept {
		w.log.Warn("kept the data of a former primary as a snapshot", "volume", a.Key, "snapshot", w.record.Lost)
	} else {
		w.log.Info("handed a volume over to its new primary", "volume", a.Key)
		w.record.Lost = ""
		// The target of a move copies all snapshots before it confirms the final one.
		w.record.History, w.record.HistoryOf = snapshotIDs(w.disk.History()), w.record.Generation+1
	}
	w.record.Sealed = ""
	return w.save(ctx)
}

func snapshotIDs(all []pool.Snapshot) (ids []string) {
	for _, s := range all {
		ids = append(ids, s.ID)
	}
	return ids
}

// remove deletes the volume, unless it has data that no other node has and that no user has given up.
func (w *worker) remove(ctx context.Context) error {
	if !w.assignment.Deleted {
		if err := w.demote(ctx); err != nil || len(w.keeps()) > 0 {
			return err
		}
	}
	had := w.hasData()
	if err := w.locked(ctx, func() error { return w.removeOrKeep(ctx) }); err != nil {
		return err
	}
	if had {
		w.log.Info("deleted a volume's data", "volume", w.assignment.Key)
		w.m.cfg.Changed()
	}
	w.disk, w.status.Removed = pool.Volume{}, true
	return nil
}
