package api

import (
	"context"
	"net/url"
	"reflect"
	"slices"
	"strconv"
	"time"

	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/state/cause"
)

// Values of VolumeView.Status.
const (
	VolumePending     = "pending"     // its node is creating or converting it
	VolumeReady       = "ready"       // jobs may use it
	VolumeMoving      = "moving"      // it is being copied to another node
	VolumeUnavailable = "unavailable" // its node is not ready
	VolumeFailed      = "failed"      // it could not be created
	VolumeExpanding   = "expanding"   // its plugin is growing it; jobs may use it
	VolumeDeleting    = "deleting"
)

// Kinds of volumes.
const (
	VolumeTypeCreated = "created" // created through the API; it is on one node and can be moved
	VolumeTypeHost    = "host"    // a host_volume block in the configuration of agents
	VolumeTypeNamed   = "named"   // created by containers, on each node where one has run
	VolumeTypePool    = "pool"    // an image in a node's storage pool, with a capacity, snapshots and replicas
	VolumeTypeNFS     = "nfs"     // an export of an NFS server
	VolumeTypeSMB     = "smb"     // a share of an SMB server
)

// VolumeView is a volume with its node and the allocations that use it.
type VolumeView struct {
	*state.Volume
	Status      string // a Volume constant
	NodeName    string `json:",omitempty"`
	MovingTo    string `json:",omitempty"` // name of the node that it is being copied to
	Allocations []VolumeUser

	Type       string   `json:",omitempty"` // a VolumeType constant
	NodeNames  []string `json:",omitempty"` // all nodes that have a host or named volume
	SharedWith []string `json:",omitempty"` // namespaces that may use it in addition to its owner
	Unclaimed  bool     `json:",omitempty"` // no owner is recorded, so only the default namespace may use it

	Replication *VolumeReplication `json:",omitempty"` // set for a pool volume

	// AwaitsData means that no job may use it until it is imported, adopted or allowed to be empty.
	AwaitsData bool `json:",omitempty"`
	// RestoreCommand restores a volume that is lost, or that has not been restored with the others of its allocation.
	RestoreCommand string `json:",omitempty"`

	Usage *CSIUsage `json:",omitempty"` // of a mounted CSI volume; only the leader knows it

	// CanUndoDelete means that its nodes would keep its data for a while if it were deleted now.
	CanUndoDelete bool `json:",omitempty"`
	// Schedules are the snapshot schedules of a pool volume: those of its policy, or the default.
	Schedules []state.SnapshotSchedule `json:",omitempty"`
}

// VolumeReplication describes the nodes that have data of a pool volume.
type VolumeReplication struct {
	Members   []VolumeMember    // the primary first
	Verified  int               // number of replicas that a failover could use
	NodeNames map[string]string // by ID, for all nodes that the volume mentions

	// Loss bounds what would be lost if the primary node died now, and LossText describes it. Lists omit both.
	Loss     *state.PoolLoss `json:",omitempty"`
	LossText string          `json:",omitempty"`
	// FailoverText states whether and when a failover is automatic.
	FailoverText string
	// FailoverTarget is the ID of the node that a failover uses by default. FailsOverWith names the volumes of the
	// namespace that a failover includes, by the ID of the target node. Lists omit both.
	FailoverTarget string              `json:",omitempty"`
	FailsOverWith  map[string][]string `json:",omitempty"`
}

// VolumeMember is a node that has data of a pool volume.
type VolumeMember struct {
	NodeID   string
	NodeName string
	Role     string // state.PoolPrimary, PoolReplica, PoolRetained or PoolRemoved
	Status   string // "ready", or what the node is doing or waiting for
	Usable   bool   `json:",omitempty"` // it is a replica that a failover could use
	// LossText describes what a failover to this replica would lose. Lists omit it.
	LossText string `json:",omitempty"`
	// Cause is the code for a Status other than "ready".
	Cause cause.Code `json:",omitempty"`
}

