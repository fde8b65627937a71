package csinode

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"

	"google.golang.org/grpc/codes"

	"github.com/drover-io/drover/runtime"
	"github.com/drover-io/drover/status/condition"
	"github.com/drover-io/drover/volumes/csi"
)

// Unmount implements runtime.VolumeBackend. The last allocation on the node also unstages the volume.
func (m *Manager) Unmount(ctx context.Context, use runtime.VolumeUse) error {
	var err error
	for _, v := range m.recordsOf(use) {
		err = errors.Join(err, m.releaseOrAbandon(ctx, v, use))
	}

	m.noteResult(workMount, use, nil)
	if ctx.Err() == nil && m.noteResult(condition.WorkUnmount, use, err) {
		m.runner.VolumeEvent(use, fmt.Sprintf("cannot unmount volume %q, retrying: %v", use.Name, err))
	}
	return err
}

// UnmountAll implements runtime.PluginHost.
func (m *Manager) UnmountAll(ctx context.Context, p runtime.PluginTask) error {
	volumes := m.find(func(v *volume) bool { return v.Plugin == keyOf(p) })
	errs := make([]error, len(volumes))
	var wg sync.WaitGroup
	for i, v := range volumes {
		wg.Go(func() {
			for _, id := range slices.Sorted(maps.Keys(v.Targets)) {
				errs[i] = errors.Join(errs[i], m.release(ctx, ctx, v, id))
			}
		})
	}
	wg.Wait()
	return errors.Join(errs...)
}

// release removes an allocation's target from a volume. ctx limits the waiting, and callCtx the calls.
func (m *Manager) release(ctx, callCtx context.Context, v *volume, allocID string) error {
	var plugin nodePlugin
	var unavailable error
	if v.Targets[allocID].Published || v.Staged {
		plugin, unavailable = m.awaitNodePlugin(ctx, v.Plugin, true)
	}
	op, unlock, err := m.begin(ctx, v, plugin)
	if err != nil {
		return err
	}
	defer unlock()
	if t, ok := op.v.Targets[allocID]; !ok || t.Abandoned != v.Targets[allocID].Abandoned {
		return nil
	}
	op.v.update(allocID, func(t *target) { t.Verified, t.Broken = false, false }) // so that it is not mounted again
	m.saveBestEffort(op.v)
	last := !op.v.hasOther(allocID, func(t target) bool { return !t.Abandoned })
	if plugin.Transport == nil && op.v.BootID != m.cfg.BootID { // the reboot has undone everything
		if m.hasNodePlugin(v.Plugin) { // except for the records of a plugin that is slow to start
			op.v.update(allocID, func(t *target) { t.Abandoned = true })
			m.saveBestEffort(op.v)
			return nil
		}
		op.v.update(allocID, func(t *target) { t.Published = false })
		op.v.Staged = op.v.Staged && !last
	}
	err = op.unpublish(callCtx, allocID)
	if err == nil && last {
		err = op.unstage(callCtx)
	}
	if errors.Is(err, errNoPlugin) {
		return cmp.Or(unavailable, err)
	}
	if err != nil {
		return err
	}
	delete(op.v.Targets, allocID)
	m.saveBestEffort(op.v)
	return nil
}

var errNoPlugin = errors.New("waiting for the CSI plugin")

func (op *operation) unpublish(ctx context.Context, allocID string) error {
	rel := op.v.targetPath(allocID)
	err := op.undo(ctx, rel, op.v.Targets[allocID].Published, op.plugin.Unpublish)
	if err == nil {
		op.v.update(allocID, func(t *target) { t.Published = false })
		op.m.saveBestEffort(op.v)
	}
	return err
}

func (op *operation) unstage(ctx context.Context) error {
	err := op.undo(ctx, op.v.stagingPath(), op.v.Staged, op.plugin.Unstage)
	if err == nil {
		op.v.Staged, op.v.ExpandedTo = false, 0
		op.m.saveBestEffort(op.v)
	}
	return err
}

// undo makes the call that unmounts rel if it is due or something is mounted there, and removes the directory.
func (op *operation) undo(ctx context.Context, rel string, due bool,
	call func(ctx context.Context, volumeID, path string) error) error {
	host, path := op.m.cfg.Host, op.m.hostPath(op.v, rel)
	mounts, err := host.Mounts(path)
	if err != nil {
		return err
	}
	if due || len(mounts) > 0 {
		if op.plugin.Transport == nil {
			return errNoPlugin
		}
		for _, mount := range mounts { // many plugins fail when they cannot stat the path
			if errors.Is(host.Check(ctx, mount.Path), csi.ErrDeadMount) {
				if err := host.Unmount(ctx, mount.Path); err != nil {
					return err
				}
			}
		}
		if err := op.verifyUndone(ctx, path, call(ctx, op.v.ExternalID, op.pluginPath(rel))); err != nil {
			return err
		}
	}
	op.m.dirsMu.Lock()
	defer op.m.dirsMu.Unlock()
	removeEmpty(op.m.pluginDir(op.v.Plugin), rel)
	return nil
}

// verifyUndone returns an error unless nothing is mounted at path after a call with the given result.
func (op *operation) verifyUndone(ctx context.Context, path string, result error) error {
	// A plugin that no longer knows the volume, or rejects the call for good, will never unmount it.
	disowned := csi.NotFound(result) || csi.Code(result) == codes.InvalidArgument ||
		csi.Code(result) == codes.Unimplemented
	if result != nil && !disowned {
		return result
	}
	mounts, err := op.m.cfg.Host.Mounts(path)
	if err != nil || len(mounts) == 0 {
		return err
	}
	if !disowned {
		return fmt.Errorf("the CSI plugin reported success, but %s is still mounted", mounts[0].Path)
	}
	op.m.log.Warn("unmounting a volume without its plugin", "path", path, "error", result)
	for _, mount := range mounts {
		if err := op.m.cfg.Host.Unmount(ctx, mount.Path); err != nil {
			return err
		}
	}
	return nil
}
