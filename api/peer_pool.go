package api

import (
	"context"
	"io"
	"reflect"
	"time"

	"github.com/drover-io/drover/state"
)

// Limits of a PoolSyncRequest.
const (
	MaxPoolWait = 30 * time.Second
	// MaxPoolVolumes leaves space for images that the cluster does not know.
	MaxPoolVolumes = 2 * state.MaxPoolVolumes
)

// PoolSyncRequest reports everything in a node's storage pool and waits for its assignments. The node cancels the
// request and sends another whenever it has something new to report.
type PoolSyncRequest struct {
	NodeID    string
	ClusterID string
	Boot      uint64 // state.Node.Boot
	Seq       uint64 // increases with each request of one boot; the leader ignores the reports of an overtaken request
	Volumes   []PoolVolumeStatus
	// Sent is the Date of the latest response plus the time since it arrived, or 0 if there was none. The ages count
	// back from it, so that a delayed request does not make a replica look more recent than it is.
	Sent int64 `json:",omitempty"`
	// The leader responds once the assignments differ from those with this digest, or after Wait.
	Digest string        `json:",omitempty"`
	Wait   time.Duration `json:",omitempty"`
	// Deleted lists the deleted volumes that the node has kept, including directories. From level 8 on.
	Deleted []DeletedCopy `json:",omitempty"`
}

// PoolVolumeStatus is what a node has of one pool volume. The node reports every volume that it has data of or an
// assignment for.
type PoolVolumeStatus struct {
	ID  string
	Key string
	state.PoolStatus
	// Age is how long before this request the replica is known to have had all writes, by the node's monotonic clock.
	// It is 0 if that is unknown, as after a restart.
	Age time.Duration `json:",omitempty"`
	// Restore is the restore generation of the last assignment that the node has acted on.
	Restore uint64 `json:",omitempty"`
	// Foreign is set for an image without an assignment that is not known to be from this cluster.
	Foreign bool `json:",omitempty"`
	// CeilingMB is the highest PoolAssignment.CeilingMB that the node may still act on.
	CeilingMB int64 `json:",omitempty"`
	// WantsMore is set while the volume needs a higher ceiling.
	WantsMore bool `json:",omitempty"`
}

// PoolSyncResponse lists all assignments of a node. A volume that is not listed must be left alone.
type PoolSyncResponse struct {
	// The node ignores a response that is older than one that it has seen, by RestoreGeneration and then Index.
	RestoreGeneration uint64
	Index             uint64
	Digest            string
	Volumes           []PoolAssignment
	Date              int64 `json:",omitempty"` // by the leader's clock
}

// PoolAssignment is what a node should have of one pool volume.
type PoolAssignment struct {
	ID         string
	Key        string
	Generation uint64
	Epoch      uint64 // the node reports it once it has acted on this assignment
	Role       string // state.PoolPrimary, PoolReplica, PoolRetained or PoolRemoved
	CapacityMB int64
	Policy     state.VolumePolicy

	// Created is false until the cluster has recorded the creation. Only then may the primary make an image, and only
	// afterwards may it mount one for a task.
	Created  bool   `json:",omitempty"`
	FromDir  string `json:",omitempty"` // fill the new image from this directory of a volume; never make it empty
	Mode     string `json:",omitempty"` // permissions of the root of a new image
	UID, GID int    `json:",omitempty"`
	// Seal tells the primary to wait until the image is unmounted, refuse further changes and take a final snapshot.
	Seal bool `json:",omitempty"`

	PrimaryID   string `json:",omitempty"`
	PrimaryAddr string `json:",omitempty"` // where a replica pulls from; "" while there is nothing to pull
	Urgent      bool   `json:",omitempty"` // the replica is the target of a move, and pulls without pauses
	Final       string `json:",omitempty"` // the primary's final snapshot, which the target pulls at once
	// KeepAs tells a former primary to save its image as this snapshot, once it is unmounted, before anything else.
	KeepAs string `json:",omitempty"`
	// Deleted is set if a user has deleted the volume. PoolRemoved then also deletes the snapshots in PoolStatus.Keeps.
	Deleted bool `json:",omitempty"`
	// PossibleSuccessor names a node that may have become the primary since the backup that the cluster was restored
	// from. A primary that has not acted since the restore does not start to serve the volume.
	PossibleSuccessor string `json:",omitempty"`
	// Adopted is set if the node's data may be from another cluster.
	Adopted bool `json:",omitempty"`
	// Namespace is the owner, if it is neither in Key nor the default. The node stores it for a later cluster.
	Namespace string `json:",omitempty"`
	// Restore identifies the restore of a snapshot that is replacing the contents. The primary neither mounts nor
	// replicates the volume meanwhile.
	Restore uint64 `json:",omitempty"`
	// Grows lets the primary exceed CapacityMB as the volume fills, up to CeilingMB unless that is 0. From level 8 on.
	Grows     bool  `json:",omitempty"`
	CeilingMB int64 `json:",omitempty"`
	// Keep, with Deleted, tells the node to keep the data for a while. From level 8 on.
	Keep *state.DeletedVolume `json:",omitempty"`
	// Updates tells the primary how to retain the snapshots of updates. From level 8 on.
	Updates *UpdateRetention `json:",omitempty"`
}

