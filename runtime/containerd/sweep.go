package containerd

import (
	"context"
	"errors"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/containerd/containerd/v2/pkg/namespaces"
	"github.com/containerd/errdefs"
	"github.com/containerd/log"

	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/runtime/containerd/internal/images"
)

const (
	sweepDelay    = 5 * time.Second // after the driver was opened or a container was removed
	sweepInterval = time.Minute     // otherwise
	sweepTimeout  = 30 * time.Second

	// Younger sockets and files may belong to a request that the daemon is still processing.
	minSocketAge = 2 * time.Second
	minFileAge   = time.Minute
)

// removedAllocs is the set of allocations that lost a container or a shim since the last sweep.
type removedAllocs struct {
	mu  sync.Mutex
	ids map[string]bool
}

func (r *removedAllocs) add(alloc string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.ids == nil {
		r.ids = map[string]bool{}
	}
	r.ids[alloc] = true
}

func (r *removedAllocs) empty() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return len(r.ids) == 0
}

func (r *removedAllocs) take() []string {
	r.mu.Lock()
	defer r.mu.Unlock()
	ids := slices.Collect(maps.Keys(r.ids))
	clear(r.ids)
	return ids
}

func (d *Driver) sweepLoop(ctx context.Context) {
	ctx = log.WithLogger(namespaces.WithNamespace(ctx, d.cfg.Namespace), d.discardLog)
	var last time.Time
	for pause.Aligned(ctx, sweepDelay) == nil {
		s := d.conn.current()
		if s == nil || d.removed.empty() && time.Since(last) < sweepInterval {
			continue
		}
		last = time.Now()
		// The fingerprint reports a daemon that is unavailable.
		if err := d.sweep(ctx, s, last); err != nil && ctx.Err() == nil && !images.IsDaemonUnavailable(err) {
			// No condition: leftovers only take disk space, and a disk that fills up is reported.
			d.log.Warn("cannot clean up after removed containers; retrying later", "error", err)
		}
	}
}

// sweep removes the shims, sockets, bundles, mounts and files of allocations that have no container. They remain when
// the agent, the daemon or a shim is killed at the wrong moment, and earlier versions left some in normal operation.
func (d *Driver) sweep(ctx context.Context, s *session, now time.Time) error {
	ctx, cancel := context.WithTimeout(ctx, sweepTimeout)
	defer cancel()
	// Shims are listed first: a container is created before its shim, so the list of containers has every one that
	// these shims serve.
	shims, err := findShims(s.address, d.cfg.Namespace)
	if err != nil {
		return unavailable(err)
	}
	containers, err := containerIDs(ctx, s)
	if err != nil {
		return err
	}
	d.sweepOnce(ctx, s)
	orphaned, inUse := orphans(shims, containers)
	errs := []error{d.killOrphans(ctx, s, orphaned), d.sweepSockets(s, now), d.sweepSnapshots(ctx, s)}
	for _, id := range d.idsWithFiles(s, now) {
		if !inUse[allocOf(id)] {
			errs = append(errs, d.sweepFiles(ctx, s, id))
		}
	}
	return errors.Join(errs...)
}

// sweepSnapshotKey names the empty snapshot that sweepSnapshots creates.
const sweepSnapshotKey = "drover-sweep"

// sweepSnapshots makes each daemon process delete the directories of snapshots that an earlier one had removed, or had
// not finished creating. The garbage collector looks for them only after its own process has removed a snapshot.
func (d *Driver) sweepSnapshots(ctx context.Context, s *session) error {
	pid, err := peerPID(s.address)
	if err != nil || d.sweptDaemon.Load() == int64(pid) {
		return err
	}

	snapshots := s.SnapshotService(s.snapshotter)
	if _, err := snapshots.View(ctx, sweepSnapshotKey, ""); err != nil && !errdefs.IsAlreadyExists(err) {
		return images.WrapDaemonError(err, "create snapshot %s", sweepSnapshotKey)
	}
	if err := snapshots.Remove(ctx, sweepSnapshotKey); err != nil && !errdefs.IsNotFound(err) {
		return images.WrapDaemonError(err, "delete snapshot %s", sweepSnapshotKey)
	}
	d.sweptDaemon.Store(int64(pid))
	return nil
}

func containerIDs(ctx context.Context, s *session) ([]string, error) {
	list, err := s.ContainerService().List(ctx)
	ids := make([]string, len(list))
	for i, c := range list {
		ids[i] = c.ID
	}
	return ids, images.WrapDaemonError(err, "list containers")
}

// killOrphans kills shims. If the daemon is still connected to one, it then removes the bundle.
func (d *Driver) killOrphans(ctx context.Context, s *session, shims []shimProcess) error {
	if len(shims) == 0 {
		return nil
	}
	d.creating.mu.Lock()
	defer d.creating.mu.Unlock()
	containers, err := containerIDs(ctx, s) // a new container reuses the shim of its allocation
	if err != nil {
		return err
	}
	shims, _ = orphans(shims, containers)
	var errs []error
	for _, shim := range shims {
		d.log.Info("killing a shim that has no container", "pid", shim.pid, "alloc", allocOf(shim.container))
		errs = append(errs, shim.kill(ctx))
		d.removed.add(allocOf(shim.container))
	}
	return errors.Join(errs...)
}