// VolumeUser is an allocation that uses a volume.
type VolumeUser struct {
	ID        string
	Name      string
	Namespace string
	JobID     string
	// ClientStatus is the allocation's status. A lost or unknown one may still be running, and keeps the volume.
	ClientStatus string `json:",omitempty"`
}

// VolumeCreateRequest describes a volume. Without a node, the leader chooses one of the pool that passes the
// constraints.
type VolumeCreateRequest struct {
	Name        string
	NodeID      string             `json:",omitempty"`
	NodePool    string             `json:",omitempty"`
	Constraints []state.Constraint `json:",omitempty"`
	AccessModes []string           `json:",omitempty"` // modes that jobs may request; empty allows all
	Mode        string             `json:",omitempty"` // directory permissions in octal; empty means 0755
	UID         int                `json:",omitempty"` // owner of the directory
	GID         int                `json:",omitempty"`

	Namespace string `json:",omitempty"` // owning namespace; empty for the request's
	// The larger of the two is the size of a pool volume, and does not limit a directory. Without either, a pool
	// volume grows as it fills.
	CapacityMinMB int64 `json:",omitempty"`
	CapacityMaxMB int64 `json:",omitempty"`

	Type string `json:",omitempty"` // a type of volume; empty for one on a node's disk
	// CSI has the plugin and its settings for the type csi. With an ExternalID, the volume is registered.
	CSI *CSIVolume `json:",omitempty"`
	// Policy requires a pool volume. Without it, the volume is in a storage pool if its node has one.
	Policy *state.VolumePolicy `json:",omitempty"`

	// These describe a volume of type nfs or smb, see state.NetworkVolume.
	Source      string   `json:",omitempty"`
	Options     []string `json:",omitempty"`
	Credentials string   `json:",omitempty"`

	Backup *bool `json:",omitempty"` // false excludes the volume from off-site backups

	// Unfilled keeps jobs off the volume until an archive has been imported into it.
	Unfilled bool `json:",omitempty"`

	// Grows lets a pool volume grow although a capacity is set, which is then only recorded, as in Nomad.
	Grows bool `json:",omitempty"`
}

// DescribesShare reports whether a field is set that applies only to a network share.
func (r *VolumeCreateRequest) DescribesShare() bool {
	return r.Source != "" || len(r.Options) > 0 || r.Credentials != ""
}

// VolumeUpdateRequest changes a pool volume. Fields that are not set keep their values.
type VolumeUpdateRequest struct {
	CapacityMB          int64                     `json:",omitempty"` // a volume can only grow
	Replicas            *int                      `json:",omitempty"`
	ReplicationInterval *time.Duration            `json:",omitempty"`
	FailoverAfter       *time.Duration            `json:",omitempty"`
	Snapshots           *[]state.SnapshotSchedule `json:",omitempty"` // replaces all schedules, and the default
	MaxLoss             *time.Duration            `json:",omitempty"`

	Backup *bool `json:",omitempty"` // false excludes a pool, created or named volume from off-site backups
	// UpdateSnapshots is false to let updates proceed without a snapshot of the volume. From level 8 on.
	UpdateSnapshots *bool `json:",omitempty"`
}

// ApplyTo returns a policy with the changes of the request.
func (r *VolumeUpdateRequest) ApplyTo(p state.VolumePolicy) state.VolumePolicy {
	if r.Replicas != nil {
		p.Replicas = *r.Replicas
	}
	if r.ReplicationInterval != nil {
		p.ReplicationInterval = *r.ReplicationInterval
	}
	if r.FailoverAfter != nil {
		p.FailoverAfter = r.FailoverAfter
	}
	if r.MaxLoss != nil {
		p.MaxLoss = r.MaxLoss
	}
	if r.Snapshots != nil {
		p.Snapshots, p.NoSchedule = *r.Snapshots, len(*r.Snapshots) == 0
	}
	if r.UpdateSnapshots != nil {
		p.NoUpdateSnapshots = !*r.UpdateSnapshots
	}
	return p
}

// ChangesPolicy reports whether the request sets anything but the capacity and Backup.
func (r *VolumeUpdateRequest) ChangesPolicy() bool {
	return *r != VolumeUpdateRequest{CapacityMB: r.CapacityMB, Backup: r.Backup}
}

