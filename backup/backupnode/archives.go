package backupnode

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/backup/internal/livedir"
	"github.com/drover-io/drover/internal/archive"
	"github.com/drover-io/drover/internal/errs"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/state/cause"
	"github.com/drover-io/drover/status/condition"
	"github.com/drover-io/drover/volumes"
	"github.com/drover-io/drover/volumes/pool"
)

const (
	// exportHandle starts the handles of the snapshots that are mounted for an export.
	exportHandle = "export-"
	// guardInterval is how often a transfer checks that it may continue.
	guardInterval = time.Second
	// maxDirectoryHeadroom limits the tenth of a file system that an import into a directory leaves free.
	maxDirectoryHeadroom = 2 << 30
)

// Export writes a volume or a snapshot as a tar archive, which is complete unless Export returns an error.
func (m *Manager) Export(ctx context.Context, req *api.VolumeDataRequest, w io.Writer) error {
	export := m.exportDirectory
	if req.PoolID != "" {
		export = m.exportSnapshot
	}
	err := export(ctx, req, w)
	if err != nil {
		m.Log.Warn("cannot export a volume", "volume", req.Key, "snapshot", req.Snapshot, "error", err)
	}
	return apiError(req, err)
}

func (m *Manager) exportSnapshot(ctx context.Context, req *api.VolumeDataRequest, w io.Writer) error {
	p, name := m.Pools.Pool(), req.Snapshot
	v, err := p.Volume(ctx, req.PoolID)
	if err != nil {
		return err
	}
	if replica, ok := v.Replicated(); ok && name == "" && !v.Primary {
		name = replica.Name
	}
	// The clone holds on to the blocks that tasks overwrite meanwhile.
	check := func() error {
		if available, err := m.available(ctx); err != nil || available >= 0 || !v.Mounted {
			return err
		}
		return fmt.Errorf("%w to export a volume that is in use; stop its jobs, or free space on its node",
			pool.ErrNoSpace)
	}
	if err := check(); err != nil {
		return err
	}
	handle := exportHandle + rand.Text()
	defer m.unmountExport(context.WithoutCancel(ctx), req.PoolID, handle)
	dir, err := p.MountSnapshot(ctx, req.PoolID, name, handle)
	if err != nil {
		return err
	}
	err = volumes.Export(ctx, dir, &guardedWriter{w: w, check: check, checked: time.Now()})
	return errs.First(p.CheckSnapshotMount(req.PoolID, handle), err)
}

func (m *Manager) unmountExport(ctx context.Context, id, handle string) {
	if err := m.Pools.Pool().UnmountSnapshot(ctx, id, handle); err != nil {
		m.Log.Warn("cannot unmount an exported snapshot", "volume", id, "error", err)
	}
}

// directory returns the path of a volume that is a plain directory.
func (m *Manager) directory(req *api.VolumeDataRequest) (string, error) {
	dir := m.Store.Path(req.Key)
	if req.Dir == "" {
		dir = m.NamedPath(req.Key)
	}
	if dir == "" || req.Dir != "" && filepath.Base(dir) != req.Dir {
		return "", fmt.Errorf("the directory of volume %s on its node: %w", req.Key, pool.ErrNotFound)
	}
	return dir, nil
}

func (m *Manager) checkUnwritten(req *api.VolumeDataRequest) error {
	if !req.Force && slices.Contains(m.InUse(), req.Key) {
		return fmt.Errorf("volume %s is %w", req.Key, pool.ErrBusy)
	}
	return nil
}

func (m *Manager) exportDirectory(ctx context.Context, req *api.VolumeDataRequest, w io.Writer) error {
	dir, err := m.directory(req)
	if err != nil {
		return err
	}
	if req.Force {
		return volumes.Export(ctx, dir, w)
	}

	// A task may start and finish between two checks.
	check := func() error { return m.checkUnwritten(req) }
	version, err := livedir.Look(ctx, dir)
	if err != nil {
		return err
	}
	if err := volumes.Export(ctx, dir, &guardedWriter{w: w, check: check}); err != nil {
		return err
	}

	changed, err := version.Changed(ctx)
	if changed {
		return fmt.Errorf("volume %s changed during the export, so it is %w", req.Key, pool.ErrBusy)
	}
	return errs.First(check(), err)
}

// guardedWriter fails once check does. It calls check at most once per guardInterval.
type guardedWriter struct {
	w       io.Writer
	check   func() error
	checked time.Time
}

