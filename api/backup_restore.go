package api

import (
	"context"
	"reflect"
)

// BackupRestoreRequest selects the backup from which a volume is restored.
type BackupRestoreRequest struct {
	As string `json:",omitempty"` // name of a new volume that gets the data instead
	// At selects the newest backup that is not newer than this time, in Unix nanoseconds. 0 selects the newest.
	At int64 `json:",omitempty"`
	// Node is the name or ID prefix of the node whose data to restore, if a named volume was on several.
	Node string `json:",omitempty"`
	// Alone leaves the other volumes of the allocation as they are. As implies it.
	Alone bool `json:",omitempty"`
}

// Values of BackupRestore.Status.
const (
	RestoreWaiting  = "waiting" // for the nodes that had the volume when the cluster was backed up
	RestorePending  = "pending" // it has no node yet
	RestoreRunning  = "running"
	RestoreComplete = "complete"
	RestoreCanceled = "canceled"
)

// BackupRestore is the restore of a volume from an off-site backup. The leader retries it until it is canceled.
type BackupRestore struct {
	ID        string
	Namespace string
	Name      string // the volume that gets the data
	Source    string // the volume that was backed up
	Backup    string // see Backup.ID
	Time      int64  // when the data was saved, which is before a partial backup; 0 if the backup lacks the volume
	Status    string
	Node      string `json:",omitempty"` // name of the node that gets the data
	Copied    int64  // bytes
	Bytes     int64
	Error     string `json:",omitempty"` // why the last attempt failed, or why it was canceled
	Previous  string `json:",omitempty"` // has the replaced contents: a snapshot of a pool volume, or a path on Node
	// Unit is the same for the volumes of an allocation that are restored together. None is complete until all are.
	Unit string `json:",omitempty"`
	// Warning is about the choice of the backup. Only the response of RestoreBackup has it.
	Warning string `json:",omitempty"`
}

// LostNodes lists the machines that were removed because they had not returned to a restored cluster.
type LostNodes struct {
	Names []string
}

func backupRestoreRoutes() []Route {
	return []Route{
		{
			Name: "backup.restore.list", Method: get, Path: "/v1/backups/restores",
			Capability: CapVolumeRead, Scope: ScopeFilter, Where: AtLeader, Stale: true, AnyNamespace: true,
			Response: reflect.TypeFor[[]BackupRestore](), Doc: "list current and recent restores of volumes",
		},
		{
			Name: "backup.restore", Method: put, Path: "/v1/backups/restore/{id}",
			Capability: CapVolumeWrite, Scope: ScopeObject, Where: AtLeader, Write: true, Retry: true,
			Request: reflect.TypeFor[BackupRestoreRequest](), Response: reflect.TypeFor[BackupRestore](),
			Doc: "start to restore a volume from an off-site backup",
		},
		{
			Name: "backup.restore.cancel", Method: del, Path: "/v1/backups/restore/{id}",
			Capability: CapVolumeWrite, Scope: ScopeObject, Where: AtLeader, Write: true, Retry: true,
			Response: reflect.TypeFor[WriteResponse](), Doc: "cancel the restore of a volume",
		},
		{
			Name: "backup.lost-nodes", Method: put, Path: "/v1/backups/lost-nodes",
			Capability: CapNodeWrite, Where: AtLeader, Write: true, Retry: true,
			Response: reflect.TypeFor[LostNodes](),
			Doc:      "remove the machines that have not returned to a restored cluster, and restore their volumes",
		},
	}
}

// BackupRestores lists the current and recent restores of volumes.
func (c *Client) BackupRestores(ctx context.Context, q QueryOptions) ([]BackupRestore, QueryMeta, error) {
	return readInto[[]BackupRestore](ctx, c, "backup.restore.list", "", q, nil)
}

// RestoreBackup starts to restore a volume, which must be unused and need not exist. BackupRestores has the progress.
// The other volumes that its allocations write to are restored from the same backup.
func (c *Client) RestoreBackup(ctx context.Context, volume string, req *BackupRestoreRequest,
	w WriteOptions) (*BackupRestore, error) {
	return writeInto[BackupRestore](ctx, c, "backup.restore", volume, w, nil, req)
}

// CancelBackupRestore cancels the restore into a volume. If that leaves it without data, its jobs keep waiting.
func (c *Client) CancelBackupRestore(ctx context.Context, volume string, w WriteOptions) (*WriteResponse, error) {
	return writeInto[WriteResponse](ctx, c, "backup.restore.cancel", volume, w, nil, nil)
}

// RemoveLostNodes removes the machines that have not returned to a restored cluster. Their volumes are then restored.
func (c *Client) RemoveLostNodes(ctx context.Context, w WriteOptions) (*LostNodes, error) {
	return writeInto[LostNodes](ctx, c, "backup.lost-nodes", "", w, nil, nil)
}