// UpdateRetention states how long a volume keeps the snapshots of updates, and which of them a revert needs.
type UpdateRetention struct {
	MaxAge time.Duration
	// Pinned has the IDs of the snapshots of updates whose outcome is open. They outrank the volume's tasks.
	Pinned []string `json:",omitempty"`
	// Needed has the IDs of the other snapshots that undo a job's latest update. They are the last to make room.
	Needed []string `json:",omitempty"`
}

// SyncPool reports a node's pool volumes to the leader and waits for its assignments.
func (c *Client) SyncPool(ctx context.Context, req *PoolSyncRequest) (*PoolSyncResponse, error) {
	return callInto[PoolSyncResponse](ctx, c, apiCall{route: "node-protocol.pool", body: req})
}

// PoolDeltaRequest tells the primary node of a pool volume what a replica has.
type PoolDeltaRequest struct {
	Receiver   string // node ID
	Generation uint64 // of the replica's assignment
	// Snapshot is the ID of the snapshot to send, or empty for the volume's present state.
	Snapshot string `json:",omitempty"`
	// Bases are the IDs of the replica's snapshots. If the nodes have none in common, the replica sends the hashes of
	// its blocks of HashBlock bytes instead.
	Bases     []string `json:",omitempty"`
	HashBlock int64    `json:",omitempty"`
	Hashes    []byte   `json:",omitempty"`
}

// ReadPoolDelta streams the changes to a pool volume from its primary node. The caller must close the reader.
func (c *Client) ReadPoolDelta(ctx context.Context, id string, req *PoolDeltaRequest) (io.ReadCloser, error) {
	return c.open(ctx, apiCall{route: "node-protocol.pool.delta", id: id, body: req})
}

func poolDeltaRoute() Route {
	return Route{
		Name: "node-protocol.pool.delta", Method: put, Path: "/v1/node-protocol/pool/{id}/delta", Peer: PeerReceiver,
		Capability: CapNode, Where: Here, Stream: true, MaxBody: DefaultMaxBody, Concurrency: MaxPoolVolumes,
		Request: reflect.TypeFor[PoolDeltaRequest](), Media: []string{"application/zstd"},
		Doc: "read the blocks of a pool volume that a replica lacks",
	}
}

func poolSyncRoute() Route {
	return Route{
		Name: "node-protocol.pool", Method: put, Path: "/v1/node-protocol/pool", Peer: PeerSelf,
		Capability: CapNode, Where: AtLeader, Retry: true, Concurrency: 10_000,
		Timeout: 2 * MaxPoolWait, MaxBody: 4 * DefaultMaxBody,
		Request: reflect.TypeFor[PoolSyncRequest](), Response: reflect.TypeFor[PoolSyncResponse](),
		Doc: "report the volumes in a node's storage pool, and wait for its assignments",
	}
}
