package api

import (
	"context"
	"net/url"
	"reflect"
	"time"

	"github.com/drover-io/drover/state/cause"
)

// Statuses of a Finding and of a PortProbe.
const (
	FindingOK      = "ok"
	FindingWarning = "warning"
	FindingFailed  = "failed"
	FindingSkipped = "skipped" // not checked
)

// Finding is the result of one check of `drover doctor`.
type Finding struct {
	Node     string // node name; empty for a cluster-wide check
	Check    string // such as "runc" or "firewall"
	Status   string // a Finding constant
	Message  string
	Fix      string   `json:",omitempty"`
	Commands []string `json:",omitempty"` // commands that apply the fix, to be run as root on the node
}

// Purposes of a node's ports.
const (
	PurposeAPI       = "API"
	PurposeRPC       = "Raft and RPC"
	PurposeGossip    = "gossip"
	PurposeOverlay   = "VXLAN"
	PurposeWireGuard = "WireGuard"
)

// PortProbe is a test of one port of a node, from another node.
type PortProbe struct {
	From, To     string // node names
	FromID, ToID string
	Addr         string // host:port; "" if unknown
	Protocol     string // "tcp" or "udp"
	Purpose      string // a Purpose constant
	Status       string // FindingOK, FindingFailed or FindingSkipped
	Detail       string `json:",omitempty"` // why it failed or was skipped

	Cause cause.Code `json:",omitempty"` // the code for Detail, if it has one
}

// With returns the probe with a result.
func (p PortProbe) With(status, detail string) PortProbe {
	p.Status, p.Detail = status, detail
	return p
}

// Diagnosis holds an agent's findings about its host and its connections to other nodes.
type Diagnosis struct {
	NodeID   string
	Findings []Finding
	Probes   []PortProbe
}

// ProbeMeRequest asks an agent to probe the ports of the sender, at the addresses that the cluster has for it.
type ProbeMeRequest struct {
	NodeID string
	// PeerAddr limits the request to one TCP connection to the sender's peer address, which it must equal.
	PeerAddr string `json:",omitempty"`
}

// DatagramRequest asks an agent to report whether the sender's UDP probes arrive.
type DatagramRequest struct {
	NodeID  string
	Purpose string // selects the port: PurposeGossip, PurposeOverlay or PurposeWireGuard
	Nonce   string // identifies the datagrams
}

// DatagramResponse reports whether a datagram has arrived.
type DatagramResponse struct {
	Arrived bool
}

func doctorRoutes() []Route {
	return []Route{
		{
			Name: "agent.doctor", Method: get, Path: "/v1/agent/doctor",
			Capability: CapAgentRead, Where: AtAgent, Query: []string{"outbound"}, Timeout: 90 * time.Second,
			Concurrency: 8, Response: reflect.TypeFor[Diagnosis](),
			Doc: "check an agent's host and probe the ports between it and other nodes",
		},
		{
			Name: "node-protocol.probe-me", Method: put, Path: "/v1/node-protocol/probe-me", Peer: PeerSelf,
			Capability: CapNode, Where: Here, Retry: true, Concurrency: 16,
			Request: reflect.TypeFor[ProbeMeRequest](), Response: reflect.TypeFor[Diagnosis](),
			Doc: "probe the ports of the calling node",
		},
		{
			Name: "node-protocol.datagram", Method: put, Path: "/v1/node-protocol/datagram", Peer: PeerSelf,
			Capability: CapNode, Where: Here, Retry: true, Concurrency: 64,
			Request: reflect.TypeFor[DatagramRequest](), Response: reflect.TypeFor[DatagramResponse](),
			Doc: "report whether a UDP probe arrives",
		},
	}
}

// Diagnose makes an agent check its host and probe the other nodes. Unless outboundOnly is set, the other nodes also
// probe the agent, and their clocks are compared.
func (c *Client) Diagnose(ctx context.Context, ref AgentRef, outboundOnly bool) (*Diagnosis, error) {
	q := url.Values{}
	if outboundOnly {
		q.Set("outbound", "true")
	}
	out, _, err := readInto[*Diagnosis](ctx, c, "agent.doctor", "", QueryOptions{}, ref.query(q))
	return out, err
}

// ProbeMe asks another agent to probe this agent's ports.
func (c *Client) ProbeMe(ctx context.Context, req *ProbeMeRequest) (*Diagnosis, error) {
	return callInto[Diagnosis](ctx, c, apiCall{route: "node-protocol.probe-me", body: req})
}

// AwaitDatagram asks another agent to wait for a UDP probe.
func (c *Client) AwaitDatagram(ctx context.Context, req *DatagramRequest) (*DatagramResponse, error) {
	return callInto[DatagramResponse](ctx, c, apiCall{route: "node-protocol.datagram", body: req})
}
