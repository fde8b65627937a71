package backupnode

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/internal/errs"
	"github.com/drover-io/drover/state/cause"
	"github.com/drover-io/drover/volumes"
	"github.com/drover-io/drover/volumes/pool"
)

// checkRestore returns why a volume could not be restored once it is unused.
func (m *Manager) checkRestore(ctx context.Context, req *api.VolumeDataRequest) error {
	p := m.Pools.Pool()
	return m.Pools.WithPrimary(req.PoolID, req.Generation, func(api.PoolAssignment) error {
		v, err := p.Volume(ctx, req.PoolID)
		if err != nil {
			return err
		}
		return errs.First(checkSource(v, req), checkManualLimit(v), m.checkShare(ctx, req),
			p.CheckRestore(ctx, req.PoolID, req.Snapshot, strings.Fields(req.With)))
	})
}

// checkSource returns an error if a request has the ID of a snapshot, and its name stands for other contents or none.
func checkSource(v pool.Volume, req *api.VolumeDataRequest) error {
	matches := func(s pool.Snapshot) bool { return s.Name == req.Snapshot && s.ID == req.SnapshotID }
	if req.SnapshotID == "" || slices.ContainsFunc(v.Snapshots, matches) {
		return nil
	}
	return fmt.Errorf("snapshot %s: %w", req.Snapshot, pool.ErrNotFound)
}

// keptSnapshot returns the snapshot in which an earlier attempt of the leader's restore has kept the contents.
func keptSnapshot(v pool.Volume, req *api.VolumeDataRequest) (s pool.Snapshot, found bool) {
	i := slices.IndexFunc(v.Snapshots, func(s pool.Snapshot) bool { return s.Name == req.KeepAs })
	if req.Restore == 0 || i < 0 {
		return s, false
	}
	return v.Snapshots[i], true
}

// restoreError is like apiError. It tells the leader if its restore cannot succeed, and has changed nothing.
func (m *Manager) restoreError(ctx context.Context, req *api.VolumeDataRequest, err error) error {
	converted, isAPI := errors.AsType[*api.Error](apiError(req, err))
	lasting := slices.ContainsFunc([]error{pool.ErrNotFound, pool.ErrNoSpace, volumes.ErrTooLarge},
		func(target error) bool { return errors.Is(err, target) })
	if !isAPI || req.Restore == 0 || !(lasting || converted.Cause == cause.SnapshotLimit) {
		return apiError(req, err)
	}

	v, err := m.Pools.Pool().Volume(ctx, req.PoolID)
	if _, touched := keptSnapshot(v, req); err == nil && !touched {
		converted.Cause = cause.Unrestorable
	}
	return converted
}
