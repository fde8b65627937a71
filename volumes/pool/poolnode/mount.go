package poolnode

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/drover-io/drover/runtime"
	"github.com/drover-io/drover/state"
)

// mountWait is how long Mount waits for an assignment, which arrives at about the same time as the allocation.
const mountWait = 10 * time.Second

var (
	_ runtime.VolumeBackend = (*Manager)(nil)
	_ runtime.MountChecker  = (*Manager)(nil)
)

// Uses implements runtime.VolumeBackend.
func (m *Manager) Uses() (all []runtime.VolumeUse) {
	for _, u := range m.uses.list() {
		all = append(all, u.VolumeUse)
	}
	return all
}

// IsMountPoint implements runtime.MountChecker.
func (m *Manager) IsMountPoint(path string) (bool, error) { return m.pool.IsMounted(path), nil }

// Mount implements runtime.VolumeBackend.
func (m *Manager) Mount(ctx context.Context, request runtime.VolumeUse) (string, error) {
	path, err := m.mountUse(ctx, request)
	if v := m.growingVolume(request); err == nil && v != nil {
		signal(m.mounted)
		err = v.growBeforeStart(ctx)
	}
	return path, err
}

func (m *Manager) mountUse(ctx context.Context, request runtime.VolumeUse) (path string, err error) {
	if u, ok := m.uses.find(request); ok && m.stillMounted(ctx, u) {
		return u.Path, nil
	}
	u := use{VolumeUse: request, Snapshot: request.Request.At == state.VolumeAtLatest}
	if u.Snapshot && u.Unit != nil {
		return m.mountLatestUnit(ctx, u)
	}
	var v *volume
	err = m.await(ctx, mountWait, func() error {
		if v = m.byKeyLocked(request.Key); v == nil {
			return errUnassigned
		}
		return v.checkUsable(u)
	})
	if err != nil {
		return "", err
	}
	u.ID = v.id
	defer v.wakeUp()
	err = v.locked(ctx, func() error {
		m.mu.Lock()
		err := v.checkUsable(u)
		m.mu.Unlock()
		if err == nil {
			err = m.uses.put(u) // first, so that a crash cannot leak the mount
		}
		if err == nil {
			u.Path, err = m.mount(ctx, u)
		}
		if err != nil {
			return err
		}
		return m.uses.put(u)
	})
	return u.Path, err
}

// CheckUse returns an error if the pool has freed the snapshot that an allocation reads, or has halted its
// volume. The runtime then fails it.
func (m *Manager) CheckUse(request runtime.VolumeUse) error {
	if u, ok := m.uses.find(request); ok && u.Snapshot {
		return m.pool.CheckSnapshotMount(u.ID, u.AllocID)
	} else if ok && u.Path != "" {
		return m.checkHalted(u.ID)
	}
	return nil
}

// interruptReaders restarts the tasks whose snapshot has been freed, so that they fail without waiting for their exit.
func (m *Manager) interruptReaders() {
	for _, u := range m.uses.list() {
		if u.Snapshot && m.CheckUse(u.VolumeUse) != nil {
			m.cfg.Restart(u.VolumeUse, fmt.Sprintf("the snapshot of volume %q is unreadable", u.Name))
		}
	}
}

// stillMounted reports whether a restarting task can use its allocation's mount, which needs no leader.
func (m *Manager) stillMounted(ctx context.Context, u use) bool {
	if u.Path == "" || !m.pool.IsMounted(u.Path) || m.diskError() != nil {
		return false
	}
	if !u.Snapshot && m.pool.CheckVolume(ctx, u.ID) != nil {
		return false
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	v := m.volumes[u.ID]
	if u.Snapshot || v == nil || v.assignment == nil {
		return true
	}
	return v.assignment.Role == state.PoolPrimary && v.assignment.PossibleSuccessor == ""
}

// byKeyLocked returns the assigned volume with a key. One that is being deleted may still have the key of a new one.
func (m *Manager) byKeyLocked(key string) *volume {
	for _, v := range m.volumes {
		if a := v.assignment; a != nil && a.Key == key && !a.Deleted && a.Role != state.PoolRemoved {
			return v
		}
	}
	return nil
}

// checkUsable returns why a volume cannot be mounted. The caller holds Manager.mu.
func (v *volume) checkUsable(u use) error {
	switch a := v.assignment; {
	case !u.Snapshot:
		return cmp.Or(v.checkWritable(), v.checkSettled(), v.m.checkHalted(v.id))
	case a == nil || a.Role == state.PoolPrimary:
		return v.checkPrimary()
	case a.Role != state.PoolReplica || !v.status.Ready || v.status.Generation != a.Generation:
		return errors.New("this node has no current replica of the volume")
	case time.Since(v.asOf) > a.Policy.MaxLag():
		return errors.New("the replica on this node is not up to date")
	}
	return nil
}

func (m *Manager) mount(ctx context.Context, u use) (string, error) {
	if !u.Snapshot {
		return m.pool.Mount(ctx, u.ID)
	}
	disk, err := m.pool.Volume(ctx, u.ID)
	if err != nil {
		return "", err
	}
	var name string // the present state
	if current, ok := disk.Replicated(); ok && !disk.Primary {
		name = current.Name
	}
	return m.pool.MountSnapshot(ctx, u.ID, name, u.AllocID)
}

// Unmount implements runtime.VolumeBackend.
func (m *Manager) Unmount(ctx context.Context, request runtime.VolumeUse) error {
	u, ok := m.uses.find(request)
	if !ok {
		return nil
	}
	m.mu.Lock()
	v := m.volumes[u.ID]
	m.mu.Unlock()
	if v == nil { // nothing can mount it
		return m.unmount(ctx, u)
	}
	defer v.wakeUp()
	return v.locked(ctx, func() error { return m.unmount(ctx, u) })
}

func (m *Manager) unmount(ctx context.Context, u use) (err error) {
	shares := func(o use) bool { return o.ID == u.ID && !o.Snapshot && !o.is(u.VolumeUse) }
	if u.Snapshot {
		err = m.pool.UnmountSnapshot(ctx, u.ID, u.AllocID)
	} else if !slices.ContainsFunc(m.uses.list(), shares) {
		err = m.pool.Unmount(ctx, u.ID)
	}
	if err != nil {
		return err
	}
	return m.uses.remove(u.VolumeUse)
}

// releaseSnapshotMounts unmounts the snapshots that an earlier agent has mounted for anything but an allocation.
func (m *Manager) releaseSnapshotMounts(ctx context.Context) error {
	ids, err := m.pool.Volumes(ctx)
	for _, id := range ids {
		handles, listErr := m.pool.SnapshotMounts(id)
		err = errors.Join(err, listErr)
		for _, handle := range handles {
			if !slices.ContainsFunc(m.uses.list(), func(u use) bool { return u.ID == id && u.AllocID == handle }) {
				err = errors.Join(err, m.pool.UnmountSnapshot(ctx, id, handle))
			}
		}
	}
	return err
}
