package api

import (
	"context"
	"reflect"

	"github.com/drover-io/drover/state"
)

// DataRevertRequest reverts a job or a stack together with its pool volumes.
type DataRevertRequest struct {
	// Version is that of the job or the stack. By default it is the one that served before the latest update.
	Version *uint64 `json:",omitempty"`
	DryRun  bool    `json:",omitempty"` // only check and describe the revert
	// Digest is that of a dry run. If it is set, the revert is refused unless it would still do the same.
	Digest string `json:",omitempty"`
}

// DataRevertResponse describes a revert with data, which the cluster carries out after the response.
type DataRevertResponse struct {
	Version uint64
	Digest  string
	Restore SnapshotRestoreView
	Stops   []state.JobKey `json:",omitempty"` // the jobs that do not run during the restore
	Notes   []string       `json:",omitempty"` // sentences on the undone versions, and on other jobs that lose writes
	Applied *ApplyResponse `json:",omitempty"` // nil for a dry run
}

// SnapshotRestoreView is the progress of a restore of pool volumes from their snapshots.
type SnapshotRestoreView struct {
	ID      uint64 // 0 for a dry run
	Phase   string `json:",omitempty"` // state.RestorePreparing, or one of the constants that follow it
	Problem string `json:",omitempty"` // why it cannot proceed, or was canceled
	// Previous names the snapshot that keeps the replaced contents of each volume.
	Previous string `json:",omitempty"`
	Volumes  []RestoredVolumeView
	// Undecided is set if a canceled restore may have replaced volumes, whose jobs then wait for a user.
	Undecided bool `json:",omitempty"`
	// Repeat is the command that starts it again, if it reverts jobs.
	Repeat string `json:",omitempty"`
}

// RestoredVolumeView is one volume of a SnapshotRestoreView.
type RestoredVolumeView struct {
	Namespace string
	Name      string
	Snapshot  string
	Time      int64 // at which the snapshot was taken
	Restored  bool  `json:",omitempty"`
}

func revertDataRoutes() []Route {
	request, response := reflect.TypeFor[DataRevertRequest](), reflect.TypeFor[DataRevertResponse]()
	return []Route{
		{
			Name: "job.revert.data", Method: put, Path: "/v1/revert-data/job/{id}",
			Capability: CapSubmitJob, Scope: ScopeNamespace, Where: AtLeader, Write: true, Retry: true,
			Query:   []string{"fail_fast"},
			Request: request, Response: response,
			Doc: "revert a job and restore its pool volumes; also requires volume:write",
		},
		{
			Name: "stack.revert.data", Method: put, Path: "/v1/revert-data/stack/{id}",
			Capability: CapSubmitJob, Scope: ScopeNamespace, Where: AtLeader, Write: true, Retry: true,
			Query:   []string{"fail_fast"},
			Request: request, Response: response,
			Doc: "revert a stack and restore its pool volumes; also requires volume:write",
		},
		{
			Name: "volume.restore.read", Method: get, Path: "/v1/volume-restore/{id}",
			Capability: CapVolumeRead, Scope: ScopeFilter, Where: AtLeader,
			Response: reflect.TypeFor[SnapshotRestoreView](),
			Doc:      "read the progress of the latest restore of a pool volume from a snapshot",
		},
		{
			Name: "volume.restore.cancel", Method: del, Path: "/v1/volume-restore/{id}",
			Capability: CapVolumeWrite, Scope: ScopeObject, Where: AtLeader, Write: true, Retry: true,
			Response: reflect.TypeFor[SnapshotRestoreView](),
			Doc:      "cancel the restore of a pool volume from a snapshot",
		},
	}
}

// RevertJobData reverts a job, and starts to restore its pool volumes. SnapshotRestore reads the progress.
func (c *Client) RevertJobData(ctx context.Context, id string, req DataRevertRequest,
	w WriteOptions) (*DataRevertResponse, error) {
	return writeInto[DataRevertResponse](ctx, c, "job.revert.data", id, w, nil, req)
}

// RevertStackData is like RevertJobData for a stack.
func (c *Client) RevertStackData(ctx context.Context, name string, req DataRevertRequest,
	w WriteOptions) (*DataRevertResponse, error) {
	return writeInto[DataRevertResponse](ctx, c, "stack.revert.data", name, w, nil, req)
}

// SnapshotRestore reads the latest restore of a pool volume from a snapshot.
func (c *Client) SnapshotRestore(ctx context.Context, volume string, q QueryOptions) (*SnapshotRestoreView, error) {
	return callInto[SnapshotRestoreView](ctx, c,
		apiCall{route: "volume.restore.read", id: volume, namespace: q.Namespace})
}

// CancelSnapshotRestore cancels the restore of a pool volume, and of those that are restored with it.
func (c *Client) CancelSnapshotRestore(ctx context.Context, volume string,
	w WriteOptions) (*SnapshotRestoreView, error) {
	return writeInto[SnapshotRestoreView](ctx, c, "volume.restore.cancel", volume, w, nil, nil)
}
