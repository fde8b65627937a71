package api

import (
	"context"
	"io"
	"reflect"
)

// VolumeOrder is what a node is to do with a directory of a volume.
type VolumeOrder struct {
	Name   string // the volume's key
	Dir    string // which no other directory ever is
	Remove bool   // it is to go; else to be made, empty or as a copy
	Named  bool   `json:",omitempty"` // it is the one that containers have created for the volume

	FromAddr string `json:",omitempty"` // peer address of the node that has what is to be copied
	FromDir  string `json:",omitempty"`

	Mode     string `json:",omitempty"` // of an empty one
	UID, GID int    `json:",omitempty"`
}

// VolumeWork is how an order stands. The leader asks until it is done.
type VolumeWork struct {
	Done     bool
	Path     string `json:",omitempty"` // of the directory, once it is whole
	Capacity int64  `json:",omitempty"` // of its file system
	Copied   int64  `json:",omitempty"`
	Total    int64  `json:",omitempty"`
	Problem  string `json:",omitempty"` // it could not be done
	Again    bool   `json:",omitempty"` // and may work the next time
}

// DataTransferRequest asks whether a node may read a volume or an ephemeral disk that the sender has.
type DataTransferRequest struct {
	NodeID    string // of the sender
	Receiver  string // ID of the node that wants to read
	VolumeDir string `json:",omitempty"`
	AllocID   string `json:",omitempty"` // whose ephemeral disk it is, if VolumeDir is empty
}

// DataTransferResponse is the leader's decision.
type DataTransferResponse struct{ Allowed bool }

// CheckTransfer asks the leader whether a node may read a volume or an ephemeral disk of this node.
func (c *Client) CheckTransfer(ctx context.Context, req *DataTransferRequest) (*DataTransferResponse, error) {
	return callInto[DataTransferResponse](ctx, c, exchange{route: "node-protocol.transfer", body: req})
}

func peerVolumeRoutes() []Route {
	return []Route{
		{
			Name: "node-protocol.volume", Method: put, Path: "/v1/node-protocol/volume", Peer: PeerServer,
			Capability: CapServer, Where: Here, Retry: true,
			Request: reflect.TypeFor[VolumeOrder](), Response: reflect.TypeFor[VolumeWork](),
			Doc: "have a node make, copy or remove a directory of a volume, and answer how far it is",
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
			Doc:   "read what an ended allocation leaves to the next one as a compressed tar archive",
		},
		{
			Name: "node-protocol.transfer", Method: put, Path: "/v1/node-protocol/transfer", Peer: PeerSelf,
			Capability: CapNode, Where: AtLeader, Retry: true,
			Request: reflect.TypeFor[DataTransferRequest](), Response: reflect.TypeFor[DataTransferResponse](),
			Doc: "check whether another node is to receive a volume or an ephemeral disk of this node",
		},
	}
}

// TendVolume tells an agent what to do with a directory of a volume, and returns how far it is.
func (c *Client) TendVolume(ctx context.Context, order *VolumeOrder) (*VolumeWork, error) {
	return callInto[VolumeWork](ctx, c, exchange{route: "node-protocol.volume", body: order})
}

// ReadVolume opens a directory of a volume on another agent. The caller closes it.
func (c *Client) ReadVolume(ctx context.Context, dir string) (io.ReadCloser, error) {
	return c.open(ctx, exchange{route: "node-protocol.volume.data", id: dir})
}

// ReadDisk opens what an ended allocation has left on another agent's disk. The caller closes it.
func (c *Client) ReadDisk(ctx context.Context, alloc string) (io.ReadCloser, error) {
	return c.open(ctx, exchange{route: "node-protocol.disk", id: alloc})
}
