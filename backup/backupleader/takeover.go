package backupleader

import (
	"context"
	"errors"

	"github.com/drover-io/drover/backup/store"
	"github.com/drover-io/drover/state"
)

// takeOver makes this cluster the location's writer. If its marker does not fit, it revokes the old one. That stops the
// former writer just as well: it completes no backup that could rely on the data that this cluster then prunes.
func (l *location) takeOver(ctx context.Context, next *state.BackupSettings) error {
	defer l.fence.restart()

	err := l.writeMarker(ctx, next.Writer)
	next.MarkerPending = errors.Is(err, store.ErrFull)
	if next.MarkerPending {
		return store.RevokeMarker(ctx, l.store)
	}
	return err
}

// finishTakeover stores a pending marker. It gives up the takeover if another cluster has stored one first.
func (s *Service) finishTakeover(ctx context.Context, l *location) error {
	if !l.settings.MarkerPending || l.settings.Paused {
		return nil
	}

	writer, err := l.writer(ctx)
	switch {
	case err != nil:
		return err
	case writer == "":
		return l.errEmptied()
	case writer == l.settings.Writer:
		if err := l.writeMarker(ctx, writer); err != nil {
			return err
		}
		l.fence.restart() // until now, another cluster with a pending marker was also allowed to delete
		if err := l.fence.wait(ctx); err != nil {
			return err
		}
	}

	l.settings.MarkerPending = false
	return s.update(ctx, l, func(next *state.BackupSettings) { next.MarkerPending = false })
}

// checkWriter is like checkMarker, but first stores a pending marker if it fits.
func (s *Service) checkWriter(ctx context.Context, l *location) error {
	if err := s.finishTakeover(ctx, l); err != nil && !errors.Is(err, store.ErrFull) {
		return err
	}
	return l.checkMarker(ctx)
}