// Write implements io.Writer.
func (g *guardedWriter) Write(p []byte) (int, error) {
	if time.Since(g.checked) >= guardInterval {
		if err := g.check(); err != nil {
			return 0, err
		}
		g.checked = time.Now()
	}
	return g.w.Write(p)
}

// Import replaces the contents of a volume with those of a tar archive. On error it changes nothing.
func (m *Manager) Import(ctx context.Context, req *api.VolumeDataRequest, r io.Reader) (*api.VolumeReplaced, error) {
	replace := m.importDirectory
	if req.PoolID != "" {
		replace = m.importImage
	}
	if err := m.startImport(req.Key); err != nil {
		return nil, err
	}
	defer m.importing.Delete(req.Key)

	namespace, _ := state.SplitVolumeKey(req.Key)
	namespace = cmp.Or(namespace, state.NamespaceDefault)
	res := new(api.VolumeReplaced)
	previous, err := replace(ctx, req, func(dir string, limits volumes.Limits) error {
		contents, err := volumes.Import(archive.WithOwner(ctx, namespace), dir, r, limits)
		res.Entries, res.Bytes = contents.Entries, contents.Bytes
		return err
	})
	if errors.Is(err, archive.ErrBusy) {
		condition.Observe(ctx, state.ConditionRequestsLimited, namespace,
			fmt.Errorf("namespace %s has reached its share of memory for imports", namespace))
		return nil, api.NewError(api.CodeBusy, "try again when they have finished", "%s", archive.ErrBusy)
	}
	if err != nil {
		return nil, m.restoreError(ctx, req, err)
	}
	res.Previous = previous
	return res, nil
}

// startImport adds a volume to m.importing.
func (m *Manager) startImport(key string) error {
	if _, busy := m.importing.LoadOrStore(key, true); busy {
		return &api.Error{Code: api.CodeConflict, Cause: cause.Importing, Next: "try again when it has finished",
			Message: fmt.Sprintf("another import into volume %s is in progress", key)}
	}
	return nil
}

// extractFunc extracts an archive into a directory.
type extractFunc func(dir string, limits volumes.Limits) error

// importImage replaces a pool volume with the archive. It returns the snapshot of the previous contents.
func (m *Manager) importImage(ctx context.Context, req *api.VolumeDataRequest, extract extractFunc) (string, error) {
	return m.replaceImage(ctx, req, 0, extract)
}

// replaceImage is like importImage for files of about some size, which is 0 if it is unknown.
func (m *Manager) replaceImage(ctx context.Context, req *api.VolumeDataRequest, size int64,
	extract extractFunc) (string, error) {
	p := m.Pools.Pool()
	var owner volumes.Owner
	if err := m.Pools.WithPrimary(req.PoolID, req.Generation, func(a api.PoolAssignment) error {
		owner = volumes.Owner{Mode: a.Mode, UID: a.UID, GID: a.GID}
		return nil
	}); err != nil {
		return "", err
	}
	v, err := p.Volume(ctx, req.PoolID)
	if err == nil {
		err = checkManualLimit(v)
	}
	if err != nil {
		return "", err
	}
	if v.Mounted {
		return "", fmt.Errorf("volume %s is %w", req.Key, pool.ErrBusy)
	}

	fill := func(dir string, capacity int64) error {
		if err := owner.Apply(dir); err != nil { // unless the archive describes its root
			return err
		}
		return extract(dir, volumes.Limits{Bytes: capacity, Free: func() (int64, error) { return m.available(ctx) }})
	}
	var previous pool.Snapshot
	err = m.Pools.Replace(ctx, req.PoolID, size, fill, func(install func(string) error) (err error) {
		previous, err = m.replace(ctx, req, install)
		return err
	})
	return previous.Name, err
}

func (m *Manager) importDirectory(_ context.Context, req *api.VolumeDataRequest, extract extractFunc) (string, error) {
	dir, err := m.directory(req)
	if err := errs.First(err, m.checkUnwritten(req)); err != nil {
		return "", err
	}
	return "", m.Store.Fill(req.Dir, func(staging string) error {
		return cmp.Or(extract(staging, directoryLimits(dir)), m.checkUnwritten(req))
	})
}

// directoryLimits returns how much may be written to the file system of a directory.
func directoryLimits(dir string) volumes.Limits {
	free := func() (int64, error) {
		var st unix.Statfs_t
		err := unix.Statfs(dir, &st)
		return int64(st.Bavail)*st.Bsize - min(int64(st.Blocks)*st.Bsize/10, maxDirectoryHeadroom), err
	}
	return volumes.Limits{Bytes: volumes.Capacity(dir), Free: free}
}
