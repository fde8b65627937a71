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

// NetworkRequest asks what has changed in the table that every node has of the network.
type NetworkRequest struct {
	NodeID     string
	ClusterID  string
	Since      uint64        // index of the table that the node has; 0 asks for everything
	Generation uint64        // restore generation of that
	Digest     uint64        // of that
	Wait       time.Duration // for news, at most MaxPollWait

	RestartDigest *uint64 `json:",omitempty"` // of the node's table; nil from agents of level 3

	Closing <-chan struct{} `json:"-"` // set by the server: closed when it stops
}

func peerNetworkRoutes() []Route {
	return []Route{{
		Name: "node-protocol.network", Method: put, Path: "/v1/node-protocol/network", Peer: PeerSelf,
		Capability: CapNode, Where: AnyServer, Retry: true, Concurrency: 10_000,
		Timeout: 2 * MaxPollWait, Media: []string{MediaDeflated},
		Request: reflect.TypeFor[NetworkRequest](), Response: reflect.TypeFor[state.NetUpdate](),
		Doc: "answer what a node does not know of services and other nodes, as compressed JSON; nothing for no news",
	}}
}

// MediaDeflated is the content type of JSON that is compressed once for many readers.
const MediaDeflated = "application/x-deflated-json"

// NodeNetwork asks what has changed in the network and waits for it; nil when nothing has.
func (c *Client) NodeNetwork(ctx context.Context, req *NetworkRequest) (*state.NetUpdate, error) {
	res, err := c.do(ctx, exchange{route: "node-protocol.network", body: req, wait: req.Wait, query: url.Values{}})
	if err != nil {
		return nil, err
	}
	defer func() { _ = res.Body.Close() }() // what it says was read already
	if res.ContentLength == 0 {
		return nil, nil
	}
	u := new(state.NetUpdate)
	if err := json.NewDecoder(flate.NewReader(res.Body)).Decode(u); err != nil {
		return nil, fmt.Errorf("read the answer of %s: %w", c.cfg.Addr, err)
	}
	return u, nil
}