// VolumeFailoverRequest makes a replica the primary of a pool volume. The writes that it lacks are lost.
type VolumeFailoverRequest struct {
	NodeID string `json:",omitempty"` // empty for the newest replica
	// Generation, if set, must be the volume's. It prevents a second failover if another one came first.
	Generation uint64 `json:",omitempty"`
}

// VolumeMoveRequest specifies the node to move a volume to. Specifying its current node cancels a move.
type VolumeMoveRequest struct{ NodeID string }

// VolumeShareRequest lets the jobs of other namespaces use a volume, or revokes that.
type VolumeShareRequest struct {
	Namespaces []string
	Revoke     bool `json:",omitempty"`
}

// VolumeAssignRequest names the new owner of a volume.
type VolumeAssignRequest struct{ Namespace string }

func volumeRoutes() []Route {
	return slices.Concat(volumeRowRoutes(), volumeDataRoutes(), volumeRecoveryRoutes())
}

func volumeRowRoutes() []Route {
	return []Route{
		{
			Name: "volume.list", Method: get, Path: "/v1/volumes",
			Capability: CapVolumeRead, Scope: ScopeFilter, Where: AtLeader, Stale: true, Blocking: true, List: true,
			Query: []string{"type", "plugin_id", "node_id"}, Response: reflect.TypeFor[[]VolumeView](),
			Doc: "list volumes of all kinds, in all namespaces unless one is given; ?type=csi selects Nomad's format",
		},
		{
			Name: "volume.create", Method: put, Path: "/v1/volumes",
			Capability: CapVolumeWrite, Scope: ScopeObject, Where: AtLeader, Write: true, Retry: true,
			Request: reflect.TypeFor[VolumeCreateRequest](), Response: reflect.TypeFor[WriteResponse](),
			Doc: "create a volume on a node",
		},
		{
			Name: "volume.read", Method: get, Path: "/v1/volume/{id}",
			Capability: CapVolumeRead, Scope: ScopeFilter, Where: AtLeader, Stale: true, Blocking: true,
			Response: reflect.TypeFor[VolumeView](), Doc: "read a volume",
		},
		{
			Name: "volume.delete", Method: del, Path: "/v1/volume/{id}",
			Capability: CapVolumeWrite, Scope: ScopeObject, Where: AtLeader, Write: true, Retry: true,
			Query: []string{"force"}, Response: reflect.TypeFor[WriteResponse](),
			Doc: "delete an unused volume and its data; use ?force if its node is permanently lost",
		},
		{
			Name: "volume.move", Method: put, Path: "/v1/volume/{id}/move",
			Capability: CapVolumeWrite, Scope: ScopeObject, Where: AtLeader, Write: true, Retry: true,
			Request: reflect.TypeFor[VolumeMoveRequest](), Response: reflect.TypeFor[WriteResponse](),
			Doc: "move a volume to another node; a directory must be unused",
		},
		{
			Name: "volume.update", Method: put, Path: "/v1/volume/{id}/update",
			Capability: CapVolumeWrite, Scope: ScopeObject, Where: AtLeader, Write: true, Retry: true,
			Request: reflect.TypeFor[VolumeUpdateRequest](), Response: reflect.TypeFor[WriteResponse](),
			Doc: "grow a pool volume, or change its replicas, failover or snapshot schedules",
		},
		{
			Name: "volume.convert", Method: put, Path: "/v1/volume/{id}/convert",
			Capability: CapVolumeWrite, Scope: ScopeObject, Where: AtLeader, Write: true, Retry: true,
			Request: reflect.TypeFor[VolumeUpdateRequest](), Response: reflect.TypeFor[WriteResponse](),
			Doc: "convert a directory to a pool volume, which restarts the allocations that use it",
		},
		{
			Name: "volume.failover", Method: put, Path: "/v1/volume/{id}/failover",
			Capability: CapVolumeWrite, Scope: ScopeObject, Where: AtLeader, Write: true, Retry: true,
			Request: reflect.TypeFor[VolumeFailoverRequest](), Response: reflect.TypeFor[WriteResponse](),
			Doc: "make a replica the primary; replication is asynchronous, so the latest writes are lost",
		},
		{
			Name: "volume.share", Method: put, Path: "/v1/volume/{id}/share",
			Capability: CapVolumeWrite, Scope: ScopeObject, Where: AtLeader, Write: true, Retry: true,
			Request: reflect.TypeFor[VolumeShareRequest](), Response: reflect.TypeFor[WriteResponse](),
			Doc: "let the jobs of other namespaces use a volume, or revoke that",
		},
		{
			Name: "volume.assign", Method: put, Path: "/v1/volume/{id}/assign",
			Capability: CapVolumeWrite, Scope: ScopeObject, Where: AtLeader, Write: true, Retry: true,
			Request: reflect.TypeFor[VolumeAssignRequest](), Response: reflect.TypeFor[WriteResponse](),
			Doc: "transfer a volume to another namespace",
		},
	}
}

