package runtime

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/moby/sys/mountinfo"

	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/state/cause"
	"github.com/drover-io/drover/state/netshare"
)

// VolumeUse is the use of one volume by one allocation. AllocID and Key identify it.
type VolumeUse struct {
	AllocID   string
	Namespace string // of the allocation
	Key       string // see state.VolumeOwner
	Name      string // as the job spells it, for messages
	Type      string // a state.VolumeType constant
	// Request is the job's request. If there are several for the volume, it is one that writes, if any does.
	Request state.VolumeRequest
	// Scope is what the leader's order says about the namespace's volumes. Unmount must not depend on it.
	Scope *state.VolumeScope `json:"-"`
	// Unit has the keys of the pool volumes that the allocation writes, or of those that it mounts at their latest
	// state, if this is one of several. It is a pointer so that the struct stays comparable.
	Unit *[]string `json:",omitempty"`

	// For a network share that a task's config describes, Task is that task, and Share is set in calls of Mount.
	Task  string          `json:",omitempty"`
	Share *netshare.Share `json:"-"`
}

// ShareFinder is implemented by drivers whose config block can describe network shares.
type ShareFinder interface {
	// Shares returns the shares in a task's config by their paths in the task, or an error if the node forbids them.
	// Start finds their mount points in VolumeNames.Mounted, under ShareKey.
	Shares(spec TaskSpec) (map[string]netshare.Share, error)
}

// ShareKey returns the key of the network share that a task's config mounts at target. No volume has such a key.
func ShareKey(task, target string) string { return "/" + task + target }

// VolumeBackend mounts the volumes of one type on the node. Its methods must be safe for concurrent use. Calls of Mount
// and Unmount for the same use never overlap.
type VolumeBackend interface {
	// Mount mounts the volume if necessary and returns the mount point. It is called before every start of a task that
	// uses the volume, and must return when ctx is canceled. The task waits and Mount is retried, unless the error
	// wraps ErrNotRetryable, which fails the allocation. Users see the error.
	Mount(ctx context.Context, use VolumeUse) (path string, err error)
	// Unmount releases the volume after all tasks of the allocation have exited. It must succeed if the volume is not
	// mounted. It is retried until it succeeds, and only then is the allocation reported as terminal.
	Unmount(ctx context.Context, use VolumeUse) error
	// Uses lists the uses that have not been released, including those from before a restart of the agent. It must not
	// block, and must be complete when the Runner is opened.
	Uses() []VolumeUse
}

// MountChecker is implemented by a VolumeBackend whose mounts are not in the kernel's mount table, as in simulations.
type MountChecker interface {
	IsMountPoint(path string) (bool, error)
}

// useChecker is implemented by a VolumeBackend that can take a mounted volume from its allocation permanently.
type useChecker interface {
	CheckUse(use VolumeUse) error
}

// checkVolumes returns an error if a task has lost a volume. Its exit code is then meaningless, because a pipeline such
// as `tar | gzip` ignores read errors.
func (a *alloc) checkVolumes(task string) error {
	rec := a.record()
	for key, use := range rec.volumeUses() {
		backend, ok := a.r.cfg.VolumeBackends[use.Type].(useChecker)
		if !ok || !slices.Contains(rec.taskVolumeKeys(rec.task(task)), key) {
			continue
		}
		if err := backend.CheckUse(use); err != nil {
			return withoutErrorClass(fmt.Errorf("volume %q: %w: %w", use.Name, err, ErrNotRetryable))
		}
	}
	return nil
}

// mountError is a failed mount that is retried without counting against the restart policy.
type mountError struct{ error }

// Unwrap returns the cause and the class of the error.
func (e mountError) Unwrap() []error { return []error{e.error, ErrUnavailable} }

// volumeUses returns the allocation's uses of volumes that need a backend, by key.
func (r *record) volumeUses() map[string]VolumeUse {
	uses := map[string]VolumeUse{}
	for _, v := range r.volumeRequests() {
		key := r.volumeKey(&v)
		kind := r.Volumes.Type(key)
		if first, has := uses[key]; kind == "" || has && (v.ReadOnly || !first.Request.ReadOnly) {
			continue
		}
		uses[key] = VolumeUse{AllocID: r.Alloc.ID, Namespace: r.Alloc.Namespace, Key: key,
			Name: v.SourceOf(r.Alloc.Index), Type: kind, Request: v, Scope: r.Volumes}
	}
	setUnit(uses, func(v state.VolumeRequest) bool { return v.At == "" && !v.ReadOnly })
	setUnit(uses, func(v state.VolumeRequest) bool { return v.At != "" })
	return uses
}

