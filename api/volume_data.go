package api

import (
	"context"
	"io"
	"net/url"
	"reflect"
	"strconv"
	"time"
)

// Values of VolumeSnapshot.Kind.
const (
	SnapshotManual    = "manual"    // taken on request, or before a restore or an import
	SnapshotScheduled = "scheduled" // taken and deleted by a schedule
	SnapshotLost      = "lost"      // the state of a former primary, with the writes that a failover lost
)

// VolumeSnapshot is the state of a pool volume at one time.
type VolumeSnapshot struct {
	ID        string
	Name      string
	Kind      string   // a Snapshot constant
	Schedule  string   `json:",omitempty"` // the schedule that took it
	Time      int64    // by the clock of the node that took it
	UsedBytes int64    // used space of the file system; snapshots share unchanged blocks
	NodeIDs   []string `json:",omitempty"` // the nodes that have it, the primary first
	NodeNames []string `json:",omitempty"`
	PoolID    string   `json:",omitempty"` // set only for VolumeUpdateSnapshot, which covers several volumes
}

// VolumeSnapshots lists the snapshots of a volume.
type VolumeSnapshots struct {
	Snapshots []VolumeSnapshot // newest first
	Warnings  []string         `json:",omitempty"` // one for each node whose snapshots could not be listed
}

// VolumeSnapshotRequest names a snapshot.
type VolumeSnapshotRequest struct {
	Name   string `json:",omitempty"` // a new snapshot is named after the time by default
	NodeID string `json:",omitempty"` // selects among different snapshots with the same name
	// StopJobs lets a restore stop the jobs that use the volume, and start them again. It then also restores the
	// volumes that are written together with this one, and requires submit-job for those jobs.
	StopJobs bool `json:",omitempty"`
}

// VolumeReplaced is the result of a restore or an import.
type VolumeReplaced struct {
	Previous string `json:",omitempty"` // the snapshot that has the volume's former contents
	Entries  int64  `json:",omitempty"` // number of imported files, directories and links
	Bytes    int64  `json:",omitempty"` // their size, without holes
	// Warning has a line for each volume of the same allocation that may not match after a restore.
	Warning string `json:",omitempty"`
}

// ImportPlan describes what an import would do to a volume.
type ImportPlan struct {
	ReplacesFiles bool // false for an empty volume, and for a directory, whose files an import never replaces
}

// VolumeExportRequest selects what to export.
type VolumeExportRequest struct {
	Snapshot string // of a pool volume; empty for the current state
	NodeID   string // read from this replica, or from this node of a named volume
	Force    bool   // export a directory although tasks may be changing it
}

const (
	// maxVolumeArchive limits the size of an imported archive, in bytes.
	maxVolumeArchive = 1 << 46
	// snapshotTimeout limits taking or deleting a snapshot, and restoreTimeout a restore, which may copy from another
	// node.
	snapshotTimeout, restoreTimeout = 10 * time.Minute, 48 * time.Hour
	// maxVolumeStreams limits the concurrent exports, and the concurrent imports, of an agent.
	maxVolumeStreams = 16
	// maxNodeArchives covers all listeners of the leader, which enforces the shares.
	maxNodeArchives = 6 * maxVolumeStreams
)

