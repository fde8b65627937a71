package api

import (
	"net/http"
	"reflect"
	"slices"
	"time"
)

// Where specifies which agent handles a route.
type Where string

// Values of Where.
const (
	Here      Where = "here"   // the receiving agent
	AnyServer Where = "server" // the receiving agent if it is a server, otherwise any server
	AtLeader  Where = "leader" // the leader, or any server if the route supports ?stale and it is set
	AtNode    Where = "node"   // the agent named by ?node, or else any capable agent
	AtOwner   Where = "owner"  // the agent that owns the allocation named by {id}
	// AtAgent is the agent that ?node_id or ?server_id identifies by ID, ID prefix or name, or the leader with
	// ?server_id=leader. Without either parameter it is the receiving agent.
	AtAgent Where = "agent"
)

// Scope specifies where a caller must hold a route's capability.
type Scope string

// Values of Scope.
const (
	ScopeCluster   Scope = "cluster"   // cluster-wide; for everything outside namespaces
	ScopeNamespace Scope = "namespace" // the namespace in the query
	ScopeObject    Scope = "object"    // the namespace of the object in the path, or of each job in the body
	ScopeFilter    Scope = "filter"    // any namespace; the response omits those that the caller cannot access
)

// PeerRule specifies which agents of a secure cluster may call a peer route. Every peer route has one.
type PeerRule string

// Values of PeerRule.
const (
	PeerInvited PeerRule = "invited" // anyone; the body must have the secret of an invitation
	PeerMember  PeerRule = "member"  // every member; the response is the same for all of them
	PeerSelf    PeerRule = "self"    // every member, for the node that the body names, which must be its own
	// PeerReceiver allows servers, and the node that the cluster's state names as the target of a move or a migration.
	PeerReceiver PeerRule = "receiver"
	PeerServer   PeerRule = "server" // servers only
)

// Route is an entry in the route table. The server's mux, authorization and forwarding, the client's requests, the
// reference and the tests are all derived from that table.
type Route struct {
	Name       string // identifies the route in metrics and in the client: "job.register"
	Method     string // GET, PUT or DELETE; POST is the same as PUT
	Path       string // an http.ServeMux pattern
	Capability Capability
	Scope      Scope    // default ScopeCluster, for capabilities that do not depend on a namespace
	Peer       PeerRule // set for routes between agents only
	Where      Where
	Doc        string   // one-line summary
	Query      []string // query parameters in addition to those that the flags below imply

	Write    bool // modifies state; carries a request ID and, on the leader, times out after LeaderWait
	Retry    bool // safe to retry: a read, or idempotent at least through its request ID
	Stale    bool // accepts ?stale, which lets any server respond
	Blocking bool // accepts ?index and ?wait
	List     bool // accepts ?prefix, ?filter, ?sort, ?reverse, ?per_page and ?next_token
	Stream   bool // the request or response body is a byte stream, not JSON
	Upgrade  bool // upgrades to a websocket

	AnyNamespace bool // accepts ?namespace=*, as lists do

	MaxBody     int64         // bytes; default 1 MiB for PUT, 0 otherwise
	Timeout     time.Duration // for the whole response; default 30 s, none for streams
	Concurrency int           // concurrent requests of one client, excluding blocking queries; default 256

	Request  reflect.Type // type of the JSON request body, or nil
	Response reflect.Type // type of the JSON response body, or nil
	Media    []string     // response content types; default JSON, required for streams
}

const (
	// LeaderWait is the default time that an agent waits for a leader, and the default timeout of a write.
	LeaderWait = 5 * time.Second
	// DefaultMaxBody is the default size limit of a request body.
	DefaultMaxBody = 1 << 20
	// defaultTimeout is the default timeout of a request.
	defaultTimeout = 30 * time.Second
	// defaultConcurrency is the default limit on concurrent requests per route and agent.
	defaultConcurrency = 256
	// MaxSnapshot is the maximum size of a snapshot to restore, in bytes.
	MaxSnapshot = 4 << 30
	// MinWait is the minimum wait time of a blocking query.
	MinWait = 5 * time.Second
	// MaxWait is the maximum wait time of a blocking query.
	MaxWait = 10 * time.Minute
	// DefaultWait is the wait time of a blocking query without ?wait.
	DefaultWait = 5 * time.Minute
	// MaxPage is the default and maximum number of items on a page.
	MaxPage = 1000
)

// Methods returns the HTTP methods that the route accepts.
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

// withDefaults returns the route with its defaults filled in.
func (r Route) withDefaults() Route {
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

// Parameters returns the query parameters that the route accepts.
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

// Short method names for the route table.
const (
	get = http.MethodGet
	put = http.MethodPut
	del = http.MethodDelete
)

// Routes returns a new copy of the route table.
func Routes() []Route {
	all := slices.Concat(
		jobRoutes(),
		jobWriteRoutes(),
		versionTagRoutes(),
		submissionRoutes(),
		runRoutes(),
		stackRoutes(),
		stackSourceRoutes(),
		applicationRoutes(),
		releaseRoutes(),
		deploymentRoutes(),
		evaluationRoutes(),
		allocRoutes(),
		logRoutes(),
		serviceRoutes(),
		ingressRoutes(),
		ingressPortRoutes(),
		certificateRoutes(),
		nodeRoutes(),
		nodeMetadataRoutes(),
		nodePoolRoutes(),
		restartRoutes(),
		imageRoutes(),
		imageUpdateRoutes(),
		registryRoutes(),
		volumeRoutes(),
		revertDataRoutes(),
		csiRoutes(),
		eventRoutes(),
		searchRoutes(),
		fileRoutes(),
		execRoutes(),
		portForwardRoutes(),
		statsRoutes(),
		overviewRoutes(),
		alertRoutes(),
		backupRoutes(),
		backupRestoreRoutes(),
		logConfigRoutes(),
		upgradeRoutes(),
		roomRoutes(),
		topologyRoutes(),
		siteRoutes(),
		regionRoutes(),
		uiRoutes(),
		agentRoutes(),
		doctorRoutes(),
		peerSiteRoutes(),
		metricsRoutes(),
		operatorRoutes(),
		networkRoutes(),
		snapshotRoutes(),
		recoveryRoutes(),
		peerNodeRoutes(),
		peerNetworkRoutes(),
		peerLogRoutes(),
		peerImageRoutes(),
		peerVolumeRoutes(),
		peerBackupRoutes(),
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
		ssoRoutes(),
		identityRoutes(),
		variableRoutes(),
		envFileRoutes(),
		inputRoutes(),
		peerVariableRoutes(),
	)
	for i := range all {
		all[i] = all[i].withDefaults()
	}
	return all
}

// MediaLines is the content type of streams with one JSON object per line.
const MediaLines = "application/x-ndjson"