// setUnit sets VolumeUse.Unit in those uses of one allocation whose requests match.
func setUnit(uses map[string]VolumeUse, match func(state.VolumeRequest) bool) {
	var unit []string
	for key, use := range uses {
		if use.Type == state.VolumeTypePool && match(use.Request) {
			unit = append(unit, key)
		}
	}
	if len(unit) < 2 {
		return
	}

	for _, key := range unit {
		use := uses[key]
		use.Unit = &unit
		uses[key] = use
	}
}

// taskVolumeKeys returns the sorted keys of the volumes that a task mounts.
func (r *record) taskVolumeKeys(t *state.Task) (keys []string) {
	alone := *r.group()
	alone.Tasks = []state.Task{*t}
	for _, v := range r.Job.VolumeRequests(&alone) {
		mounts := func(m state.VolumeMount) bool { return m.Volume == v.Name }
		if v.Named() && !v.Dynamic() || !v.Named() && slices.ContainsFunc(t.VolumeMounts, mounts) {
			keys = append(keys, r.volumeKey(&v))
		}
	}
	slices.Sort(keys)
	return slices.Compact(keys)
}

// mountVolumes mounts the volumes of a task that need a backend. With an error, it also returns the event type.
func (a *alloc) mountVolumes(ctx context.Context, task string) (string, error) {
	rec := a.record()
	if kind, err := a.awaitNewVolumes(ctx, rec, task); err != nil {
		return kind, err
	}
	if use := a.r.cfg.UseVolume; use != nil {
		for _, key := range rec.taskVolumeKeys(rec.task(task)) {
			if err := use(key); err != nil {
				_, name := state.SplitVolumeKey(key)
				return mountFailure(VolumeUse{Name: name}, err)
			}
		}
	}

	uses := rec.volumeUses()
	if len(uses) == 0 {
		return "", nil
	}
	if err := a.checkVolumes(task); err != nil {
		return EventSetupFailure, err
	}

	var inPool []VolumeUse
	for _, key := range rec.taskVolumeKeys(rec.task(task)) {
		switch use, needed := uses[key]; {
		case !needed:
		case use.Type == state.VolumeTypePool && use.Request.At == "":
			inPool = append(inPool, use)
		default:
			if err := a.mountVolume(ctx, use); err != nil {
				return mountFailure(use, err)
			}
		}
	}
	return a.mountPoolVolumes(ctx, task, inPool)
}

// mountPoolVolumes mounts volumes at the same time, because each mostly waits for the disk. It returns errors like
// mountVolumes.
func (a *alloc) mountPoolVolumes(ctx context.Context, task string, uses []VolumeUse) (string, error) {
	failures := make([]error, len(uses))
	var mounting sync.WaitGroup
	for i, use := range uses {
		mounting.Go(func() {
			if failures[i] = a.mountVolume(ctx, use); failures[i] == nil {
				a.addHold(task, use.Key)
			}
		})
	}
	mounting.Wait()

	for i, err := range failures {
		if err != nil {
			return mountFailure(uses[i], err)
		}
	}
	return "", nil
}

// mountShares mounts the network shares in a task's config and adds them to spec. It returns errors like mountVolumes.
func (t *task) mountShares(ctx context.Context, spec *TaskSpec) (string, error) {
	finder, ok := t.driver.driver.(ShareFinder)
	if !ok || !t.a.record().group().MountsInlineShares() {
		return "", nil
	}
	shares, err := finder.Shares(*spec)
	if err != nil {
		return EventDriverFailure, err
	}
	for _, target := range slices.Sorted(maps.Keys(shares)) {
		share := shares[target]
		use := VolumeUse{AllocID: t.a.id, Namespace: spec.Namespace, Key: ShareKey(t.name, target),
			Name: share.Source(),
			Type: share.Type, Task: t.name, Share: &share}
		if err := t.a.mountVolume(ctx, use); err != nil {
			return mountFailure(use, err)
		}
	}
	spec.VolumeNames.Mounted = t.a.mountedVolumes()
	return "", nil
}

// mountFailure returns the event type and the error for a failed mount.
func mountFailure(use VolumeUse, err error) (string, error) {
	err = withoutErrorClass(fmt.Errorf("cannot mount volume %q: %w", use.Name, err))
	if errors.Is(err, ErrNotRetryable) {
		return EventSetupFailure, err
	}
	return EventWaitingForVolume, mountError{err}
}