// sweepSockets removes the sockets of shims that have exited. Other programs use the directory of a host's daemon too,
// so only the sockets of recently removed allocations are considered there.
func (d *Driver) sweepSockets(s *session, now time.Time) error {
	var paths []string
	for _, alloc := range d.removed.take() {
		paths = append(paths, s.shimSocket(d.cfg.Namespace, alloc))
	}
	if s.embedded {
		paths = append(paths, olderThan(filepath.Join(s.socketDir(), "*"), now.Add(-minSocketAge))...)
	}
	if paths = slices.DeleteFunc(paths, func(path string) bool { return !isStale(path) }); len(paths) == 0 {
		return nil
	}
	d.creating.mu.Lock()
	defer d.creating.mu.Unlock()
	for id := range d.creating.cgroups { // its shim may be about to listen
		name := filepath.Base(s.shimSocket(d.cfg.Namespace, allocOf(id)))
		paths = slices.DeleteFunc(paths, func(path string) bool { return filepath.Base(path) == name })
	}

	var errs []error
	for _, path := range paths {
		if isStale(path) { // a new shim may have replaced it
			errs = append(errs, os.RemoveAll(path))
		}
	}
	return errors.Join(errs...)
}

// olderThan returns the paths that match pattern and were last modified before limit.
func olderThan(pattern string, limit time.Time) []string {
	paths, _ := filepath.Glob(pattern) // a malformed pattern matches nothing
	return slices.DeleteFunc(paths, func(path string) bool {
		info, err := os.Lstat(path)
		return err != nil || !info.ModTime().Before(limit)
	})
}

// bundleDir returns the directory in which the built-in daemon keeps a container's OCI bundle.
func (d *Driver) bundleDir(s *session, id string) string {
	return filepath.Join(filepath.Dir(s.address), "state", "io.containerd.runtime.v2.task", d.cfg.Namespace, id)
}

// runcStateDir returns the directory in which runc keeps a container's state. All daemons of a machine use this root.
func (d *Driver) runcStateDir(id string) string {
	return filepath.Join("/run/containerd/runc", d.cfg.Namespace, id)
}

// removeRuncState removes the state that runc leaves if it is killed while it creates a container. That state would
// make runc refuse the ID. The state of a container that has been started is kept.
func (d *Driver) removeRuncState(id string) error {
	if dir := d.runcStateDir(id); !runcHasStarted(dir) {
		return os.RemoveAll(dir)
	}
	return nil
}

// idsWithFiles returns the IDs of the containers, existing or not, that have files on this node.
func (d *Driver) idsWithFiles(s *session, now time.Time) []string {
	if d.cfg.DataDir == "" {
		return nil
	}
	patterns := []string{d.filesDir("*"), d.secretsDir("*"), d.runcStateDir("*")}
	if s.embedded {
		patterns = append(patterns, filepath.Join(exitsDir(s.address), "*"), d.bundleDir(s, "*"), heldFile(s, "*"))
	}
	var ids []string
	for _, pattern := range patterns {
		for _, path := range olderThan(pattern, now.Add(-minFileAge)) {
			id := strings.TrimPrefix(path, strings.TrimSuffix(pattern, "*"))
			if id = strings.TrimPrefix(id, "."); isIdentifier(id) { // temporary names start with a dot
				ids = append(ids, id)
			}
		}
	}
	slices.Sort(ids)
	return slices.Compact(ids)
}

// sweepFiles removes the files that are named after a container, unless the container exists or is being created.
func (d *Driver) sweepFiles(ctx context.Context, s *session, id string) error {
	unlock := d.tasks.TryLock(id)
	if unlock == nil {
		return nil
	}
	defer unlock()
	if _, err := s.ContainerService().Get(ctx, id); !errdefs.IsNotFound(err) {
		return images.WrapDaemonError(err, "look up container %s", id)
	}
	if s.embedded {
		err := errors.Join(removeBundle(d.bundleDir(s, id)), removeBundle(d.bundleDir(s, "."+id)),
			os.RemoveAll(filepath.Join(exitsDir(s.address), "."+id)))
		if err != nil {
			return err
		}
	}
	return d.removeLeftovers(ctx, s, id)
}

// removeBundle unmounts the root file system of a bundle and removes the bundle. It never descends into the mount.
func removeBundle(dir string) error {
	rootfs := filepath.Join(dir, "rootfs")
	if err := unmountAll(rootfs); err != nil {
		return &fs.PathError{Op: "unmount", Path: rootfs, Err: err}
	}
	if err := os.Remove(rootfs); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return os.RemoveAll(dir)
}
