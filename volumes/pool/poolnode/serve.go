package poolnode

import (
	"context"
	"errors"
	"io"
	"slices"
	"time"

	"golang.org/x/time/rate"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/volumes/pool"
)

const (
	// rateBurst is the amount of data that the rate limit lets pass at once.
	rateBurst = 256 << 10
	// serveWait is how long a request waits for the primary to get the assignment that the replica already has.
	serveWait = 2 * time.Second
	// absentReplicaGrace is how long the primary keeps the base of a replica that has stopped pulling. A replica that
	// returns later compares all blocks.
	absentReplicaGrace = time.Hour
	// maxReaders limits the replicas whose bases a primary keeps. It leaves space for those that have been replaced.
	maxReaders = 256
)

// reader is a replica from its primary's point of view.
type reader struct {
	bases   []string // IDs of the snapshots that it has or is receiving
	offered string   // ID of a snapshot that was announced with another volume of the unit
	active  int      // requests in progress
	seen    time.Time
}

// SendDelta writes the changes that a replica lacks. The caller has checked that the replica may read the volume.
func (m *Manager) SendDelta(ctx context.Context, id string, req *api.PoolDeltaRequest, w io.Writer) error {
	have := &pool.Request{Snapshot: req.Snapshot, Bases: req.Bases, HashBlock: req.HashBlock, Hashes: req.Hashes}
	if err := have.Validate(); err != nil {
		return api.NewError(api.CodeInvalid, "", "%s", err)
	}
	v, done, err := m.addReader(ctx, id, req)
	if err != nil {
		return api.NewError(api.CodeUnavailable, "", "%s", err)
	}
	defer done()

	var name string
	var unit map[string]string
	if req.Snapshot == "" {
		name, unit, err = v.checkpoint(ctx, req)
	} else {
		err = v.claimOffer(ctx, req)
	}
	if err != nil {
		v.wakeUp() // the file system may have errors
		return api.NewError(api.CodeUnavailable, "", "%s", err)
	}

	limit := rate.Inf
	if n := m.cfg.Rate(); n > 0 {
		limit = rate.Limit(n)
	}
	m.limiter.SetLimit(limit)
	err = m.pool.SendWithUnit(ctx, id, name, unit, have, &limitedWriter{ctx, m, w})
	if errors.Is(err, pool.ErrNotFound) {
		return api.NewError(api.CodeNotFound, "", "%s", err)
	}
	return err
}

// checkSource returns an error unless the node may serve a replica of the given generation. The caller holds
// Manager.mu.
func (v *volume) checkSource(generation uint64) error {
	if v == nil {
		return errUnassigned
	}
	if err := v.checkPrimary(); err != nil {
		return err
	}
	if v.assignment.Generation != generation {
		return errors.New("the volume's primary node has changed")
	}
	return nil
}

// addReader keeps the receiver's bases of all volumes of a unit until done is called.
func (m *Manager) addReader(ctx context.Context, id string,
	req *api.PoolDeltaRequest) (v *volume, done func(), err error) {
	var readers []*reader
	err = m.await(ctx, serveWait, func() error {
		v = m.volumes[id]
		if err := v.checkSource(req.Generation); err != nil {
			return err
		}
		if v.readers[req.Receiver] == nil && len(v.readers) > maxReaders {
			return errors.New("too many nodes are replicating the volume")
		}
		for _, other := range m.unitLocked(id) {
			r := m.volumes[other].reader(req.Receiver)
			r.active++
			readers = append(readers, r)
		}
		return nil
	})

	return v, func() {
		m.mu.Lock()
		defer m.mu.Unlock()
		for _, r := range readers {
			r.active, r.seen = r.active-1, time.Now()
		}
	}, err
}

// reader returns the reader on a node, and adds it if it is new. The caller holds Manager.mu.
func (v *volume) reader(nodeID string) *reader {
	if v.readers[nodeID] == nil {
		v.readers[nodeID] = &reader{seen: time.Now()}
	}
	return v.readers[nodeID]
}