// Volumes returns one page of volumes.
func (c *Client) Volumes(ctx context.Context, q QueryOptions) ([]VolumeView, QueryMeta, error) {
	return readInto[[]VolumeView](ctx, c, "volume.list", "", q, nil)
}

// Volume reads a volume.
func (c *Client) Volume(ctx context.Context, name string, q QueryOptions) (*VolumeView, QueryMeta, error) {
	return readInto[*VolumeView](ctx, c, "volume.read", name, q, nil)
}

// CreateVolume creates a volume on a node.
func (c *Client) CreateVolume(ctx context.Context, req VolumeCreateRequest, w WriteOptions) (*WriteResponse, error) {
	return writeInto[WriteResponse](ctx, c, "volume.create", "", w, nil, req)
}

// MoveVolume starts moving a volume to another node.
func (c *Client) MoveVolume(ctx context.Context, name, nodeID string, w WriteOptions) (*WriteResponse, error) {
	return writeInto[WriteResponse](ctx, c, "volume.move", name, w, nil, VolumeMoveRequest{NodeID: nodeID})
}

// DeleteVolume deletes an unused volume and its data. With force, its node does not have to be reachable.
func (c *Client) DeleteVolume(ctx context.Context, name string, force bool, w WriteOptions) (*WriteResponse, error) {
	query := url.Values{"force": {strconv.FormatBool(force)}}
	return writeInto[WriteResponse](ctx, c, "volume.delete", name, w, query, nil)
}

// ShareVolume lets the jobs of other namespaces use a volume, or revokes that.
func (c *Client) ShareVolume(ctx context.Context, name string, req VolumeShareRequest, w WriteOptions) (*WriteResponse,
	error) {
	return writeInto[WriteResponse](ctx, c, "volume.share", name, w, nil, req)
}

// AssignVolume transfers a volume to another namespace.
func (c *Client) AssignVolume(ctx context.Context, name, namespace string, w WriteOptions) (*WriteResponse, error) {
	return writeInto[WriteResponse](ctx, c, "volume.assign", name, w, nil, VolumeAssignRequest{Namespace: namespace})
}

// UpdateVolume changes the capacity or the policy of a pool volume.
func (c *Client) UpdateVolume(ctx context.Context, name string, req VolumeUpdateRequest,
	w WriteOptions) (*WriteResponse, error) {
	return writeInto[WriteResponse](ctx, c, "volume.update", name, w, nil, req)
}

// ConvertVolume starts converting a directory to a pool volume.
func (c *Client) ConvertVolume(ctx context.Context, name string, req VolumeUpdateRequest,
	w WriteOptions) (*WriteResponse, error) {
	return writeInto[WriteResponse](ctx, c, "volume.convert", name, w, nil, req)
}

// FailoverVolume makes a replica the primary of a pool volume.
func (c *Client) FailoverVolume(ctx context.Context, name string, req VolumeFailoverRequest,
	w WriteOptions) (*WriteResponse, error) {
	return writeInto[WriteResponse](ctx, c, "volume.failover", name, w, nil, req)
}
