package api

import (
	"context"
	"io"
	"reflect"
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
}

// DataTransferRequest asks whether a node may read a volume or an ephemeral disk that the sender has.
type DataTransferRequest struct {
	NodeID    string // the sender
	Receiver  string // ID of the node that wants to read
	VolumeDir string `json:",omitempty"`
	AllocID   string `json:",omitempty"` // owner of the ephemeral disk, if VolumeDir is empty
}

// DataTransferResponse is the leader's decision.
type DataTransferResponse struct{ Allowed bool }

// CheckTransfer asks the leader whether a node may read a volume or an ephemeral disk of this node.
func (c *Client) CheckTransfer(ctx context.Context, req *DataTransferRequest) (*DataTransferResponse, error) {
	return callInto[DataTransferResponse](ctx, c, apiCall{route: "node-protocol.transfer", body: req})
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
			Name: "node-protocol.volume.data", Method: get, Path: "/v1/node-protocol/volume/{id}", Peer: PeerReceiver,
			Capability: CapNode, Where: Here, Stream: true, Concurrency: maxBlobReaders,
			Media: []string{"application/zstd"},
			Doc:   "read a directory of a volume as a compressed tar archive",
		},
		{
			Name: "node-protocol.disk", Method: get, Path: "/v1/node-protocol/disk/{id}", Peer: PeerReceiver,
			Capability: CapNode, Where: Here, Stream: true, Concurrency: maxBlobReaders,
			Media: []string{"application/zstd"},
			Doc:   "read the ephemeral disk of a stopped allocation as a compressed tar archive",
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
