package api

import (
	"context"
	"encoding/json"
	"io"
	"net/url"
	"reflect"

	"github.com/drover-io/drover/state"
)

// VolumeOrder instructs a node to create, copy or remove a volume's directory.
type VolumeOrder struct {
	Name   string // the volume's key
	Dir    string // directory name, never reused
	Remove bool   // remove the directory instead of creating it
	Named  bool   `json:",omitempty"` // the directory is the one that containers created for a named volume

	FromAddr string `json:",omitempty"` // peer address of the node to copy from
	FromDir  string `json:",omitempty"`

	Mode     string `json:",omitempty"` // permissions of a new, empty directory
	UID, GID int    `json:",omitempty"`

	// Check only looks for the directory: VolumeWork.Path is "" if it is missing.
	// Without Name, it lists the directories of all volumes.
	Check bool `json:",omitempty"`
	// A Check without Dir looks for any directory of the volume that the node got after this wall-clock time.
	After int64 `json:",omitempty"`
	// Confirm, with Check, is the restore generation in which a user has accepted Dir as the volume's current data.
	Confirm uint64 `json:",omitempty"`

	// Keep, with Remove, tells the node to keep the data for a while. From level 8 on, like Undelete.
	Keep *state.DeletedVolume `json:",omitempty"`
	// Undelete takes back the kept data whose ID is Dir, instead of creating a directory. With Check, it does so
	// if there is such data.
	Undelete bool `json:",omitempty"`

	// Measure asks for VolumeWork.Size. Orders with the same value share one measurement. With Bounded, that ends once
	// the directory is known not to be small. Agents below level 8 would create the directory.
	Measure uint64 `json:",omitempty"`
	Bounded bool   `json:",omitempty"`
}

// VolumeWork is the progress of a VolumeOrder. The leader repeats the order until it is done.
type VolumeWork struct {
	Done     bool
	Path     string `json:",omitempty"` // path of the directory, once it is complete
	Capacity int64  `json:",omitempty"` // size of its file system
	Copied   int64  `json:",omitempty"`
	Total    int64  `json:",omitempty"`
	Problem  string `json:",omitempty"` // why the order failed
	Again    bool   `json:",omitempty"` // the failure may be transient

	// Sent means that a move has read the directory and no task has used it since, so another node may have newer data.
	Sent   bool   `json:",omitempty"`
	SentIn uint64 `json:",omitempty"` // the restore generation of that move
	// Paths has the directories by volume key, for a Check without Name. The pointer keeps VolumeWork comparable.
	Paths *map[string]string `json:",omitempty"`
	// Kept is set once an order with Keep has set data aside.
	Kept *DeletedCopy `json:",omitempty"`

	Size *state.DirectorySize `json:",omitempty"` // the result of Measure
}

// PathOf returns the directory of a volume in Paths, or "".
func (w *VolumeWork) PathOf(key string) string {
	if w.Paths == nil {
		return ""
	}
	return (*w.Paths)[key]
}

// DataTransferRequest asks whether a node may read a volume or an ephemeral disk that the sender has.
type DataTransferRequest struct {
	NodeID    string // the sender
	Receiver  string // ID of the node that wants to read
	VolumeDir string `json:",omitempty"`
	AllocID   string `json:",omitempty"` // owner of the ephemeral disk, if VolumeDir is empty

	PoolVolume string `json:",omitempty"` // ID of a pool volume, instead of the other two
}

// DataTransferResponse is the leader's decision.
type DataTransferResponse struct{ Allowed bool }

// CheckTransfer asks the leader whether a node may read a volume or an ephemeral disk of this node.
func (c *Client) CheckTransfer(ctx context.Context, req *DataTransferRequest) (*DataTransferResponse, error) {
	return callInto[DataTransferResponse](ctx, c, apiCall{route: "node-protocol.transfer", body: req})
}

// Values of VolumeDataRequest.Action.
const (
	VolumeListSnapshots   = "list"
	VolumeCreateSnapshot  = "create"
	VolumeDeleteSnapshot  = "delete"
	VolumeRestoreSnapshot = "restore"
	VolumeCheckRestore    = "check-restore" // changes nothing
	VolumeCheckEmpty      = "check-empty"   // fails if the volume has files; from level 8 on
	VolumeUpdateSnapshot  = "update"        // takes the snapshots of a unit for a deployment
)

