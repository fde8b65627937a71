package dirvolume

import (
	"context"
	"errors"
	"fmt"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/state/feature"
)

const (
	// checksPerMeasurement is how many checks of the directories pass between two measurements of each.
	checksPerMeasurement = 4
	// maxMeasurements limits the directories that are measured at the same time for no conversion.
	maxMeasurements = 4
	// conversionPollInterval is how often the leader looks for measurements that conversions wait for.
	conversionPollInterval = 100 * time.Millisecond
	// measurePatience is how long a conversion waits for a node that does not answer.
	measurePatience = 30 * time.Second
	// sizeToleranceMB is by how much a small directory must change before its new size is stored.
	sizeToleranceMB = 64
)

// MeasureForConversions has nodes measure the directories whose conversions wait for that, until ctx is canceled.
func (c *Controller) MeasureForConversions(ctx context.Context) error {
	g, ctx := errgroup.WithContext(ctx)
	g.Go(func() error {
		started := map[string]uint64{} // the ModifyIndex of each volume when its last measurement started
		for ctx.Err() == nil {
			changed := c.Store.Watch(state.KeyVolumes())
			var poll <-chan time.Time
			if c.startMeasurements(ctx, g, started) {
				poll = time.After(conversionPollInterval) // the allocations and the nodes change too often to watch
			}

			select {
			case <-ctx.Done():
			case <-changed.C():
			case <-poll:
			}
			changed.Stop()
		}
		return ctx.Err()
	})
	return g.Wait()
}

// startMeasurements starts the measurements that are due, and reports whether others wait for allocations to stop.
func (c *Controller) startMeasurements(ctx context.Context, g *errgroup.Group, started map[string]uint64) (waits bool) {
	snap := c.Store.Snapshot()
	for key, index := range started {
		if v := snap.Volume(key); v == nil || v.ModifyIndex != index {
			delete(started, key)
		}
	}

	for v := range snap.Volumes() {
		conv, n := v.Conversion, snap.Node(v.NodeID)
		switch {
		case conv == nil || conv.Measured || conv.Phase == state.ConversionCopying:
		case n == nil || started[v.Key()] != 0:
		case conv.Phase == state.ConversionStopping && len(snap.VolumeUsers(v)) > 0:
			waits = true
		default:
			started[v.Key()] = v.ModifyIndex
			g.Go(func() error { return c.measureForConversion(ctx, v, n) })
		}
	}
	return waits
}

// measureForConversion stores the size of a directory, or why there is none, unless the volume changes first.
func (c *Controller) measureForConversion(ctx context.Context, v *state.Volume, n *state.Node) error {
	note := state.NoteDirectorySize{Volume: state.VolumeRef{Key: v.Key(), ModifyIndex: v.ModifyIndex}}
	for answered := time.Now(); ; {
		if now := c.Store.Snapshot().Volume(v.Key()); now == nil || now.ModifyIndex != v.ModifyIndex {
			return nil
		}

		size, err := c.askForSize(ctx, v, n, v.Conversion.Automatic())
		switch {
		case ctx.Err() != nil:
			return ctx.Err()
		case size != nil:
			note.Size = *size
			return c.noteSize(ctx, note)
		case err == nil:
			answered = time.Now()
		case time.Since(answered) > measurePatience || errors.Is(err, errUnmeasurable):
			note.Problem = fmt.Sprintf("node %s: %s", n.Name, err)
			return c.noteSize(ctx, note)
		default:
			_ = pause.For(ctx, volumePollInterval) // the next request fails if ctx is canceled
		}
	}
}

// errUnmeasurable is a node's own failure to measure a directory.
var errUnmeasurable = errors.New("cannot measure the directory")

// askForSize returns the size of a directory, or nil while its node is still measuring it.
func (c *Controller) askForSize(ctx context.Context, v *state.Volume, n *state.Node,
	bounded bool) (*state.DirectorySize, error) {
	ctx, cancel := context.WithTimeout(ctx, volumeRequestTimeout)
	defer cancel()

	order := &api.VolumeOrder{Name: v.Key(), Dir: v.Dir, Measure: v.ModifyIndex, Bounded: bounded}
	work, err := c.Node(n.PeerAddr).TendVolume(ctx, order)
	switch {
	case err != nil:
		return nil, err
	case work.Problem != "":
		return nil, fmt.Errorf("%w: %s", errUnmeasurable, work.Problem)
	}
	return work.Size, nil
}

func (c *Controller) noteSize(ctx context.Context, note state.NoteDirectorySize) error {
	note.Term, note.Time = c.Term, c.Now()
	if err := c.Commit(ctx, note); err != nil {
		return fmt.Errorf("store the size of volume %s: %w", note.Volume.Key, err)
	}
	return nil
}

// updateDirectorySizes keeps Volume.Size close enough to predict which directories would be converted. Unless all is
// set, it measures only those without a size. A measurement that takes long is collected by a later call.
func (c *Controller) updateDirectorySizes(ctx context.Context, all bool) error {
	snap := c.Store.Snapshot()
	if snap.Level() < feature.VolumeConversion {
		return nil
	}

	var g errgroup.Group
	g.SetLimit(maxMeasurements)
	for v := range snap.Volumes() {
		isDue := v.Pool == nil && v.Conversion == nil && !v.ConversionFailed && (all || v.Size == nil)
		if !isDue {
			continue
		}
		if _, err := snap.Convertible(v.Key()); err != nil {
			continue
		}

		g.Go(func() error {
			size, _ := c.askForSize(ctx, v, snap.Node(v.NodeID), true) // a conversion reports the error
			if size == nil || (v.Size != nil && !differsInEffect(*v.Size, *size)) {
				return ctx.Err()
			}
			ref := state.VolumeRef{Key: v.Key(), ModifyIndex: v.ModifyIndex}
			return c.noteSize(ctx, state.NoteDirectorySize{Volume: ref, Size: *size})
		})
	}
	return g.Wait()
}

func differsInEffect(a, b state.DirectorySize) bool {
	growth := b.MinCapacityMB() - a.MinCapacityMB()
	return a.Small() != b.Small() || (b.Small() && max(growth, -growth) > sizeToleranceMB)
}
