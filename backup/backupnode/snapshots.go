package backupnode

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/internal/errs"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/state/cause"
	"github.com/drover-io/drover/volumes"
	"github.com/drover-io/drover/volumes/pool"
)

const (
	// maxManualSnapshots limits the snapshots that users take of one volume on one node.
	maxManualSnapshots = 256

	scheduledPrefix = "auto"
	manualPrefix    = "snap"
)

// Pools gives access to the node's pool volumes.
type Pools interface {
	Pool() *pool.Pool
	// Primaries returns the volumes of which this node is the primary, unless they are sealed for a move, and the
	// cluster's restore generation.
	Primaries() (all []api.PoolAssignment, restore uint64)
	// WithPrimary calls do while the node remains such a primary, of that generation. Otherwise it returns an error.
	WithPrimary(id string, generation uint64, do func(api.PoolAssignment) error) error
	// WithUnit does the same for a volume and those that are written together with it.
	WithUnit(id string, generation uint64, do func(ids []string) error) error

	// Grows reports whether a volume grows as it fills.
	Grows(id string) bool
	// Replace calls Pool.Replace or, for such a volume, Pool.ReplaceGrowing.
	Replace(ctx context.Context, id string, size int64, fill func(dir string, capacity int64) error,
		finish func(install func(keepAs string) error) error) error
}

// Manager serves the requests for the contents of a node's volumes. Set its fields before using it.
type Manager struct {
	Pools Pools
	Store *volumes.Store
	// NamedPath returns the directory of a volume that containers have created, or "".
	NamedPath func(key string) string
	// InUse lists the keys of the directories that allocations may be writing to.
	InUse func() []string
	Log   hclog.Logger

	importing sync.Map // keys of the volumes with an import in progress
}

// Snapshots performs the request's action, and returns the snapshots that it lists or creates.
func (m *Manager) Snapshots(ctx context.Context, req *api.VolumeDataRequest) (out []api.VolumeSnapshot, err error) {
	var snapshots []pool.Snapshot
	switch req.Action {
	case api.VolumeListSnapshots:
		var v pool.Volume
		v, err = m.Pools.Pool().Volume(ctx, req.PoolID)
		snapshots = v.Snapshots
	case api.VolumeCreateSnapshot:
		snapshots = make([]pool.Snapshot, 1)
		snapshots[0], err = m.create(ctx, req)
	case api.VolumeUpdateSnapshot:
		out, err = m.takeForUpdate(ctx, req)
	case api.VolumeDeleteSnapshot:
		// A replica may have followed the primary's deletion already.
		if err = m.deleteSnapshot(ctx, req.PoolID, req.Snapshot); errors.Is(err, pool.ErrNotFound) {
			err = nil
		}
	case api.VolumeRestoreSnapshot:
		snapshots = make([]pool.Snapshot, 1)
		snapshots[0], err = m.replace(ctx, req, func(keepAs string) error {
			return m.Pools.Pool().Restore(ctx, req.PoolID, req.Snapshot, keepAs)
		})
	case api.VolumeCheckEmpty:
		err = m.checkEmpty(ctx, req.PoolID)
	case api.VolumeCheckRestore:
		err = m.checkRestore(ctx, req)
	default:
		return nil, api.NewError(api.CodeInvalid, "", "unknown action %.50q", req.Action)
	}
	if err != nil {
		return nil, m.restoreError(ctx, req, err)
	}
	for _, s := range slices.Backward(snapshots) {
		if s.Kind != pool.Base {
			out = append(out, api.VolumeSnapshot{ID: s.ID, Name: s.Name, Kind: string(s.Kind), Schedule: s.Schedule,
				Time: s.Time.UnixNano(), UsedBytes: s.Used})
		}
	}
	return out, nil
}

// apiError gives an error the code that tells a user what to do about it.
func apiError(req *api.VolumeDataRequest, err error) error {
	var known *api.Error
	var why cause.Code
	code, next := api.CodeUnavailable, "see the log of the agent on the volume's node"
	switch {
	case err == nil, errors.As(err, &known), errors.Is(err, context.Canceled):
		return err
	case errors.Is(err, volumes.ErrArchive):
		code, next = api.CodeInvalid, "the volume has not changed"
	case errors.Is(err, volumes.ErrTooLarge):
		code, next = api.CodeTooLarge, "the volume has not changed; grow it, or free space on its node"
	case errors.Is(err, volumes.ErrNotEmpty):
		code, next = api.CodeConflict, "import into a new volume, or into a pool volume, which keeps its data as a "+
			"snapshot"
		why = cause.NotEmpty
	case errors.Is(err, pool.ErrNotFound), errors.Is(err, fs.ErrNotExist):
		code, next = api.CodeNotFound, ""
	case errors.Is(err, pool.ErrExist):
		code, next = api.CodeConflict, "choose another name"
	case errors.Is(err, pool.ErrBusy):
		code, next = api.CodeConflict, "stop the jobs that use the volume, and try again"
	case errors.Is(err, pool.ErrNoSpace):
		code, next = api.CodeConflict, ""
	}
	text := err.Error()
	if req.PoolID != "" { // users know the volume by its name
		text = strings.ReplaceAll(text, req.PoolID, req.Key)
	}
	return &api.Error{Code: code, Next: next, Message: text, Cause: why}
}

