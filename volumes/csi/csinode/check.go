package csinode

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/docker/go-units"
	"google.golang.org/grpc/codes"

	"github.com/drover-io/drover/internal/panics"
	"github.com/drover-io/drover/runtime"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/status/condition"
	"github.com/drover-io/drover/volumes/csi"
)

const (
	// checkInterval is how often mounts are checked.
	checkInterval = 10 * time.Second
	// claimInterval is how often the servers are asked whether a mounted volume was expanded or detached.
	claimInterval = 30 * time.Second
)

// checkLoop checks each volume in its own goroutine, so that an unresponsive one does not delay the others.
func (m *Manager) checkLoop(ctx context.Context) {
	var wg sync.WaitGroup
	defer panics.Wait(&wg)
	claimed := time.Now()
	var failing map[attempt]error
	for {
		var due <-chan time.Time
		if len(m.find(func(*volume) bool { return true })) > 0 {
			due = time.After(checkInterval)
		}
		select {
		case <-ctx.Done():
			return
		case <-due:
		case <-m.checkNow:
		}
		failing = m.observeFailures(ctx, failing)
		withClaims := time.Since(claimed) >= claimInterval
		if withClaims {
			claimed = time.Now()
		}
		m.mu.Lock()
		for name, v := range m.volumes {
			if !m.checking[name] {
				m.checking[name] = true
				wg.Go(func() { m.checkVolume(ctx, v, withClaims) })
			}
		}
		m.mu.Unlock()
	}
}

func (m *Manager) checkVolume(ctx context.Context, v *volume, withClaims bool) {
	for _, id := range slices.Sorted(maps.Keys(v.Targets)) {
		t := v.Targets[id]
		if t.Abandoned {
			m.checkAbandoned(ctx, v, t.Use, withClaims)
		}
		if !t.Verified && !t.Broken {
			continue // no task has the volume
		}
		condition.ObserveVolume(ctx, t.Use.Key, "expand its file system", condition.Failure(v.ExpandError))

		broken := t.Broken || lost(m.inspect(ctx, v, v.targetPath(id)))
		if !broken && !withClaims {
			continue
		}
		switch err := m.refresh(ctx, v, t.Use, broken); {
		case err == nil || ctx.Err() != nil:
		case broken:
			// No condition: the tasks are restarted, and wait for the volume with this reason.
			m.log.Warn("cannot mount a broken volume again", "volume", t.Use.Key, "alloc", id, "error", err)
		default:
			m.log.Debug("cannot refresh a claim", "volume", t.Use.Key, "alloc", id, "error", err)
		}
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	delete(m.checking, v.Name)
}

// refresh mounts a broken volume again or expands a working one, and stops tasks that have lost their claim.
func (m *Manager) refresh(ctx context.Context, v *volume, use runtime.VolumeUse, broken bool) error {
	claim, err := m.claim(ctx, use)
	if err == nil && volumeName(use.Key, claim.UID) != v.Name {
		return errors.New("the volume was replaced by another of the same name")
	}
	if err == nil && !broken {
		m.measure(ctx, v, use, claim)
		if claim.ExpandTo <= v.ExpandedTo {
			return nil
		}
	}
	var plugin nodePlugin
	if err == nil {
		plugin, err = m.awaitNodePlugin(ctx, v.Plugin, false)
	}
	if err != nil && !broken && !errors.Is(err, runtime.ErrNotRetryable) {
		return err
	}
	op, unlock, lockErr := m.begin(ctx, v, plugin)
	if lockErr != nil {
		return lockErr
	}
	defer unlock()
	if t := op.v.Targets[use.AllocID]; !t.Verified && !t.Broken {
		return nil // it was released in the meantime
	}
	if err == nil {
		err = op.mount(m.life, use.AllocID, claim)
	}
	if err != nil && ctx.Err() == nil {
		op.giveUp(ctx, use, err)
	}
	return err
}

// giveUp restarts the tasks of a volume that does not work or is no longer theirs. They then wait in Mount with the
// reason, or fail, instead of appearing to be healthy.
func (op *operation) giveUp(ctx context.Context, use runtime.VolumeUse, cause error) {
	refused := errors.Is(cause, runtime.ErrNotRetryable)
	if !refused && !op.v.Targets[use.AllocID].Broken &&
		!lost(op.m.inspect(ctx, op.v, op.v.targetPath(use.AllocID))) {
		return
	}
	reason := fmt.Sprintf("volume %q stopped working", use.Name)
	if refused {
		reason = fmt.Sprintf("volume %q was detached from this node", use.Name)
	}
	op.m.runner.RestartForVolume(use, reason)
	op.v.update(use.AllocID, func(t *target) { t.Verified, t.Broken = false, false })
	op.m.saveBestEffort(op.v)
}

// expand grows the file system if the volume was expanded. A failure does not keep tasks from running.
func (op *operation) expand(ctx context.Context, allocID string, claim *state.CSIMount) {
	if claim.ExpandTo <= op.v.ExpandedTo || claim.ReadOnly || !op.plugin.Capabilities.Has(csi.CapExpand) {
		return
	}
	use, size := op.v.Targets[allocID].Use, units.BytesSize(float64(claim.ExpandTo))
	err := op.plugin.Expand(ctx, op.request(allocID, claim), claim.ExpandTo)
	final := csi.Permanent(err) || csi.Code(err) == codes.FailedPrecondition
	switch {
	case ctx.Err() != nil:
		return
	case err == nil:
		op.m.runner.VolumeEvent(use, fmt.Sprintf("the file system of volume %q was expanded to %s", use.Name, size))
	default:
		op.m.log.Warn("cannot expand a volume", "volume", use.Key, "error", err, "retrying", !final)
		op.m.runner.VolumeEvent(use, fmt.Sprintf("cannot expand the file system of volume %q to %s: %v", use.Name,
			size, err))
	}

	op.v.ExpandError = ""
	if err != nil {
		op.v.ExpandError = err.Error()
	}
	if err == nil || final {
		op.v.ExpandedTo = claim.ExpandTo
	}
	op.m.saveBestEffort(op.v)
}