func (a *alloc) mountVolume(ctx context.Context, use VolumeUse) error {
	backend := a.r.cfg.VolumeBackends[use.Type]
	if backend == nil {
		return fmt.Errorf("this node does not support volumes of type %s: %w", use.Type, ErrNotRetryable)
	}
	unlock, err := a.volumeLocks.LockContext(ctx, use.Key)
	if err != nil {
		return err
	}
	defer unlock()
	path, err := backend.Mount(ctx, use)
	if err != nil {
		return err
	}
	check := IsMountPoint
	if c, ok := backend.(MountChecker); ok {
		check = c.IsMountPoint
	}
	switch mounted, err := check(path); {
	case err != nil:
		return fmt.Errorf("check the mount at %s: %w", path, err)
	case !mounted:
		return fmt.Errorf("the mount was reported as successful, but nothing is mounted at %s: %w", path,
			ErrNotRetryable)
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.volumePaths == nil {
		a.volumePaths = map[string]string{}
	}
	a.volumePaths[use.Key] = path
	return nil
}

// IsMountPoint reports whether a file system is mounted at path. It does not access that file system, whose server may
// be unreachable.
func IsMountPoint(path string) (bool, error) {
	if !filepath.IsAbs(path) {
		return false, nil
	}
	path = filepath.Clean(path)
	parent, err := filepath.EvalSymlinks(filepath.Dir(path))
	if err != nil {
		return false, err
	}
	mounts, err := mountinfo.GetMounts(mountinfo.SingleEntryFilter(filepath.Join(parent, filepath.Base(path))))
	return len(mounts) > 0, err
}

// mountedVolumes returns the mount points of the volumes that this agent process has mounted, by key.
func (a *alloc) mountedVolumes() map[string]string {
	a.mu.Lock()
	defer a.mu.Unlock()
	return maps.Clone(a.volumePaths)
}

// unmountVolumes releases the volumes that the record or a backend lists for the allocation. It returns false if ctx is
// canceled first.
func (a *alloc) unmountVolumes(ctx context.Context) bool {
	uses := map[string]VolumeUse{}
	if rec := a.record(); rec != nil && !rec.Ended {
		uses = rec.volumeUses()
	}
	for _, use := range a.r.backendUses() {
		if use.AllocID == a.id {
			uses[use.Key] = use
		}
	}

	// A volume that cannot be unmounted must neither hold the others nor hide their errors.
	var unmounting sync.WaitGroup
	var canceled atomic.Bool
	for _, use := range uses {
		backend := a.r.cfg.VolumeBackends[use.Type]
		if backend == nil {
			continue
		}
		unmounting.Go(func() {
			unmount := func(ctx context.Context) error { return backend.Unmount(ctx, use) }
			if !a.retry(ctx, fmt.Sprintf("cannot unmount volume %q", use.Name), unmount) {
				canceled.Store(true)
			}
		})
	}
	unmounting.Wait()
	return !canceled.Load()
}

func (r *Runner) backendUses() (uses []VolumeUse) {
	for _, backend := range r.cfg.VolumeBackends {
		uses = append(uses, backend.Uses()...)
	}
	return uses
}

// adoptVolumeUses adds the allocations of which only a mounted volume remains. Found lists them, and their volumes are
// released once the leader has ordered them to stop.
func (r *Runner) adoptVolumeUses() {
	for _, use := range r.backendUses() {
		if r.allocs[use.AllocID] == nil && validateDirName(use.AllocID) == nil {
			a := newAlloc(r, use.AllocID)
			a.restored = true
			r.allocs[a.id] = a
		}
	}
}

// RestartForVolume restarts the running tasks of an allocation that mount a volume, because a running task keeps the
// mount that it started with. It returns immediately. The restart does not count against the restart policy and does
// not wait for the disruption budget. reason is shown in the task's events.
func (r *Runner) RestartForVolume(use VolumeUse, reason string) {
	a, err := r.alloc(use.AllocID)
	if err != nil || a.record() == nil || a.record().Final != "" {
		return
	}
	a.saveBestEffort(func(rec *record) {
		for _, t := range rec.group().Tasks {
			if t.Name == use.Task || slices.Contains(rec.taskVolumeKeys(&t), use.Key) {
				rec.setTask(t.Name, func(tr *taskRecord) { tr.beginRestart(cause.Other, reason, false) })
			}
		}
	})
}
