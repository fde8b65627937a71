package api

import (
	"compress/flate"
	"context"
	"encoding/json"
	"fmt"
	"net/url"
	"reflect"
	"time"

	"github.com/drover-io/drover/state"
)

// NetworkRequest polls for changes to the network table, which every node replicates.
type NetworkRequest struct {
	NodeID     string
	ClusterID  string
	Since      uint64        // index of the node's table; 0 requests the full table
	Generation uint64        // restore generation of the node's table
	Digest     uint64        // digest of the node's table
	Wait       time.Duration // how long to wait for changes; at most MaxPollWait

	RestartDigest *uint64 `json:",omitempty"` // restart digest of the node's table
	// ImpairedDigest is that of the node's table.
	ImpairedDigest *uint64 `json:",omitempty"`
	// JobIsolation is set if the node understands state.NetUpdate.JobIsolation, which level 7 agents do not.
	JobIsolation bool `json:",omitempty"`

	Closing <-chan struct{} `json:"-"` // set by the server: closed when it stops
}

func peerNetworkRoutes() []Route {
	return []Route{{
		Name: "node-protocol.network", Method: put, Path: "/v1/node-protocol/network", Peer: PeerSelf,
		Capability: CapNode, Where: AnyServer, Retry: true, Concurrency: 10_000,
		Timeout: 2 * MaxPollWait, Media: []string{MediaDeflated},
		Request: reflect.TypeFor[NetworkRequest](), Response: reflect.TypeFor[state.NetUpdate](),
		Doc: "poll for changes to services and nodes, as compressed JSON; the body is empty if nothing changed",
	}, {
		Name: "node-protocol.catalog", Method: put, Path: "/v1/node-protocol/catalog", Peer: PeerSelf,
		Capability: CapNode, Where: AnyServer, Retry: true, Concurrency: 10_000,
		Timeout: 2 * MaxPollWait, MaxBody: 4 * DefaultMaxBody,
		Request: reflect.TypeFor[CatalogRequest](), Response: reflect.TypeFor[CatalogUpdate](),
		Doc: "poll for changes to the Consul-compatible catalog",
	}, {
		Name: "node-protocol.catalog.token", Method: put, Path: "/v1/node-protocol/catalog/token", Peer: PeerSelf,
		Capability: CapNode, Where: AnyServer, Retry: true,
		Request: reflect.TypeFor[CatalogTokenRequest](), Response: reflect.TypeFor[CatalogGrant](),
		Doc: "list the namespaces whose services a token may read in the Consul-compatible catalog",
	}}
}

// MediaDeflated is the content type of JSON that is compressed once for many readers.
const MediaDeflated = "application/x-deflated-json"

// NodeNetwork waits for changes to the network table. It returns nil if nothing changed.
func (c *Client) NodeNetwork(ctx context.Context, req *NetworkRequest) (*state.NetUpdate, error) {
	res, err := c.do(ctx, apiCall{route: "node-protocol.network", body: req, wait: req.Wait, query: url.Values{}})
	if err != nil {
		return nil, err
	}
	defer func() { _ = res.Body.Close() }() // the body has been read
	if res.ContentLength == 0 {
		return nil, nil
	}
	u := new(state.NetUpdate)
	if err := json.NewDecoder(flate.NewReader(res.Body)).Decode(u); err != nil {
		return nil, fmt.Errorf("read the response from %s: %w", c.cfg.Addr, err)
	}
	return u, nil
}