// VolumeDataRequest identifies data of a volume on a node. A server sends it on behalf of a user.
type VolumeDataRequest struct {
	Key        string
	Dir        string `json:",omitempty"` // of a created volume; without Dir and PoolID, it is a named volume
	PoolID     string `json:",omitempty"`
	Generation uint64 `json:",omitempty"` // the node changes the volume only as the primary of this generation

	Action   string `json:",omitempty"` // not used for archives
	Snapshot string `json:",omitempty"`
	KeepAs   string `json:",omitempty"` // name of the snapshot to take before the contents are replaced
	Force    bool   `json:",omitempty"` // see VolumeExportRequest

	// ShareMB limits the space of the manual snapshots of the pool volumes in SharedBy, whose IDs are separated by
	// spaces. 0 means no limit.
	ShareMB  int64  `json:",omitempty"`
	SharedBy string `json:",omitempty"`

	// Restore must equal PoolAssignment.Restore if it is set. The request may then be repeated: an existing KeepAs is
	// left as it is.
	Restore    uint64 `json:",omitempty"`
	SnapshotID string `json:",omitempty"` // that Snapshot must have to be restored
	With       string `json:",omitempty"` // IDs of the volumes that are restored first, separated by spaces

	// These are for VolumeUpdateSnapshot.
	Job        string `json:",omitempty"` // its namespace and ID; each job retains its snapshots separately
	Deployment string `json:",omitempty"` // a deployment's snapshot replaces its earlier one
	Index      uint64 `json:",omitempty"` // the Raft index at which the leader decided to take it
	Keep       string `json:",omitempty"` // names of the job's snapshots, the most valuable first, separated by spaces
	Except     string `json:",omitempty"` // IDs of the volumes whose snapshots must stay, separated by spaces
	// Limit is how many snapshots the job retains. The new one is then also pinned. From level 8 on.
	Limit int `json:",omitempty"`
}

func (r *VolumeDataRequest) query() url.Values {
	data, _ := json.Marshal(r) // cannot fail for strings and numbers
	return url.Values{"volume": {string(data)}}
}

// NodeVolumeSnapshots performs an action on the snapshots that an agent has of a volume, and returns those that it
// lists or creates.
func (c *Client) NodeVolumeSnapshots(ctx context.Context, req *VolumeDataRequest) (*VolumeSnapshots, error) {
	return callInto[VolumeSnapshots](ctx, c, apiCall{route: "node-protocol.volume.snapshots", body: req})
}

// NodeExportVolume streams a volume on an agent as a tar archive. The caller must close the reader.
func (c *Client) NodeExportVolume(ctx context.Context, req *VolumeDataRequest) (io.ReadCloser, error) {
	return c.open(ctx, apiCall{route: "node-protocol.volume.export", query: req.query()})
}

// NodeImportVolume replaces the contents of a volume on an agent.
func (c *Client) NodeImportVolume(ctx context.Context, req *VolumeDataRequest,
	archive io.Reader) (*VolumeReplaced, error) {
	return callInto[VolumeReplaced](ctx, c, apiCall{route: "node-protocol.volume.import", query: req.query(),
		stream: io.NopCloser(archive), length: -1})
}

// ShareMountRequest asks for what a node needs to mount a network share for one of its allocations.
type ShareMountRequest struct {
	NodeID  string
	AllocID string
	Key     string // the volume's key
}

// ShareMount describes a network share with its credentials, which nodes keep in memory only.
type ShareMount struct {
	Waiting    string `json:",omitempty"` // why it cannot be mounted yet; the other fields are then unset
	Volume     state.NetworkVolume
	OnlyWriter bool `json:",omitempty"` // no other allocation may write while this one does

	Username, Password, Domain string `json:",omitempty"`
}

// NodeShareMount reads the description of a network share that an allocation of this node uses.
func (c *Client) NodeShareMount(ctx context.Context, req *ShareMountRequest) (*ShareMount, error) {
	return callInto[ShareMount](ctx, c, apiCall{route: "node-protocol.share", body: req})
}

