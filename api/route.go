package api

import (
	"net/http"
	"reflect"
	"slices"
	"time"
)

// Where says which agent answers a route.
type Where string

// Values of Where.
const (
	Here      Where = "here"   // the agent asked
	AnyServer Where = "server" // the agent asked if it is a server, else any server
	AtLeader  Where = "leader" // the leader; with ?stale any server, if the route takes it
	AtNode    Where = "node"   // the agent that ?node names; without it any agent that can
	AtOwner   Where = "owner"  // the agent that owns the allocation named by {id}
	// AtAgent is the agent that ?node_id or ?server_id names by its ID, a prefix of it or its name, or the leader with
	// ?server_id=leader; without either the agent asked.
	AtAgent Where = "agent"
)

// Scope says of what a caller must have a route's capability.
type Scope string

// Values of Scope.
const (
	ScopeCluster   Scope = "cluster"   // the whole cluster: what the others are not for
	ScopeNamespace Scope = "namespace" // the namespace that the query names
	ScopeObject    Scope = "object"    // the namespace of the row that the path names, or of each job in the body
	ScopeFilter    Scope = "filter"    // any namespace; the answer leaves out what is in others
)

// PeerRule says which agents of a secure cluster may call a peer route. Every such route has one.
type PeerRule string

// Values of PeerRule.
const (
	PeerInvited PeerRule = "invited" // anyone; the body must have the secret of an invitation
	PeerMember  PeerRule = "member"  // every member; the response is the same for all of them
	PeerSelf    PeerRule = "self"    // every member, for the node that the body names, which must be its own
	// PeerReceiver is servers, and the node that the cluster's state names as the target of a move or a migration.
	PeerReceiver PeerRule = "receiver"
	PeerServer   PeerRule = "server" // servers only
)

// Route is one row of the table from which the server's mux, its authorization and forwarding, the client's requests,
// the reference and the tests are made.
type Route struct {
	Name       string // "job.register": what metrics and the client call it
	Method     string // GET, PUT or DELETE; POST is the same as PUT
	Path       string // as http.ServeMux takes it
	Capability Capability
	Scope      Scope    // default ScopeCluster, for capabilities that do not depend on a namespace
	Peer       PeerRule // of routes between agents; "" for those of users
	Where      Where
	Doc        string   // one line
	Query      []string // its own parameters, beside those that the flags below add

	Write    bool // changes something: bounded by LeaderWait if the leader does it; carries a request ID
	Retry    bool // safe to send twice: a read, or idempotent, if only by its request ID
	Stale    bool // takes ?stale: any server may answer
	Blocking bool // takes ?index and ?wait
	List     bool // takes ?prefix, ?filter, ?sort, ?reverse, ?per_page and ?next_token
	Stream   bool // the body or the answer is a stream of bytes, not JSON
	Upgrade  bool // answered by a websocket

	AnyNamespace bool // takes ?namespace=*, as lists do

	MaxBody     int64         // bytes; default 1 MiB for PUT, 0 otherwise
	Timeout     time.Duration // for the whole answer; default 30 s, none for streams
	Concurrency int           // requests at a time on one agent without blocking reads; default 256

	Request  reflect.Type // of the JSON body, nil if there is none
	Response reflect.Type // of the JSON answer, nil if it is something else
	Media    []string     // content types of the answer; default JSON, streams must say
}

const (
	// LeaderWait is how long an agent looks for a leader, and how long a write may take, by default.
	LeaderWait = 5 * time.Second
	// DefaultMaxBody bounds the body of a request.
	DefaultMaxBody = 1 << 20
	// defaultTimeout bounds the time to answer.
	defaultTimeout = 30 * time.Second
	// defaultConcurrency bounds the requests of one route on one agent.
	defaultConcurrency = 256
	// MaxSnapshot bounds a snapshot to restore, in bytes.
	MaxSnapshot = 4 << 30
	// MinWait is the shortest wait of a blocking read.
	MinWait = 5 * time.Second
	// MaxWait is the longest wait of a blocking read.
	MaxWait = 10 * time.Minute
	// DefaultWait is the wait of a blocking read without ?wait.
	DefaultWait = 5 * time.Minute
	// MaxPage bounds the items on a page of a list, and is the default.
	MaxPage = 1000
)

