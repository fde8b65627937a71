package api

import (
	"crypto/rand"
	"encoding/hex"
	"net/url"
	"strconv"
	"time"
)

// AllNamespaces is the namespace value that makes a list cover all namespaces.
const AllNamespaces = "*"

// DefaultNamespace is the namespace of requests that do not specify one.
const DefaultNamespace = "default"

// QueryOptions are the options of a read request.
type QueryOptions struct {
	Namespace  string // "" means the client's; "*" lists all
	Prefix     string // lists: ID prefix
	PerPage    int    // lists: at most MaxPage, which is the default
	Filter     string // lists: an expression over the items' fields
	Sort       string // lists: fields such as "Status,-SubmitTime", where "-" sorts descending; default is ID
	Reverse    bool   // lists: in reverse order
	NextToken  string // lists: QueryMeta.NextToken of the previous page
	Index      uint64 // block until the state is newer than this index
	Wait       time.Duration
	Stale      bool // allow any server to respond
	Consistent bool // make the leader verify its leadership first
}

// query encodes the options as query parameters, except those of a blocking query.
func (q QueryOptions) query() url.Values {
	out := url.Values{}
	for name, value := range map[string]string{"prefix": q.Prefix, "next_token": q.NextToken, "filter": q.Filter,
		"sort": q.Sort} {
		if value != "" {
			out.Set(name, value)
		}
	}
	for name, on := range map[string]bool{"reverse": q.Reverse, "stale": q.Stale, "consistent": q.Consistent} {
		if on {
			out.Set(name, "true")
		}
	}
	if q.PerPage > 0 {
		out.Set("per_page", strconv.Itoa(q.PerPage))
	}
	return out
}

// QueryMeta is the metadata of a read response.
type QueryMeta struct {
	Index       uint64        // state index; pass it in QueryOptions.Index to wait for changes
	LastContact time.Duration // time since the server's last contact with the leader
	KnownLeader bool
	NextToken   string // "" on the last page
	Total       int    // length of a list that is sorted or fits on one page; otherwise 0
	Agent       string // node ID of the responding agent
}

// WriteOptions are the options of a write request.
type WriteOptions struct {
	Namespace string // "" means the client's
	RequestID string // generated if empty; reuse it to retry a write

	NoShutdownDelay bool // skip shutdown_delay when stopping or restarting tasks
	FailFast        bool // apply update.fail_fast to the deployment that the write starts or continues
}

func (w WriteOptions) stopQuery() url.Values {
	query := url.Values{}
	if w.NoShutdownDelay {
		query.Set("no_shutdown_delay", "true")
	}
	return query
}

// AgentRef identifies an agent by node ID, ID prefix or name. The zero value refers to the connected agent.
type AgentRef struct {
	Node   string // any agent
	Server string // a server; "leader" for the leader
}

// query adds the reference to a query.
func (r AgentRef) query(q url.Values) url.Values {
	if q == nil {
		q = url.Values{}
	}
	if r.Node != "" {
		q.Set("node_id", r.Node)
	}
	if r.Server != "" {
		q.Set("server_id", r.Server)
	}
	return q
}

// WriteResponse is the response to a write that has no other result.
type WriteResponse struct {
	Index     uint64 // Raft index at which the write was committed
	RequestID string

	// Unconfirmed names the nodes on which a deleted CSI volume or snapshot may remain.
	Unconfirmed string `json:",omitempty"`
}

// NewRequestID returns a random ID that lets the cluster deduplicate a retried write.
func NewRequestID() string {
	var b [16]byte
	_, _ = rand.Read(b[:]) // crypto/rand.Read never fails
	return hex.EncodeToString(b[:])
}
