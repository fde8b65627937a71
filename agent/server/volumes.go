package server

import (
	"context"
	"fmt"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/state"
)

const (
	// tendEvery is the pause between questions to a node that works on a volume, beside the moment that it takes to
	// answer; also after a failure.
	tendEvery = time.Second
	// tendAsk bounds a question.
	tendAsk = 10 * time.Second
	// copyTries is how often a copy that broke off is begun before it is given up.
	copyTries = 5
	// maxTended bounds the volumes that are worked on at a time.
	maxTended = 64
)

// tender has nodes do what the volumes' rows say is to be done. It remembers only how often copies broke off: a new
// leader goes on from the rows.
type tender struct {
	*term
	mu     sync.Mutex
	broken map[string]int // by directory
}

// fails counts how often a copy broke off.
func (d *tender) fails(dir string) int {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.broken[dir]++
	return d.broken[dir]
}

// tendVolumes works on volumes until ctx ends.
func (t *term) tendVolumes(ctx context.Context) error {
	d := &tender{term: t, broken: map[string]int{}}
	for {
		changed := t.s.store.Watch(state.KeyVolumes(), state.KeyNodes())
		busy, err := d.round(ctx)
		if err == nil && busy {
			err = pause.For(ctx, tendEvery)
		} else if err == nil {
			select {
			case <-ctx.Done():
				err = ctx.Err()
			case <-changed.C():
			}
		}
		changed.Stop()
		if err != nil {
			return err
		}
	}
}

// round asks each node once that has something to do. busy is true when it is to be asked again.
func (d *tender) round(ctx context.Context) (busy bool, err error) {
	snap := d.s.store.Snapshot()
	var g errgroup.Group
	g.SetLimit(maxTended)
	for v := range snap.Volumes() {
		for _, job := range chores(snap, v) {
			busy = true
			g.Go(func() error { return d.do(ctx, job) })
		}
	}
	return busy, g.Wait()
}

// chore is a question to a node, or what is known without it.
type chore struct {
	addr  string
	order api.VolumeOrder
	known *state.TendVolume
}

// chores are what is to be done about a volume. What concerns a node that is away waits for it, but for a copy: the
// volume then stays where it is.
func chores(snap *state.Snapshot, v *state.Volume) (out []chore) {
	if c := v.Copy; c != nil {
		job := chore{order: api.VolumeOrder{Name: v.Key(), Dir: c.Dir, Mode: v.Mode, UID: v.UID, GID: v.GID}}
		to, from := snap.Node(c.NodeID), snap.Node(v.NodeID)
		if from != nil {
			job.order.FromAddr = from.PeerAddr
			job.order.FromDir = v.Dir
		}
		switch {
		case to != nil && to.Status == state.NodeStatusReady:
			job.addr = to.PeerAddr
			out = append(out, job)
		case to == nil || v.NodeID != "" && to.Status == state.NodeStatusDown:
			job.known = &state.TendVolume{Problem: "the node that it was to be copied to is down"}
			out = append(out, job)
		}
	}
	for _, old := range v.Old {
		job := chore{order: api.VolumeOrder{Name: v.Key(), Dir: old.Dir, Remove: true, Named: old.Named()}}
		switch n := snap.Node(old.NodeID); {
		case n == nil:
			job.known = &state.TendVolume{Gone: true}
		case n.Status != state.NodeStatusReady:
			continue
		default:
			job.addr = n.PeerAddr
		}
		out = append(out, job)
	}
	return out
}

// do asks a node, and stores what is new.
func (d *tender) do(ctx context.Context, job chore) error {
	news := job.known
	if news == nil {
		ask, cancel := context.WithTimeout(ctx, tendAsk)
		defer cancel()
		work, err := d.s.peers.To(job.addr).TendVolume(ask, &job.order)
		if err != nil {
			d.log.Debug("no answer about a volume", "volume", job.order.Name, "node", job.addr, "error", err)
			return ctx.Err()
		}
		if news = d.heard(&job.order, work); news == nil {
			return nil
		}
	}
	news.Term, news.Name, news.Dir, news.Time = d.number, job.order.Name, job.order.Dir, d.clock.Now()
	if _, _, err := d.s.commit(ctx, *news); err != nil {
		return fmt.Errorf("store how volume %s stands: %w", news.Name, err)
	}
	return nil
}

// heard is what a node's answer means for the volume; nil is nothing new.
func (d *tender) heard(order *api.VolumeOrder, work *api.VolumeWork) *state.TendVolume {
	switch {
	case order.Remove && work.Done:
		return &state.TendVolume{Gone: true}
	case order.Remove:
		if work.Problem != "" {
			d.log.Warn("cannot remove a volume's data", "volume", order.Name, "dir", order.Dir, "error", work.Problem)
		}
		return nil
	case work.Done:
		return &state.TendVolume{Path: work.Path, Capacity: work.Capacity}
	case work.Problem != "" && work.Again && d.fails(order.Dir) < copyTries:
		return nil
	case work.Problem != "":
		return &state.TendVolume{Problem: work.Problem}
	case work.Total == 0:
		return nil
	}
	return &state.TendVolume{Copied: work.Copied, Total: work.Total}
}
