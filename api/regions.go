package api

import (
	"context"
	"reflect"

	"github.com/drover-io/drover/state"
)

// RegionView describes a cluster as a region.
type RegionView struct {
	Name   string
	Stored bool // the name is in the cluster's state; otherwise it is that of the responding server's configuration
	Secure bool // only secure clusters can be paired

	// Pairing is what another region needs to be paired with this one.
	Pairing PairRequest
	Peers   []PeerView // sorted by name
}

// PeerView is a paired region, as this one sees it.
type PeerView struct {
	Name      string
	ClusterID string
	URL       string `json:",omitempty"` // of its API and web UI; from the time of the pairing
	Servers   []string
	Status    state.PeerStatus
	Message   string `json:",omitempty"` // the error behind Status
	Gateways  int    // its nodes that accept traffic from this region
	Ready     int    // its ready service ports that this region can fail over to
}

// PairRequest describes the region to pair with. It contains no secret.
type PairRequest struct {
	ClusterID string
	URL       string   `json:",omitempty"`
	Servers   []string // peer addresses, as IP address and port
	Authority []byte   // its CA certificate, DER

	// Check only verifies that the region can be paired and is reachable.
	Check bool `json:",omitempty"`
}

// RenameRegionRequest sets the name of a cluster's region.
type RenameRegionRequest struct {
	Name    string
	IfUnset bool `json:",omitempty"` // keep a name that is already stored
}

// GatewayCertificateRequest requests the certificate with which a node exchanges traffic with other regions.
type GatewayCertificateRequest struct {
	NodeID    string
	PublicKey []byte // DER
}

// GatewayCertificate is the response to a GatewayCertificateRequest.
type GatewayCertificate struct {
	Chain  [][]byte // DER, leaf first
	Region string
	CA     uint64 // see state.NetRegions.CA
}

func regionRoutes() []Route {
	return []Route{
		{
			Name: "region.read", Method: get, Path: "/v1/region",
			Capability: CapNodeRead, Where: AtLeader, Stale: true, Response: reflect.TypeFor[RegionView](),
			Doc: "read the cluster's region and the status of its peers",
		},
		{
			Name: "region.rename", Method: put, Path: "/v1/region/name",
			Capability: CapOperatorWrite, Where: AtLeader, Write: true, Retry: true,
			Request: reflect.TypeFor[RenameRegionRequest](), Response: reflect.TypeFor[WriteResponse](),
			Doc: "set the name of the cluster's region, unless it is paired",
		},
		{
			Name: "region.pair", Method: put, Path: "/v1/region/peer/{id}",
			Capability: CapOperatorWrite, Where: AtLeader, Write: true, Retry: true,
			Request: reflect.TypeFor[PairRequest](), Response: reflect.TypeFor[WriteResponse](),
			Doc: "let another region call the services that are exported to it, and fail over to it",
		},
		{
			Name: "region.unpair", Method: del, Path: "/v1/region/peer/{id}",
			Capability: CapOperatorWrite, Where: AtLeader, Write: true, Retry: true,
			Response: reflect.TypeFor[WriteResponse](),
			Doc:      "stop all traffic from and to another region",
		},
		{
			Name: "node-protocol.gateway-certificate", Method: put, Path: "/v1/node-protocol/gateway-certificate",
			Peer: PeerSelf, Capability: CapNode, Where: AnyServer, Retry: true, Concurrency: 1024,
			Request: reflect.TypeFor[GatewayCertificateRequest](), Response: reflect.TypeFor[GatewayCertificate](),
			Doc: "get the certificate with which a node exchanges traffic with other regions",
		},
	}
}

// Region returns the cluster's region and its peers.
func (c *Client) Region(ctx context.Context, q QueryOptions) (*RegionView, QueryMeta, error) {
	return readInto[*RegionView](ctx, c, "region.read", "", q, nil)
}

// RenameRegion sets the name of the cluster's region.
func (c *Client) RenameRegion(ctx context.Context, req *RenameRegionRequest, w WriteOptions) (*WriteResponse, error) {
	return writeInto[WriteResponse](ctx, c, "region.rename", "", w, nil, req)
}

// PairRegion stores another region as a peer. Traffic requires that the other region stores this one too.
func (c *Client) PairRegion(
	ctx context.Context, name string, req *PairRequest, w WriteOptions,
) (*WriteResponse, error) {
	return writeInto[WriteResponse](ctx, c, "region.pair", name, w, nil, req)
}

// UnpairRegion deletes a peer.
func (c *Client) UnpairRegion(ctx context.Context, name string, w WriteOptions) (*WriteResponse, error) {
	return writeInto[WriteResponse](ctx, c, "region.unpair", name, w, nil, nil)
}

// NodeGatewayCertificate returns a new gateway certificate for this node.
func (c *Client) NodeGatewayCertificate(
	ctx context.Context, req *GatewayCertificateRequest,
) (*GatewayCertificate, error) {
	return callInto[GatewayCertificate](ctx, c, apiCall{route: "node-protocol.gateway-certificate", body: req})
}
