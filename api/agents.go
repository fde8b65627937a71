package api

import (
	"context"
	"io"
	"net/url"
	"reflect"
	"strconv"
	"time"
)

// leaveTimeout limits a graceful leave, which includes a leadership transfer, a Raft configuration change and a gossip
// broadcast.
const leaveTimeout = 30 * time.Second

// LeaveRequest asks an agent to leave the cluster.
type LeaveRequest struct {
	Force bool // leave even if allocations are running; they keep running unsupervised
}

// LeaveResponse describes an agent that has left the cluster.
type LeaveResponse struct {
	NodeID      string
	Name        string
	Server      bool // the agent was a server and has been removed from the Raft configuration
	Client      bool
	Allocations int  // number of allocations that keep running on the node
	Down        bool // the node was marked down immediately instead of disconnected
}

// MonitorRequest selects the agent log lines to read.
type MonitorRequest struct {
	Level  string // trace, debug, info, warn or error
	JSON   bool   // one JSON object per line
	Follow bool   // keep streaming new lines
}

// JoinAgentsResponse is the result of a gossip join.
type JoinAgentsResponse struct {
	NumJoined int    `json:"num_joined"`
	Error     string `json:"error"`
}

// MaxProfile is the maximum duration of a profile.
const MaxProfile = 30 * time.Second

// AgentSelf describes one agent.
type AgentSelf struct {
	NodeID     string
	Name       string
	Region     string
	Datacenter string
	NodePool   string
	ClusterID  string // empty until the agent joins a cluster
	Version    string
	Server     bool
	Client     bool
	Leader     bool
	HTTPAddr   string
	PeerAddr   string
	GossipAddr string
	DataDir    string
	Boot       uint64
	Stats      map[string]map[string]string `json:",omitempty"` // human-readable statistics by component

	Site          string `json:",omitempty"` // empty for the default site
	PublicAddress string `json:",omitempty"`
}

// AgentHealth is the health that an agent reports for each of its roles.
type AgentHealth struct {
	Server *RoleHealth `json:"server,omitempty"`
	Client *RoleHealth `json:"client,omitempty"`
}

// RoleHealth is the health of one role.
type RoleHealth struct {
	OK      bool   `json:"ok"`
	Message string `json:"message"`
}

// Statuses of a Member.
const (
	MemberAlive   = "alive"
	MemberSuspect = "suspect"
	MemberFailed  = "failed"
	MemberLeft    = "left"
)

// Member is one agent known through gossip.
type Member struct {
	ID         string // node ID
	Name       string
	Addr       string // gossip address
	Port       int
	Status     string // a Member constant
	Server     bool
	Leader     bool
	Datacenter string
	Region     string
	ClusterID  string
	Version    string
	PeerAddr   string
	HTTPAddr   string
	Level      int
	Full       string `json:",omitempty"` // the agent's data directory, set while its disk is nearly full
	ACME       string `json:",omitempty"` // digest of a server's ACME settings; empty if it has none

	Site          string        `json:",omitempty"` // empty for the default site
	PublicAddress string        `json:",omitempty"`
	RoundTrip     time.Duration `json:",omitempty"` // to the responding server, if the cluster uses sites
}

// MembersResponse lists the agents known through gossip.
type MembersResponse struct {
	ServerName   string // name of the responding agent
	ServerRegion string
	ServerDC     string
	Members      []Member
}

func agentRoutes() []Route {
	return []Route{
		{
			Name: "agent.self", Method: get, Path: "/v1/agent/self",
			Capability: CapAgentRead, Where: AtAgent, Response: reflect.TypeFor[AgentSelf](),
			Doc: "describe the agent",
		},
		{
			Name: "agent.members", Method: get, Path: "/v1/agent/members",
			Capability: CapAgentRead, Where: AtAgent, Response: reflect.TypeFor[MembersResponse](),
			Doc: "list the agents known through gossip",
		},
		{
			Name: "agent.health", Method: get, Path: "/v1/agent/health",
			Capability: CapStatus, Where: AtAgent, Query: []string{"type"}, Media: []string{"application/json"},
			Stream: true, Timeout: defaultTimeout, Response: reflect.TypeFor[AgentHealth](),
			Doc: "report the agent's health: 200, or 503 with the reason",
		},
		{
			Name: "agent.monitor", Method: get, Path: "/v1/agent/monitor",
			Capability: CapAgentRead, Where: AtAgent, Stream: true, Concurrency: 32,
			Query: []string{"log_level", "log_json", "log_include_location", "plain", "follow"},
			Media: []string{"text/plain", "application/json"},
			Doc:   "stream an agent's log, starting with recent lines; ?follow=false returns only the recent lines",
		},
		{
			Name: "agent.pprof", Method: get, Path: "/v1/agent/pprof/{id}",
			Capability: CapOperatorRead, Where: AtAgent, Stream: true, Concurrency: 4,
			Timeout: MaxProfile + defaultTimeout, Query: []string{"seconds", "debug"},
			Media: []string{"application/octet-stream", "text/plain"},
			Doc:   "profile an agent: profile, trace, goroutine, heap, allocs, threadcreate, block or mutex",
		},
		{
			Name: "agent.join", Method: put, Path: "/v1/agent/join",
			Capability: CapAgentWrite, Where: Here, Retry: true, Concurrency: 4, Query: []string{"address"},
			Response: reflect.TypeFor[JoinAgentsResponse](), Doc: "make the agent join other agents through gossip",
		},
		{
			Name: "agent.leave", Method: put, Path: "/v1/agent/leave",
			Capability: CapAgentWrite, Where: AtAgent, Timeout: leaveTimeout, Concurrency: 4,
			Request: reflect.TypeFor[LeaveRequest](), Response: reflect.TypeFor[LeaveResponse](),
			Doc: "make an agent leave the cluster and exit; a server first transfers leadership and leaves Raft",
		},
		{
			Name: "agent.force-leave", Method: put, Path: "/v1/agent/force-leave",
			Capability: CapAgentWrite, Where: Here, Write: true, Retry: true, Query: []string{"node", "local"},
			Response: reflect.TypeFor[WriteResponse](), Doc: "remove a failed agent from the gossip member list",
		},
		{
			Name: "status.leader", Method: get, Path: "/v1/status/leader",
			Capability: CapStatus, Where: AnyServer, Response: reflect.TypeFor[string](),
			Doc: "get the leader's peer address",
		},
		{
			Name: "status.peers", Method: get, Path: "/v1/status/peers",
			Capability: CapStatus, Where: AnyServer, Response: reflect.TypeFor[[]string](),
			Doc: "list the servers' peer addresses",
		},
		{
			Name: "region.list", Method: get, Path: "/v1/regions",
			Capability: CapStatus, Where: Here, Response: reflect.TypeFor[[]string](),
			Doc: "list regions; the list contains only the agent's own region",
		},
		{
			Name: "openapi", Method: get, Path: "/v1/openapi.json",
			Capability: CapStatus, Where: Here, Concurrency: 8, Response: reflect.TypeFor[map[string]any](),
			Doc: "describe the API as an OpenAPI 3.1 document",
		},
	}
}