func peerVolumeRoutes() []Route {
	return []Route{
		{
			Name: "node-protocol.volume", Method: put, Path: "/v1/node-protocol/volume", Peer: PeerServer,
			Capability: CapServer, Where: Here, Retry: true,
			Request: reflect.TypeFor[VolumeOrder](), Response: reflect.TypeFor[VolumeWork](),
			Doc: "create, copy or remove a volume's directory on a node, and report the progress",
		},
		{
			Name: "node-protocol.csi.call", Method: put, Path: "/v1/node-protocol/csi/call", Peer: PeerServer,
			Capability: CapServer, Where: Here, Timeout: csiCallTimeout,
			Request: reflect.TypeFor[CSICall](), Response: reflect.TypeFor[CSIResult](),
			Doc: "call the controller service of a CSI plugin that runs on a node",
		},
		{
			Name: "node-protocol.volume.data", Method: get, Path: "/v1/node-protocol/volume/{id}", Peer: PeerReceiver,
			Capability: CapNode, Where: Here, Stream: true, Concurrency: maxBlobReaders,
			Media: []string{"application/zstd"},
			Doc:   "read a directory of a volume as a compressed tar archive",
		},
		{
			Name: "node-protocol.volume.snapshots", Method: put, Path: "/v1/node-protocol/volume-snapshots",
			Peer: PeerServer, Capability: CapServer, Where: Here, Timeout: snapshotTimeout,
			Request: reflect.TypeFor[VolumeDataRequest](), Response: reflect.TypeFor[VolumeSnapshots](),
			Doc: "list, take, delete or restore snapshots of a pool volume on a node",
		},
		{
			Name: "node-protocol.volume.export", Method: get, Path: "/v1/node-protocol/volume-archive",
			Peer: PeerServer, Capability: CapServer, Where: Here, Stream: true, Concurrency: maxNodeArchives,
			Query: []string{"volume"}, Media: []string{"application/x-tar"},
			Doc: "read a volume or a snapshot on a node as a tar archive",
		},
		{
			Name: "node-protocol.volume.import", Method: put, Path: "/v1/node-protocol/volume-archive",
			Peer: PeerServer, Capability: CapServer, Where: Here, Stream: true, Concurrency: maxNodeArchives,
			Query: []string{"volume"}, MaxBody: maxVolumeArchive, Media: []string{"application/json"},
			Response: reflect.TypeFor[VolumeReplaced](),
			Doc:      "replace the contents of a volume on a node with a tar archive",
		},
		{
			Name: "node-protocol.disk", Method: get, Path: "/v1/node-protocol/disk/{id}", Peer: PeerReceiver,
			Capability: CapNode, Where: Here, Stream: true, Concurrency: maxBlobReaders,
			Media: []string{"application/zstd"},
			Doc:   "read the ephemeral disk of a stopped allocation as a compressed tar archive",
		},
		poolSyncRoute(),
		poolDeltaRoute(),
		{
			Name: "node-protocol.share", Method: put, Path: "/v1/node-protocol/share", Peer: PeerSelf,
			Capability: CapNode, Where: AtLeader, Retry: true, Concurrency: 1024,
			Request: reflect.TypeFor[ShareMountRequest](), Response: reflect.TypeFor[ShareMount](),
			Doc: "read the source and credentials of a network share that an allocation on the node uses",
		},
		{
			Name: "node-protocol.transfer", Method: put, Path: "/v1/node-protocol/transfer", Peer: PeerSelf,
			Capability: CapNode, Where: AtLeader, Retry: true,
			Request: reflect.TypeFor[DataTransferRequest](), Response: reflect.TypeFor[DataTransferResponse](),
			Doc: "check whether another node may receive a volume or an ephemeral disk from this node",
		},
	}
}

// TendVolume sends a volume operation to an agent and returns its progress.
func (c *Client) TendVolume(ctx context.Context, order *VolumeOrder) (*VolumeWork, error) {
	return callInto[VolumeWork](ctx, c, apiCall{route: "node-protocol.volume", body: order})
}

// ReadVolume streams a volume's directory from another agent. The caller must close the reader.
func (c *Client) ReadVolume(ctx context.Context, dir string) (io.ReadCloser, error) {
	return c.open(ctx, apiCall{route: "node-protocol.volume.data", id: dir})
}

// ReadDisk streams the ephemeral disk of a stopped allocation from another agent. The caller must close the reader.
func (c *Client) ReadDisk(ctx context.Context, alloc string) (io.ReadCloser, error) {
	return c.open(ctx, apiCall{route: "node-protocol.disk", id: alloc})
}
