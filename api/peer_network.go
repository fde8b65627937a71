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

	RestartDigest *uint64 `json:",omitempty"` // restart digest of the node's table; nil from agents at feature level 3
	// ImpairedDigest is that of the node's table. It is nil from agents up to level 4.
	ImpairedDigest *uint64 `json:",omitempty"`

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

// CatalogRequest polls for changes to the Consul-compatible catalog.
type CatalogRequest struct {
	NodeID    string
	ClusterID string
	// Epoch, Generation, Index and ACLIndex are those of the agent's last update. Index is 0 if it has had none.
	Epoch                       string
	Generation, Index, ACLIndex uint64
	Hashes                      []uint64      // of the nodes and services that the agent has
	Wait                        time.Duration // how long to wait for changes; at most MaxPollWait

	Closing <-chan struct{} `json:"-"` // set by the server: closed when it stops
}

// CatalogUpdate is the difference between an agent's catalog and a server's.
type CatalogUpdate struct {
	Epoch                       string
	Generation, Index, ACLIndex uint64           // of the server's state
	Namespaces                  []string         // sorted; those that the catalog shows without a token
	Nodes                       []CatalogNode    // new and changed
	Services                    []CatalogService // new and changed
	Removed                     []uint64         // the hashes of the request that are outdated
}

// CatalogNode is an agent in the catalog.
type CatalogNode struct {
	Hash           uint64 // of the other fields
	ID             string
	Name           string
	Datacenter     string
	Address        string
	OtherAddresses []string          `json:",omitempty"` // in its host networks
	HTTPAddr       string            // of its API
	Meta           map[string]string `json:",omitempty"`
	Server, Client bool
	Down           bool
}

// CatalogService is a service in the catalog.
type CatalogService struct {
	Hash        uint64 // of the other fields
	Namespace   string
	Name        string
	CreateIndex uint64
	Instances   []CatalogInstance
}

// CatalogInstance is an instance of a service, whether or not it is ready.
type CatalogInstance struct {
	ID          string
	NodeID      string
	Address     string
	Port        int
	Tags        []string          `json:",omitempty"`
	Meta        map[string]string `json:",omitempty"`
	Weights     state.ServiceWeights
	Ready       bool
	CreateIndex uint64
}

// CatalogTokenRequest asks what a client of the catalog may see with its token.
type CatalogTokenRequest struct {
	NodeID string
	Token  string
}

// MaxCatalogToken is the length in bytes beyond which the catalog does not check a token.
const MaxCatalogToken = 8 << 10

// CatalogGrant is what a token may see in the catalog.
type CatalogGrant struct {
	Namespaces []string // sorted; empty for an invalid token
}

// NodeCatalog waits for changes to the catalog. The update has no rows if nothing changed.
func (c *Client) NodeCatalog(ctx context.Context, req *CatalogRequest) (*CatalogUpdate, error) {
	return writeInto[CatalogUpdate](ctx, c, "node-protocol.catalog", "", WriteOptions{}, nil, req)
}

// NodeCatalogToken returns what a token may see in the catalog.
func (c *Client) NodeCatalogToken(ctx context.Context, req *CatalogTokenRequest) (*CatalogGrant, error) {
	return writeInto[CatalogGrant](ctx, c, "node-protocol.catalog.token", "", WriteOptions{}, nil, req)
}