// Methods are the HTTP methods that the route answers.
func (r *Route) Methods() []string {
	if r.Upgrade {
		return []string{http.MethodGet}
	}
	switch r.Method {
	case http.MethodGet:
		return []string{http.MethodGet, http.MethodHead}
	case http.MethodPut:
		return []string{http.MethodPut, http.MethodPost}
	}
	return []string{r.Method}
}

// complete fills in the defaults of a row.
func (r Route) complete() Route {
	if r.MaxBody == 0 && r.Method == http.MethodPut {
		r.MaxBody = DefaultMaxBody
	}
	if r.Scope == "" && !r.Capability.InNamespaces() {
		r.Scope = ScopeCluster
	}
	if r.Timeout == 0 && !r.Stream {
		r.Timeout = defaultTimeout
	}
	if r.Concurrency == 0 {
		r.Concurrency = defaultConcurrency
	}
	if r.Method == http.MethodGet {
		r.Retry = true
	}
	if r.Media == nil && !r.Stream {
		r.Media = []string{"application/json"}
	}
	return r
}

// Parameters are the query parameters that the route takes.
func (r *Route) Parameters() []string {
	p := append([]string{"namespace", "region", "pretty"}, r.Query...)
	if r.Where == AtLeader && !r.Write {
		p = append(p, "consistent")
	}
	if r.Write {
		p = append(p, "idempotency_token")
	}
	if r.Where == AtAgent {
		p = append(p, "node_id", "server_id")
	}
	if r.Stale {
		p = append(p, "stale")
	}
	if r.Blocking {
		p = append(p, "index", "wait")
	}
	if r.List {
		p = append(p, "prefix", "filter", "sort", "reverse", "per_page", "next_token")
	}
	return p
}

// Short names for the table.
const (
	get = http.MethodGet
	put = http.MethodPut
	del = http.MethodDelete
)

// Routes is the table of the API. Each call returns a new copy.
func Routes() []Route {
	all := slices.Concat(
		jobRoutes(),
		jobWriteRoutes(),
		versionTagRoutes(),
		submissionRoutes(),
		runRoutes(),
		stackRoutes(),
		deploymentRoutes(),
		allocRoutes(),
		logRoutes(),
		serviceRoutes(),
		ingressRoutes(),
		certificateRoutes(),
		nodeRoutes(),
		nodePoolRoutes(),
		imageRoutes(),
		volumeRoutes(),
		eventRoutes(),
		searchRoutes(),
		fileRoutes(),
		execRoutes(),
		portForwardRoutes(),
		statsRoutes(),
		overviewRoutes(),
		roomRoutes(),
		topologyRoutes(),
		uiRoutes(),
		agentRoutes(),
		doctorRoutes(),
		metricsRoutes(),
		operatorRoutes(),
		networkRoutes(),
		snapshotRoutes(),
		recoveryRoutes(),
		peerNodeRoutes(),
		peerNetworkRoutes(),
		peerImageRoutes(),
		peerVolumeRoutes(),
		peerServerRoutes(),
		trustRoutes(),
		removalRoutes(),
		aclRoutes(),
		aclTokenRoutes(),
		accessRoutes(),
		namespaceRoutes(),
		quotaRoutes(),
		auditRoutes(),
		oneTimeRoutes(),
		variableRoutes(),
		peerVariableRoutes(),
	)
	for i := range all {
		all[i] = all[i].complete()
	}
	return all
}

// MediaLines is the content type of streams with one JSON object per line.
const MediaLines = "application/x-ndjson"