// AgentSelf describes the connected agent.
func (c *Client) AgentSelf(ctx context.Context) (*AgentSelf, error) {
	return c.SelfOf(ctx, AgentRef{})
}

// AgentMembers lists the agents known through gossip.
func (c *Client) AgentMembers(ctx context.Context) (*MembersResponse, error) {
	out, _, err := readInto[*MembersResponse](ctx, c, "agent.members", "", QueryOptions{}, nil)
	return out, err
}

// AgentHealth reads the agent's health. An unhealthy role is not an error.
func (c *Client) AgentHealth(ctx context.Context) (*AgentHealth, error) {
	return c.HealthOf(ctx, AgentRef{})
}

// StatusLeader returns the leader's peer address, or "" if there is no leader.
func (c *Client) StatusLeader(ctx context.Context) (string, error) {
	out, _, err := readInto[string](ctx, c, "status.leader", "", QueryOptions{}, nil)
	return out, err
}

// StatusPeers returns the servers' peer addresses.
func (c *Client) StatusPeers(ctx context.Context) ([]string, error) {
	out, _, err := readInto[[]string](ctx, c, "status.peers", "", QueryOptions{}, nil)
	return out, err
}

// Monitor streams an agent's log. With Follow, the stream stays open until ctx is done. The caller must close the
// reader.
func (c *Client) Monitor(ctx context.Context, ref AgentRef, req MonitorRequest) (io.ReadCloser, error) {
	q := url.Values{"follow": {strconv.FormatBool(req.Follow)}}
	if req.Level != "" {
		q.Set("log_level", req.Level)
	}
	if req.JSON {
		q.Set("log_json", "true")
	}
	return c.open(ctx, apiCall{route: "agent.monitor", query: ref.query(q)})
}

// Profile streams a pprof profile of an agent. The caller must close the reader.
func (c *Client) Profile(
	ctx context.Context, ref AgentRef, name string, d time.Duration, debug int,
) (io.ReadCloser, error) {
	q := url.Values{}
	if d > 0 {
		q.Set("seconds", strconv.Itoa(int(d.Seconds())))
	}
	if debug > 0 {
		q.Set("debug", strconv.Itoa(debug))
	}
	return c.open(ctx, apiCall{route: "agent.pprof", id: name, query: ref.query(q)})
}

// JoinAgents makes the agent join other agents through gossip and returns how many of them responded.
func (c *Client) JoinAgents(ctx context.Context, addrs []string) (int, error) {
	q := url.Values{"address": addrs}
	out, err := writeInto[JoinAgentsResponse](ctx, c, "agent.join", "", WriteOptions{}, q, nil)
	if err != nil {
		return 0, err
	}
	return out.NumJoined, nil
}

// ForceLeave removes a failed agent from the gossip member list. If local is set, only the connected agent removes it.
func (c *Client) ForceLeave(ctx context.Context, name string, local bool, w WriteOptions) (*WriteResponse, error) {
	q := url.Values{"node": {name}}
	if local {
		q.Set("local", "true")
	}
	return writeInto[WriteResponse](ctx, c, "agent.force-leave", "", w, q, nil)
}

// SelfOf describes an agent.
func (c *Client) SelfOf(ctx context.Context, ref AgentRef) (*AgentSelf, error) {
	out, _, err := readInto[*AgentSelf](ctx, c, "agent.self", "", QueryOptions{}, ref.query(nil))
	return out, err
}

// HealthOf reads an agent's health.
func (c *Client) HealthOf(ctx context.Context, ref AgentRef) (*AgentHealth, error) {
	out, _, err := readInto[*AgentHealth](ctx, c, "agent.health", "", QueryOptions{}, ref.query(nil))
	return out, err
}

// LeaveAgent makes an agent leave the cluster and exit.
func (c *Client) LeaveAgent(ctx context.Context, ref AgentRef, force bool) (*LeaveResponse, error) {
	return writeInto[LeaveResponse](ctx, c, "agent.leave", "", WriteOptions{}, ref.query(nil),
		LeaveRequest{Force: force})
}