// create takes a snapshot at a user's request.
func (m *Manager) create(ctx context.Context, req *api.VolumeDataRequest) (s pool.Snapshot, err error) {
	if err := pool.CheckName(req.Snapshot); err != nil && req.Snapshot != "" {
		return s, api.NewError(api.CodeInvalid, "", "snapshot: %s", err)
	}
	if prefix, _, found := strings.Cut(req.Snapshot, "-"); found &&
		slices.Contains([]string{scheduledPrefix, "lost", "replica"}, prefix) {
		return s, api.NewError(api.CodeInvalid, "choose another name", "snapshot names that start with %q are reserved",
			prefix+"-")
	}
	return m.take(ctx, req, manualPrefix, pool.Snapshot{Name: req.Snapshot, Kind: pool.Manual})
}

// unusedName returns a name that consists of a prefix and a time, unless the leader has chosen the whole name.
func unusedName(prefix string, now time.Time, taken []pool.Snapshot) string {
	base := prefix + now.UTC().Format("-20060102-150405")
	if state.IsCompleteUndoName(prefix) {
		base = prefix
	}
	return numbered(base, taken)
}

// numbered returns base, with a number appended if a snapshot has that name.
func numbered(base string, taken []pool.Snapshot) string {
	name := base
	for n := 2; slices.ContainsFunc(taken, func(s pool.Snapshot) bool { return s.Name == name }); n++ {
		name = fmt.Sprintf("%s-%d", base, n)
	}
	return name
}

// replace calls install to replace a volume's contents, and returns the snapshot of its previous contents.
func (m *Manager) replace(ctx context.Context, req *api.VolumeDataRequest,
	install func(keepAs string) error) (previous pool.Snapshot, err error) {
	p := m.Pools.Pool()
	err = m.Pools.WithPrimary(req.PoolID, req.Generation, func(a api.PoolAssignment) error {
		if req.Restore != a.Restore {
			return api.NewError(api.CodeUnavailable, "", "the node's assignment is not for this restore")
		}

		v, err := p.Volume(ctx, req.PoolID)
		if err := errs.First(err, checkSource(v, req)); err != nil {
			return err
		}

		// An earlier attempt may have replaced the contents, so keeping them again would lose the former ones.
		if kept, found := keptSnapshot(v, req); found {
			previous = kept
			return install("")
		}

		if err := errs.First(checkManualLimit(v), m.checkShare(ctx, req)); err != nil {
			return err
		}
		previous = pool.Snapshot{Name: unusedName(req.KeepAs, time.Now(), v.Snapshots), Kind: pool.Manual,
			Time: time.Now()}
		return install(previous.Name)
	})
	if err == nil {
		m.Log.Info("replaced the contents of a volume", "volume", req.Key, "snapshot", req.Snapshot,
			"previous", previous.Name)
	}
	return previous, err
}

// checkManualLimit returns an error if a volume has too many manual snapshots for another.
func checkManualLimit(v pool.Volume) error {
	manual := 0
	for _, s := range v.Snapshots {
		if s.Kind == pool.Manual {
			manual++
		}
	}
	if manual >= maxManualSnapshots {
		return &api.Error{Code: api.CodeConflict, Cause: cause.SnapshotLimit,
			Next:    "delete some with `drover volume snapshot delete`",
			Message: fmt.Sprintf("the volume has %d manual snapshots, which is the limit", manual)}
	}
	return nil
}

// checkShare returns an error if the manual snapshots of a namespace have reached their share of the pool.
func (m *Manager) checkShare(ctx context.Context, req *api.VolumeDataRequest) error {
	if req.ShareMB == 0 {
		return nil
	}
	p := m.Pools.Pool()
	if _, err := p.Measure(ctx); err != nil {
		return err
	}

	var usedMB int64
	for id := range strings.FieldsSeq(req.SharedBy) {
		usedMB += p.SnapshotSpace(id) >> 20
	}
	if usedMB < req.ShareMB {
		return nil
	}
	return api.NewError(api.CodeConflict,
		"delete some with `drover volume snapshot delete`, or ask an operator to raise host_volumes in the quota",
		"the namespace's manual snapshots use %d MiB on this node, and its share is %d MiB", usedMB, req.ShareMB)
}

// available returns how many bytes can be written to the pool before its headroom is in use.
func (m *Manager) available(ctx context.Context) (int64, error) {
	st := m.Pools.Pool().Status(ctx)
	if st.Problem != "" {
		return 0, errors.New(st.Problem)
	}
	return st.Capacity - (st.Size - st.Free), nil
}

// checkEmpty returns volumes.ErrNotEmpty unless a pool volume is known to have no files. It reads a clone, which leaves
// the volume unchanged.
func (m *Manager) checkEmpty(ctx context.Context, id string) error {
	handle := exportHandle + rand.Text()
	defer m.unmountExport(context.WithoutCancel(ctx), id, handle)

	root, err := m.Pools.Pool().MountSnapshot(ctx, id, "", handle)
	if err != nil { // an import also replaces a damaged volume
		return errors.Join(volumes.ErrNotEmpty, err)
	}
	dir, err := os.Open(root)
	if err != nil {
		return errors.Join(volumes.ErrNotEmpty, err)
	}
	defer dir.Close() // read-only

	if _, err := dir.Readdirnames(1); !errors.Is(err, io.EOF) {
		return volumes.ErrNotEmpty
	}
	return nil
}
