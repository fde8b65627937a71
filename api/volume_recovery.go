package api

import (
	"context"
	"reflect"
	"time"

	"github.com/drover-io/drover/state"
)

// OrphanedImage is data in a node's storage pool that belongs to no volume of the cluster.
type OrphanedImage struct {
	ID         string // the same for all copies of a former volume
	Name       string // of that volume
	Namespace  string
	NodeID     string
	NodeName   string
	Generation uint64 // a higher one has newer data
	Primary    bool   // tasks wrote to this copy; otherwise it may lack the latest writes
	CapacityMB int64
	Grows      bool `json:",omitempty"` // the volume had no stated capacity

	// The remaining fields are set for a deleted volume, which its node keeps until ExpiresAt or until it needs the
	// space. It need not be a pool volume.
	Type      string `json:",omitempty"` // a VolumeType constant
	DeletedAt int64  `json:",omitempty"`
	ExpiresAt int64  `json:",omitempty"`
	UsedBytes int64  `json:",omitempty"`
}

// DeletedCopy is what a node has kept of a deleted volume.
type DeletedCopy struct {
	Volume     *state.DeletedVolume
	Generation uint64        `json:",omitempty"` // of a pool volume's image
	Primary    bool          // tasks wrote to this copy
	Bytes      int64         // its disk space
	Remaining  time.Duration // until the node removes it

	// The leader sets these.
	NodeID    string `json:"-"`
	ExpiresAt int64  `json:"-"`
}

// MaxDeletedCopies limits PoolSyncRequest.Deleted. A node removes the oldest ones to stay within it.
const MaxDeletedCopies = 1000

// VolumeAdoptRequest selects among the orphaned images with a volume's name. By default, there must be a single former
// volume, and its last primary's image is used. For a directory volume, NodeID alone selects among its copies.
// If no such image matches, the volume of that name that was deleted last is used.
type VolumeAdoptRequest struct {
	ID     string `json:",omitempty"` // a prefix of the image's ID
	NodeID string `json:",omitempty"`
	As     string `json:",omitempty"` // the volume's name; the default is its former one
}

func volumeRecoveryRoutes() []Route {
	return []Route{
		{
			Name: "operator.orphans", Method: get, Path: "/v1/operator/orphans",
			Capability: CapVolumeRead, Scope: ScopeFilter, Where: AtLeader,
			Response: reflect.TypeFor[[]OrphanedImage](),
			Doc:      "list deleted volumes on ready nodes and, with operator:read, other images of no volume",
		},
		{
			Name: "volume.adopt", Method: put, Path: "/v1/volume/{id}/adopt",
			Capability: CapVolumeWrite, Scope: ScopeObject, Where: AtLeader, Write: true, Retry: true,
			Request: reflect.TypeFor[VolumeAdoptRequest](), Response: reflect.TypeFor[WriteResponse](),
			Doc: "undo a deletion, or adopt an orphaned image, which requires volume:write in all namespaces",
		},
		{
			Name: "volume.allow-empty", Method: put, Path: "/v1/volume/{id}/allow-empty",
			Capability: CapVolumeWrite, Scope: ScopeObject, Where: AtLeader, Write: true, Retry: true,
			Response: reflect.TypeFor[WriteResponse](),
			Doc:      "let the jobs that wait for a volume's lost data start without it",
		},
	}
}

// OrphanedImages lists the images that belong to no volume. The copies of one are ordered from newest to oldest.
func (c *Client) OrphanedImages(ctx context.Context, q QueryOptions) ([]OrphanedImage, QueryMeta, error) {
	return readInto[[]OrphanedImage](ctx, c, "operator.orphans", "", q, nil)
}

// AdoptVolume creates a pool volume from the orphaned image with its name.
func (c *Client) AdoptVolume(ctx context.Context, name string, req VolumeAdoptRequest,
	w WriteOptions) (*WriteResponse, error) {
	return writeInto[WriteResponse](ctx, c, "volume.adopt", name, w, nil, req)
}

// AllowEmptyVolume lets the jobs that wait for a volume's lost data start without it.
func (c *Client) AllowEmptyVolume(ctx context.Context, name string, w WriteOptions) (*WriteResponse, error) {
	return writeInto[WriteResponse](ctx, c, "volume.allow-empty", name, w, nil, nil)
}