// volumeDataRoutes returns the routes that the leader authorizes and passes on to the nodes that have the data.
func volumeDataRoutes() []Route {
	return []Route{
		{
			Name: "volume.snapshot.list", Method: get, Path: "/v1/volume/{id}/snapshots",
			Capability: CapVolumeRead, Scope: ScopeFilter, Where: AtLeader,
			Response: reflect.TypeFor[VolumeSnapshots](),
			Doc:      "list the snapshots of a pool volume on all of its nodes",
		},
		{
			Name: "volume.snapshot.create", Method: put, Path: "/v1/volume/{id}/snapshots",
			Capability: CapVolumeWrite, Scope: ScopeObject, Where: AtLeader, Timeout: snapshotTimeout,
			Request: reflect.TypeFor[VolumeSnapshotRequest](), Response: reflect.TypeFor[VolumeSnapshot](),
			Doc: "take a snapshot of a pool volume",
		},
		{
			Name: "volume.snapshot.delete", Method: del, Path: "/v1/volume/{id}/snapshots",
			Capability: CapVolumeWrite, Scope: ScopeObject, Where: AtLeader, Timeout: snapshotTimeout,
			Query: []string{"snapshot", "node"}, Response: reflect.TypeFor[VolumeSnapshot](),
			Doc: "delete a snapshot of a pool volume",
		},
		{
			Name: "volume.restore", Method: put, Path: "/v1/volume/{id}/restore",
			Capability: CapVolumeWrite, Scope: ScopeObject, Where: AtLeader, Timeout: restoreTimeout,
			Request: reflect.TypeFor[VolumeSnapshotRequest](), Response: reflect.TypeFor[VolumeReplaced](),
			Doc: "restore a pool volume from a snapshot, after taking a snapshot of its current state",
		},
		{
			Name: "volume.export", Method: get, Path: "/v1/volume/{id}/export",
			Capability: CapVolumeRead, Scope: ScopeFilter, Where: AtLeader, Stream: true, Concurrency: maxVolumeStreams,
			Query: []string{"snapshot", "node", "force"}, Media: []string{"application/x-tar"},
			Doc: "read a volume or a snapshot as a tar archive; also requires read-fs",
		},
		{
			Name: "volume.import.plan", Method: get, Path: "/v1/volume/{id}/import-plan",
			Capability: CapVolumeWrite, Scope: ScopeObject, Where: AtLeader, Timeout: snapshotTimeout,
			Response: reflect.TypeFor[ImportPlan](),
			Doc:      "report whether an import would replace files; also requires alloc-exec",
		},
		{
			Name: "volume.import", Method: put, Path: "/v1/volume/{id}/import",
			Capability: CapVolumeWrite, Scope: ScopeObject, Where: AtLeader, Stream: true,
			Concurrency: maxVolumeStreams,
			MaxBody:     maxVolumeArchive, Media: []string{"application/json"},
			Response: reflect.TypeFor[VolumeReplaced](),
			Doc:      "replace the contents of an unused volume with a tar archive; also requires alloc-exec",
		},
	}
}

// VolumeSnapshots lists the snapshots of a pool volume.
func (c *Client) VolumeSnapshots(ctx context.Context, name string, q QueryOptions) (*VolumeSnapshots, error) {
	return callInto[VolumeSnapshots](ctx, c, apiCall{route: "volume.snapshot.list", id: name, namespace: q.Namespace})
}

// CreateVolumeSnapshot takes a snapshot of a pool volume. If snapshot is empty, it is named after the time.
func (c *Client) CreateVolumeSnapshot(ctx context.Context, name, snapshot string,
	w WriteOptions) (*VolumeSnapshot, error) {
	return callInto[VolumeSnapshot](ctx, c, apiCall{route: "volume.snapshot.create", id: name, namespace: w.Namespace,
		body: VolumeSnapshotRequest{Name: snapshot}})
}

// DeleteVolumeSnapshot deletes a snapshot of a pool volume from the nodes that have it.
func (c *Client) DeleteVolumeSnapshot(ctx context.Context, name string, req VolumeSnapshotRequest,
	w WriteOptions) (*VolumeSnapshot, error) {
	return callInto[VolumeSnapshot](ctx, c, apiCall{route: "volume.snapshot.delete", id: name, namespace: w.Namespace,
		query: url.Values{"snapshot": {req.Name}, "node": {req.NodeID}}})
}

// RestoreVolume replaces the contents of a pool volume with a snapshot. The volume must be unused, unless
// StopJobs is set.
func (c *Client) RestoreVolume(ctx context.Context, name string, req VolumeSnapshotRequest,
	w WriteOptions) (*VolumeReplaced, error) {
	return callInto[VolumeReplaced](ctx, c, apiCall{route: "volume.restore", id: name, namespace: w.Namespace,
		body: req})
}

// ExportVolume streams a volume as a tar archive, which is complete only if reading it ends with io.EOF. The caller
// must close the reader.
func (c *Client) ExportVolume(ctx context.Context, name string, req VolumeExportRequest,
	q QueryOptions) (io.ReadCloser, error) {
	query := url.Values{"snapshot": {req.Snapshot}, "node": {req.NodeID}, "force": {strconv.FormatBool(req.Force)}}
	return c.open(ctx, apiCall{route: "volume.export", id: name, namespace: q.Namespace, query: query})
}

// ImportVolume replaces the contents of an unused volume with a tar archive, which may be compressed with gzip or zstd.
// If it fails, the volume does not change.
func (c *Client) ImportVolume(ctx context.Context, name string, archive io.Reader,
	w WriteOptions) (*VolumeReplaced, error) {
	return callInto[VolumeReplaced](ctx, c, apiCall{route: "volume.import", id: name, namespace: w.Namespace,
		stream: io.NopCloser(archive), length: -1})
}

// PlanImport reports what ImportVolume would do, without changing anything.
func (c *Client) PlanImport(ctx context.Context, name string, q QueryOptions) (*ImportPlan, QueryMeta, error) {
	return readInto[*ImportPlan](ctx, c, "volume.import.plan", name, q, nil)
}
