package backupleader

import (
	"context"
	"reflect"
	"slices"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/state"
)

const (
	maxFollows = 3
	// moveWait limits the wait for the last step of a move, during which no node serves a pool volume.
	moveWait = 30 * time.Second
	movePoll = 200 * time.Millisecond
)

// followUnit is like saveUnit, but tries again if a volume has been moved or deleted since the backup began. Neither is
// a failure, and a backup may take hours.
func (s *Service) followUnit(ctx context.Context, l *location, u unit, previous history) ([]state.BackupVolume, error) {
	report := s.countBytes(u)
	for attempt := 0; len(u) > 0; attempt++ {
		saved, err := s.saveUnit(ctx, l, u, previous, report)
		if err == nil || ctx.Err() != nil || ofLocation(err) || attempt == maxFollows {
			return saved, err
		}

		moved := s.awaitMove(ctx, u)
		now := u.locate(s.cfg.Store.Snapshot())
		if !moved && reflect.DeepEqual(now, u) {
			return nil, err
		}
		u = now
	}
	return nil, nil
}

// awaitMove reports whether a move of a unit's pool volumes was in progress and has ended.
func (s *Service) awaitMove(ctx context.Context, u unit) (moved bool) {
	ctx, cancel := context.WithTimeout(ctx, moveWait)
	defer cancel()
	moving := func(src source) bool {
		v := s.cfg.Store.Snapshot().Volume(src.entry.Key)
		return v != nil && v.Pool != nil && v.Pool.Move != nil
	}

	for ; slices.ContainsFunc(u, moving); moved = true {
		if pause.For(ctx, movePoll) != nil {
			return false
		}
	}
	return moved
}

// locate returns the volumes of a unit that still exist, as they are now.
func (u unit) locate(snap *state.Snapshot) (now unit) {
	for _, old := range u {
		switch v := snap.Volume(old.entry.Key); {
		case old.entry.Type == api.VolumeTypeNamed || snap.AwaitsData(old.entry.Key):
			now = append(now, old)
		case v != nil && !v.Deleted && v.CreateIndex == old.created:
			src := rowSource(snap, v)
			src.entry.Repository, src.entry.Unit = old.entry.Repository, old.entry.Unit
			now = append(now, src)
		}
	}
	return now
}
