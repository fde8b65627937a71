package csinode

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"google.golang.org/grpc/codes"

	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/runtime"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/volumes/csi"
)

// mountGrace is how long after a successful NodePublishVolume the mount may appear.
const mountGrace = 5 * time.Second

// errNotMounted means that a plugin's success was not true.
var errNotMounted = errors.New("the CSI plugin reported success without mounting the volume")

// operation is a sequence of calls for one volume, made with the volume locked.
type operation struct {
	m      *Manager
	v      *volume // the operation's own copy of the record
	plugin nodePlugin
}

// begin locks a volume. v provides the record if none is stored.
func (m *Manager) begin(ctx context.Context, v *volume, p nodePlugin) (op *operation, unlock func(), err error) {
	if unlock, err = m.locks.LockContext(ctx, lockKey(v.Plugin, v.ExternalID)); err != nil {
		return nil, nil, err
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	empty := &volume{Name: v.Name, Plugin: v.Plugin, ExternalID: v.ExternalID}
	return &operation{m: m, v: cmp.Or(m.volumes[v.Name], empty).clone(), plugin: p}, unlock, nil
}

// hostPath returns the node's path for one that is relative to the plugin's directory.
func (m *Manager) hostPath(v *volume, rel string) string {
	return filepath.Join(m.pluginDir(v.Plugin), rel)
}

func (op *operation) pluginPath(rel string) string { return filepath.Join(op.plugin.baseDir, rel) }

// IsMountPoint implements runtime.MountChecker.
func (m *Manager) IsMountPoint(path string) (bool, error) {
	_, mounted, err := m.mountAt(path)
	return mounted, err
}

func (m *Manager) mountAt(path string) (csi.MountPoint, bool, error) {
	mounts, err := m.cfg.Host.Mounts(path)
	for _, mount := range mounts {
		if mount.Path == path {
			return mount, true, nil
		}
	}
	return csi.MountPoint{}, false, err
}

// inspect returns nil if a working mount is at rel, errNotMounted, csi.ErrDeadMount, or why it cannot tell.
func (m *Manager) inspect(ctx context.Context, v *volume, rel string) error {
	path := m.hostPath(v, rel)
	mount, mounted, err := m.mountAt(path)
	switch {
	case err != nil:
		return err
	case !mounted:
		return errNotMounted
	case strings.Contains(mount.Root, v.stagingPath()): // a bind mount of a staging directory on the node's own disk
		return errNotMounted
	}
	return m.cfg.Host.Check(ctx, path)
}

// lost reports whether an error of inspect means that the volume must be published again.
func lost(err error) bool { return errors.Is(err, errNotMounted) || errors.Is(err, csi.ErrDeadMount) }

// Mount implements runtime.VolumeBackend. A volume that is already mounted needs neither the servers nor the plugin.
func (m *Manager) Mount(ctx context.Context, use runtime.VolumeUse) (string, error) {
	for _, v := range m.recordsOf(use) {
		if t := v.Targets[use.AllocID]; t.Verified && !t.Broken {
			if err := m.inspect(ctx, v, v.targetPath(use.AllocID)); !lost(err) {
				return m.hostPath(v, v.targetPath(use.AllocID)), err
			}
		}
	}
	claim, err := m.claim(ctx, use)
	if err != nil {
		return "", err
	}
	v := &volume{Name: volumeName(use.Key, claim.UID), Plugin: pluginKey{claim.PluginNamespace, claim.PluginID},
		ExternalID: claim.ExternalID}
	if !filepath.IsLocal(v.Plugin.Namespace) || !filepath.IsLocal(v.Plugin.ID) {
		return "", fmt.Errorf("invalid CSI plugin %q in namespace %q: %w", v.Plugin.ID, v.Plugin.Namespace,
			runtime.ErrNotRetryable)
	}
	p, err := m.awaitNodePlugin(ctx, v.Plugin, false)
	if err != nil {
		return "", err
	}
	op, unlock, err := m.begin(ctx, v, p)
	if err != nil {
		return "", err
	}
	defer unlock()
	op.v.update(use.AllocID, func(t *target) { // without the request, whose mount flags may contain passwords
		t.Use = runtime.VolumeUse{AllocID: use.AllocID, Namespace: use.Namespace, Key: use.Key, Name: use.Name,
			Type: use.Type}
		t.Abandoned = false
	})
	// The calls outlast ctx. An abandoned call could take effect after the call that undoes it.
	err = op.mount(m.life, use.AllocID, claim)
	m.noteResult(workMount, use, err)
	if csi.Permanent(err) || errors.Is(err, errNotMounted) {
		err = fmt.Errorf("%w: %w", err, runtime.ErrNotRetryable)
	}
	return m.hostPath(v, v.targetPath(use.AllocID)), err
}

// claim returns what is needed to mount a volume, once it is attached to the node.
func (m *Manager) claim(ctx context.Context, use runtime.VolumeUse) (*state.CSIMount, error) {
	switch claim, err := m.cfg.Claim(ctx, use); {
	case err != nil:
		return nil, fmt.Errorf("cannot claim it from the servers: %w", err)
	case claim.Refused != "":
		return nil, fmt.Errorf("%s: %w", claim.Refused, runtime.ErrNotRetryable)
	case claim.Mount == nil:
		return nil, errors.New(cmp.Or(claim.Waiting, "it is not attached to this node yet"))
	default:
		return claim.Mount, nil
	}
}

// mount ensures that the volume is published for an allocation, and restarts tasks that have an earlier mount.
func (op *operation) mount(ctx context.Context, allocID string, claim *state.CSIMount) error {
	found := op.m.inspect(ctx, op.v, op.v.targetPath(allocID))
	if found != nil && !lost(found) {
		return found
	}
	if found != nil || !op.v.Targets[allocID].Verified {
		op.v.update(allocID, func(t *target) { t.Verified, t.Broken = false, t.Broken || t.Verified })
		if err := op.publishAndVerify(ctx, allocID, claim, found); err != nil {
			return err
		}
	}
	if t := op.v.Targets[allocID]; t.Broken {
		op.m.log.Warn("volume was mounted again; restarting its tasks", "volume", t.Use.Key, "alloc", allocID)
		op.m.runner.RestartForVolume(t.Use, fmt.Sprintf("volume %q stopped working and was mounted again", t.Use.Name))
	}
	op.v.update(allocID, func(t *target) { t.Verified, t.Broken = true, false })
	if err := op.m.save(op.v); err != nil {
		return err
	}
	signal(op.m.checkNow)
	op.expand(ctx, allocID, claim)
	return nil
}

// publishAndVerify publishes the volume. found is the result of inspecting the target.
func (op *operation) publishAndVerify(ctx context.Context, allocID string, claim *state.CSIMount, found error) error {
	if err := op.clearLeftovers(ctx, allocID); err != nil {
		return err
	}
	if errors.Is(found, csi.ErrDeadMount) || op.stagingDead(ctx) {
		if err := op.reset(ctx, allocID); err != nil {
			return err
		}
	}
	// A plugin may believe that the volume is still mounted. Undoing the calls corrects it.
	for retried := false; ; retried = true {
		if err := op.publish(ctx, allocID, claim); err != nil {
			return err
		}
		found = op.awaitMount(ctx, allocID)
		if !lost(found) || retried {
			return found
		}
		if err := op.reset(ctx, allocID); err != nil {
			return err
		}
	}
}

// clearLeftovers undoes what abandoned allocations and an earlier boot have left. A mount that has outlived its
// attachment must not be used again, and plugins that keep their records on disk would count a publication twice.
func (op *operation) clearLeftovers(ctx context.Context, allocID string) error {
	for id, t := range op.v.Targets {
		if !t.Abandoned {
			continue
		}
		if err := op.unmountDirectly(ctx, id); err != nil {
			return fmt.Errorf("it is still mounted for an earlier allocation; drain or reboot the node: %w", err)
		}
	}
	if op.v.BootID == "" || op.v.BootID == op.m.cfg.BootID {
		return nil
	}

	err := op.reset(ctx, allocID)
	if err == nil || inProgress(err) {
		return err
	}
	use := op.v.Targets[allocID].Use // nothing is mounted, so a refusal must not keep the task from starting
	op.m.runner.VolumeEvent(use, fmt.Sprintf("cannot undo the mount of volume %q from before the reboot: %v",
		use.Name, err))
	return nil
}

// inProgress reports whether a failed call may yet take effect. Plugins return Unknown for errors that they do not
// classify, and would return it for the next call too.
func inProgress(err error) bool { return csi.Uncertain(err) && csi.Code(err) != codes.Unknown }

// awaitMount inspects a target that was just published. Some plugins respond as soon as they have started a FUSE
// daemon, before it has mounted anything.
func (op *operation) awaitMount(ctx context.Context, allocID string) error {
	for deadline := time.Now().Add(mountGrace); ; {
		err := op.m.inspect(ctx, op.v, op.v.targetPath(allocID))
		if !errors.Is(err, errNotMounted) || time.Now().After(deadline) {
			return err
		}
		if err := pause.For(ctx, mountGrace/20); err != nil {
			return err
		}
	}
}

func (op *operation) stagingDead(ctx context.Context) bool {
	return errors.Is(op.m.inspect(ctx, op.v, op.v.stagingPath()), csi.ErrDeadMount)
}

// sharedWithOthers reports whether another allocation has a mount that may work, which implies that the volume is
// staged.
func (op *operation) sharedWithOthers(ctx context.Context, allocID string) bool {
	for id, t := range op.v.Targets {
		if id != allocID && t.Verified && !lost(op.m.inspect(ctx, op.v, op.v.targetPath(id))) {
			return true
		}
	}
	return false
}

// reset unpublishes the volume for an allocation. Unless it works for others, it is also unpublished for them and
// unstaged.
func (op *operation) reset(ctx context.Context, allocID string) error {
	if !op.stagingDead(ctx) && op.sharedWithOthers(ctx, allocID) {
		return op.unpublish(ctx, allocID)
	}
	for id := range op.v.Targets {
		op.v.update(id, func(t *target) { t.Verified, t.Broken = false, t.Broken || t.Verified })
	}
	if err := op.m.save(op.v); err != nil {
		return err
	}
	for id, t := range op.v.Targets {
		if err := op.unpublish(ctx, id); err != nil && !t.Abandoned {
			return err
		}
	}
	return op.unstage(ctx)
}

func (op *operation) request(allocID string, c *state.CSIMount) csi.Mount {
	req := csi.Mount{
		Volume: csi.Volume{ID: c.ExternalID, FSType: c.FSType, MountFlags: c.MountFlags, Secrets: c.Secrets,
			Context: c.Context},
		AccessMode: c.AccessMode, ReadOnly: c.ReadOnly, PublishContext: c.PublishContext, GID: c.GID,
		TargetPath: op.pluginPath(op.v.targetPath(allocID)),
	}
	if op.plugin.Capabilities.Has(csi.CapStage) {
		req.StagingPath = op.pluginPath(op.v.stagingPath())
	}
	return req
}

// publish stages the volume if necessary, and publishes it.
func (op *operation) publish(ctx context.Context, allocID string, claim *state.CSIMount) error {
	req := op.request(allocID, claim)
	op.v.BootID = op.m.cfg.BootID
	if req.StagingPath != "" && !(op.v.Staged && op.sharedWithOthers(ctx, allocID)) {
		set := func(staged bool) { op.v.Staged = staged }
		err := op.attempt(op.v.stagingPath(), op.v.Staged, set, func() error { return op.plugin.Stage(ctx, req) })
		if err != nil {
			return err
		}
	}
	set := func(published bool) { op.v.update(allocID, func(t *target) { t.Published = published }) }
	return op.attempt(filepath.Dir(op.v.targetPath(allocID)), op.v.Targets[allocID].Published, set,
		func() error { return op.plugin.Publish(ctx, req) })
}

// attempt records that a call may take effect, creates the directory that it needs, and makes it. If the plugin
// rejects the call, the flag gets its earlier value, so that only calls with an effect have to be undone.
func (op *operation) attempt(dir string, before bool, set func(bool), call func() error) error {
	set(true)
	err := op.m.save(op.v)
	if err == nil {
		err = op.makeDir(dir)
	}
	if err == nil {
		if err = call(); err == nil || inProgress(err) {
			return err
		}
	}
	set(before)
	op.m.saveBestEffort(op.v)
	return err
}

// makeDir creates a directory below the plugin's. It does not access a file system that is mounted there.
func (op *operation) makeDir(rel string) error {
	path := op.m.hostPath(op.v, rel)
	op.m.dirsMu.Lock()
	defer op.m.dirsMu.Unlock()
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		return err
	}
	if err := os.Mkdir(path, 0o755); !errors.Is(err, os.ErrExist) {
		return err
	}
	return nil
}
