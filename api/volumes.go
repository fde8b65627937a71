package api

import (
	"context"
	"net/url"
	"reflect"
	"strconv"

	"github.com/drover-io/drover/state"
)

// Values of VolumeView.Status.
const (
	VolumePending     = "pending"     // its node is creating it
	VolumeReady       = "ready"       // jobs may use it
	VolumeMoving      = "moving"      // it is being copied to another node
	VolumeUnavailable = "unavailable" // its node is not ready
	VolumeFailed      = "failed"      // it could not be created
	VolumeDeleting    = "deleting"
)

// Kinds of volumes.
const (
	VolumeTypeCreated = "created" // created through the API; it is on one node and can be moved
	VolumeTypeHost    = "host"    // a host_volume block in the configuration of agents
	VolumeTypeNamed   = "named"   // created by containers, on each node where one has run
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
	// The larger of the two counts against the namespace's quota. Neither limits what tasks can write.
	CapacityMinMB int64 `json:",omitempty"`
	CapacityMaxMB int64 `json:",omitempty"`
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
	return []Route{
		{
			Name: "volume.list", Method: get, Path: "/v1/volumes",
			Capability: CapVolumeRead, Scope: ScopeFilter, Where: AtLeader, Stale: true, Blocking: true, List: true,
			Response: reflect.TypeFor[[]VolumeView](),
			Doc:      "list volumes of all kinds, in all namespaces unless one is given",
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
			Doc: "move an unused volume to another node",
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
