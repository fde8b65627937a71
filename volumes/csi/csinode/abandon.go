package csinode

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/runtime"
	"github.com/drover-io/drover/status/condition"
)

// releasedPatience is how long the plugin gets to unmount a volume that the servers have released. It exceeds
// pluginWait.
const releasedPatience = 15 * time.Second

// releaseOrAbandon unmounts a volume through its plugin. If that fails or hangs and the servers have released the
// volume, it lets the allocation end regardless.
func (m *Manager) releaseOrAbandon(ctx context.Context, v *volume, use runtime.VolumeUse) error {
	released := func(ctx context.Context) bool { return m.cfg.Released != nil && m.cfg.Released(ctx, use) }
	callCtx, cancel := context.WithCancel(m.life)
	var watcher sync.WaitGroup
	watcher.Go(func() {
		for pause.For(callCtx, releasedPatience) == nil {
			if released(callCtx) {
				cancel()
			}
		}
	})
	cause := m.release(ctx, callCtx, v, use.AllocID)
	if cause != nil && callCtx.Err() != nil {
		cause = errors.New("the CSI plugin has not responded")
	}
	cancel()
	watcher.Wait()
	if cause == nil || !released(ctx) {
		return cause
	}

	op, unlock, err := m.begin(ctx, v, nodePlugin{})
	if err != nil {
		return err
	}
	defer unlock()

	outcome := "the node has unmounted it, but the plugin may still hold its device"
	if err := op.unmountDirectly(ctx, use.AllocID); err != nil {
		outcome = "it is still mounted: " + err.Error()
	}
	op.v.update(use.AllocID, func(t *target) { t.Abandoned = true })
	m.saveBestEffort(op.v)
	m.runner.VolumeEvent(use, fmt.Sprintf("volume %q was released without its plugin; %s (%v)", use.Name, outcome,
		cause))
	return nil
}

// unmountDirectly removes an allocation's mounts without the plugin, and the staging mount unless others need it. It
// never unmounts lazily, which would hide a file system that is still in use.
func (op *operation) unmountDirectly(ctx context.Context, allocID string) error {
	paths := []string{op.v.targetPath(allocID)}
	if !op.v.hasOther(allocID, func(t target) bool { return t.Published && !t.Abandoned }) {
		paths = append(paths, op.v.stagingPath())
	}

	for _, rel := range paths {
		mounts, err := op.m.cfg.Host.Mounts(op.m.hostPath(op.v, rel))
		if err != nil {
			return err
		}
		for _, mount := range mounts {
			if err := op.m.cfg.Host.Unmount(ctx, mount.Path); err != nil {
				return err
			}
		}
	}
	return nil
}

// checkAbandoned removes or reports the mounts of an abandoned target. With callPlugin it also repeats the calls.
func (m *Manager) checkAbandoned(ctx context.Context, v *volume, use runtime.VolumeUse, callPlugin bool) {
	op, unlock, err := m.begin(ctx, v, nodePlugin{})
	if err != nil {
		return
	}
	if op.v.Targets[use.AllocID].Abandoned {
		err = op.unmountDirectly(ctx, use.AllocID)
	}
	unlock()
	condition.ObserveVolume(ctx, use.Key, fmt.Sprintf("remove the mount that allocation %.8s has left", use.AllocID),
		err)
	if !callPlugin {
		return
	}

	ctx, cancel := context.WithTimeout(ctx, releasedPatience)
	defer cancel()
	if err := m.release(ctx, ctx, v, use.AllocID); err != nil {
		m.log.Debug("the plugin has not released an abandoned volume", "volume", use.Key, "error", err)
	}
}
