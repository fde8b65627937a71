package api

import (
	"context"
	"time"

	"github.com/drover-io/drover/state"
)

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

	// Limit is nil if Namespaces apply to all tasks and to the addresses of all nodes.
	Limit *CatalogLimit `json:",omitempty"`
}

// CatalogLimit restricts CatalogUpdate.Namespaces to the processes of the agent's own host, and to the tasks of jobs
// that had them before the limit existed.
type CatalogLimit struct {
	CreatedUpTo uint64   `json:",omitempty"` // the highest CreateIndex of such a job
	Except      []string `json:",omitempty"` // the namespaces whose jobs do not count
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
	Compose     bool `json:",omitempty"` // its job's values are hidden, so its tags may require CapReadPasswords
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
	Masked     []string `json:",omitempty"` // those of them in which the token lacks CapReadPasswords
}

// NodeCatalog waits for changes to the catalog. The update has no rows if nothing changed.
func (c *Client) NodeCatalog(ctx context.Context, req *CatalogRequest) (*CatalogUpdate, error) {
	return writeInto[CatalogUpdate](ctx, c, "node-protocol.catalog", "", WriteOptions{}, nil, req)
}

// NodeCatalogToken returns what a token may see in the catalog.
func (c *Client) NodeCatalogToken(ctx context.Context, req *CatalogTokenRequest) (*CatalogGrant, error) {
	return writeInto[CatalogGrant](ctx, c, "node-protocol.catalog.token", "", WriteOptions{}, nil, req)
}