// checkpoint captures the present state of the volume's unit, and keeps it for the receiver. It returns the name of
// the volume's own snapshot and, if there are several, the IDs of all by volume ID.
func (v *volume) checkpoint(ctx context.Context,
	req *api.PoolDeltaRequest) (name string, ids map[string]string, err error) {
	m := v.m
	err = m.withUnit(ctx, v.id, req.Generation, (*volume).checkSettled, func(unit []*volume) error {
		m.mu.Lock()
		r := v.reader(req.Receiver)
		r.bases, r.offered = slices.Clone(req.Bases[:min(1, len(req.Bases))]), ""
		m.mu.Unlock()
		if err := v.pruneBases(ctx); err != nil {
			return err
		}

		snapshots, err := m.pool.CheckpointAll(ctx, volumeIDs(unit))
		if err != nil {
			return err
		}

		m.mu.Lock()
		defer m.mu.Unlock()
		ids = map[string]string{}
		for i, s := range snapshots {
			ids[unit[i].id] = s.ID
			if unit[i] == v {
				name, r.bases = s.Name, append(r.bases, s.ID)
			} else {
				unit[i].reader(req.Receiver).offered = s.ID
			}
		}
		return nil
	})
	if len(ids) == 1 {
		ids = nil
	}
	return name, ids, err
}

// claimOffer makes the requested snapshot the receiver's next base, if checkpoint has announced it.
func (v *volume) claimOffer(ctx context.Context, req *api.PoolDeltaRequest) error {
	v.m.mu.Lock()
	r := v.reader(req.Receiver)
	claimed := r.offered == req.Snapshot
	if claimed {
		r.bases, r.offered = append(slices.Clone(req.Bases[:min(1, len(req.Bases))]), req.Snapshot), ""
	}
	v.m.mu.Unlock()

	if !claimed {
		return nil
	}
	return v.locked(ctx, func() error { return v.pruneBases(ctx) })
}

// pruneBases deletes the snapshots that no replica needs as the base of a delta. The caller holds the volume's lock.
func (v *volume) pruneBases(ctx context.Context) error {
	disk, err := v.m.pool.Volume(ctx, v.id)
	if err != nil {
		return err
	}
	return v.m.pool.PruneBases(ctx, v.id, v.neededBases(disk)...)
}

func (v *volume) neededBases(disk pool.Volume) (keep []string) {
	v.m.mu.Lock()
	defer v.m.mu.Unlock()
	a := v.assignment
	if a == nil || a.Role != state.PoolPrimary {
		return snapshotIDs(disk.Snapshots)
	}
	// After a restart or a promotion, the replicas need some time to say which snapshots they have.
	if !v.inherited {
		v.inherited = true
		v.readers[""] = &reader{bases: snapshotIDs(disk.Snapshots), seen: time.Now()}
	}
	for id, r := range v.readers {
		grace := a.Policy.MaxLag()
		if id != "" && a.Policy.Replicas > 0 || r.offered != "" {
			grace += absentReplicaGrace
		}
		if r.active == 0 && time.Since(r.seen) > grace {
			delete(v.readers, id)
		} else {
			keep = append(append(keep, r.bases...), r.offered)
		}
	}
	if final, ok := disk.Replicated(); ok && a.Seal {
		keep = append(keep, final.ID)
	}
	return keep
}

// limitedWriter applies the node's rate limit.
type limitedWriter struct {
	ctx context.Context
	m   *Manager
	w   io.Writer
}

// Write implements io.Writer.
func (l *limitedWriter) Write(p []byte) (written int, err error) {
	for chunk := range slices.Chunk(p, rateBurst) {
		if err := l.m.limiter.WaitN(l.ctx, len(chunk)); err != nil {
			return written, err
		}
		n, err := l.w.Write(chunk)
		written += n
		l.m.counters.sent.Add(uint64(n))
		if err != nil {
			return written, err
		}
	}
	return written, nil
}
