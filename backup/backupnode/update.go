package backupnode

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/volumes/pool"
)

// keepUpdateSnapshots is how many snapshots the deployments of one job leave on a volume, unless the request states
// a limit.
const keepUpdateSnapshots = 3

// takeForUpdate takes the snapshots of a unit for a deployment, and then deletes the job's surplus ones.
func (m *Manager) takeForUpdate(ctx context.Context, req *api.VolumeDataRequest) (out []api.VolumeSnapshot, err error) {
	err = m.Pools.WithUnit(req.PoolID, req.Generation, func(ids []string) error {
		except := strings.Fields(req.Except)
		ids = slices.DeleteFunc(slices.Clone(ids), func(id string) bool { return slices.Contains(except, id) })
		taken, err := m.replaceUpdateSnapshots(ctx, req, ids)
		if err != nil {
			return err
		}

		for i, s := range taken {
			out = append(out, api.VolumeSnapshot{ID: s.ID, Name: s.Name, Time: s.Time.UnixNano(), PoolID: ids[i]})
			if err := m.pruneUpdateSnapshots(ctx, ids[i], s, req); err != nil {
				m.Log.Warn("cannot delete the snapshots of earlier updates", "volume", req.Key, "error", err)
			}
		}
		return nil
	})
	return out, err
}

// replaceUpdateSnapshots takes snapshots of volumes at one instant, in place of those that the deployment has already.
func (m *Manager) replaceUpdateSnapshots(ctx context.Context, req *api.VolumeDataRequest,
	ids []string) ([]pool.Snapshot, error) {
	p := m.Pools.Pool()
	earlier := make([]pool.Snapshot, len(ids))
	var others []pool.Snapshot
	for i, id := range ids {
		v, err := p.Volume(ctx, id)
		if err != nil {
			return nil, err
		}
		for _, s := range v.Snapshots {
			if s.Deployment == req.Deployment && s.Kind == pool.Scheduled {
				earlier[i] = s
			} else {
				others = append(others, s)
			}
		}
	}

	// A request that is repeated or arrives late must change nothing, because the new version may be running by now.
	if slices.ContainsFunc(earlier, func(s pool.Snapshot) bool { return s.Index >= req.Index }) {
		if slices.ContainsFunc(earlier, func(s pool.Snapshot) bool { return s.Index != req.Index }) {
			return nil, api.NewError(api.CodeConflict, "", "the request is out of date")
		}
		return earlier, nil
	}

	// The name may belong to a user, to a purged job or to a job in another namespace.
	name := numbered(req.Snapshot, others)
	like := pool.Snapshot{
		Name: name, Kind: pool.Scheduled, Schedule: "updates of " + req.Job,
		Deployment: req.Deployment, Index: req.Index,
		Replace: slices.ContainsFunc(earlier, func(s pool.Snapshot) bool { return s.Name == name }),
	}
	if req.Limit > 0 { // the version may start before an assignment lists the snapshot
		like.Protection = pool.Pinned
	}
	taken, err := p.SnapshotAll(ctx, ids, like)

	for i, s := range earlier {
		if err == nil && s.Name != "" && s.Name != name {
			err = p.DeleteSnapshot(ctx, ids[i], s.Name)
		}
	}
	return taken, err
}

// pruneUpdateSnapshots deletes those of a job's snapshots that the newest one makes surplus. Names that come first in
// req.Keep are deleted last, and the others from the oldest on. A late request spares those of later requests.
func (m *Manager) pruneUpdateSnapshots(ctx context.Context, id string, newest pool.Snapshot,
	req *api.VolumeDataRequest) error {
	p, keep := m.Pools.Pool(), strings.Fields(req.Keep)
	v, err := p.Volume(ctx, id)
	older := slices.DeleteFunc(byTime(v.Snapshots), func(s pool.Snapshot) bool {
		return s.Kind != pool.Scheduled || s.Schedule != newest.Schedule || s.ID == newest.ID || s.Index > newest.Index
	})

	rank := func(s pool.Snapshot) int {
		if i := slices.Index(keep, s.Name); i >= 0 {
			return i
		}
		return len(keep)
	}
	slices.Reverse(older)
	slices.SortStableFunc(older, func(a, b pool.Snapshot) int { return cmp.Compare(rank(a), rank(b)) })

	for _, s := range older[min(len(older), cmp.Or(max(req.Limit, 0), keepUpdateSnapshots)-1):] {
		if e := p.DeleteSnapshot(ctx, id, s.Name); e != nil && !errors.Is(e, pool.ErrNotFound) {
			err = errors.Join(err, fmt.Errorf("snapshot %s: %w", s.Name, e))
		}
	}
	return err
}
