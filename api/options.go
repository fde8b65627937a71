package api

import (
	"crypto/rand"
	"encoding/hex"
	"net/url"
	"strconv"
	"time"
)

// AllNamespaces, as the namespace of a list, means all of them.
const AllNamespaces = "*"

// DefaultNamespace is the namespace of requests that name none.
const DefaultNamespace = "default"

// QueryOptions shape a read.
type QueryOptions struct {
	Namespace  string // "" means the client's; "*" lists all
	Prefix     string // lists: that the IDs begin with
	PerPage    int    // lists: at most MaxPage, which is the default
	Filter     string // lists: an expression over the items' fields
	Sort       string // lists: by fields such as "Status,-SubmitTime", with a minus the greatest first; "" means by ID
	Reverse    bool   // lists: in reverse order
	NextToken  string // lists: QueryMeta.NextToken of the previous page
	Index      uint64 // wait for something newer than this index
	Wait       time.Duration
	Stale      bool // any server may answer
	Consistent bool // the leader first confirms that it still leads
}

// query is the options as parameters, without those of a blocking read.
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

// QueryMeta says where an answer comes from.
type QueryMeta struct {
	Index       uint64        // of the state read: pass it on to wait for something newer
	LastContact time.Duration // since the server last heard from the leader
	KnownLeader bool
	NextToken   string // "" on the last page
	Total       int    // items of a list that is sorted or has one page; 0 where they were not counted
	Agent       string // node ID of the agent that answered
}

// WriteOptions shape a write.
type WriteOptions struct {
	Namespace string // "" means the client's
	RequestID string // "" means a new one; to retry a write, give its own

	NoShutdownDelay bool // of a stop or a restart: tasks get their kill signal at once
}

func (w WriteOptions) stopQuery() url.Values {
	query := url.Values{}
	if w.NoShutdownDelay {
		query.Set("no_shutdown_delay", "true")
	}
	return query
}

// AgentRef names an agent by its node ID, a prefix of it, or its name. The zero value is the agent asked.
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

// WriteResponse is the answer to a write that returns nothing else.
type WriteResponse struct {
	Index     uint64 // Raft index at which it is stored
	RequestID string
}

// NewRequestID makes an ID by which the cluster recognizes a repeated write.
func NewRequestID() string {
	var b [16]byte
	_, _ = rand.Read(b[:]) // never fails, says crypto/rand
	return hex.EncodeToString(b[:])
}
