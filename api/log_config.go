package api

import (
	"context"
	"reflect"
)

// LogConfig describes where the output of tasks is copied to.
type LogConfig struct {
	Retention bool     // servers keep the recent output of tasks
	Endpoint  string   // the OTLP/HTTP URL to which nodes forward output; "" for none
	CACert    string   // PEM certificates that verify the endpoint; "" for the system's roots
	Headers   []string // names of the request headers; their values are never returned
}

// LogConfigRequest changes the fields of the LogConfig that are set.
type LogConfigRequest struct {
	Retention *bool `json:",omitempty"`
	// Endpoint gets the path /v1/logs if it has none. "" stops forwarding, and removes the certificates and headers.
	Endpoint *string `json:",omitempty"`
	CACert   *string `json:",omitempty"`
	// Headers sets headers, and removes those whose value is "". A request that changes the scheme, host or port of the
	// endpoint must list every stored header.
	Headers map[string]string `json:",omitempty"`
}

// LogDestinationRequest identifies the node that asks where to forward the output of its tasks.
type LogDestinationRequest struct{ NodeID string }

// LogDestination is the endpoint of a LogConfig with its secrets. Only nodes receive it.
type LogDestination struct {
	Endpoint string
	CACert   string            `json:",omitempty"`
	Headers  map[string]string `json:",omitempty"`
}

func logConfigRoutes() []Route {
	return []Route{
		{
			Name: "operator.logs.read", Method: get, Path: "/v1/operator/logs/configuration",
			Capability: CapOperatorRead, Where: AtLeader, Stale: true, Response: reflect.TypeFor[LogConfig](),
			Doc: "read the settings for retaining and forwarding task logs",
		},
		{
			Name: "operator.logs.set", Method: put, Path: "/v1/operator/logs/configuration",
			Capability: CapOperatorWrite, Where: AtLeader, Write: true, Retry: true,
			Request: reflect.TypeFor[LogConfigRequest](), Response: reflect.TypeFor[WriteResponse](),
			Doc: "change the log settings; forwarding also requires read-logs in all namespaces",
		},
		{
			Name: "node-protocol.log-destination", Method: put, Path: "/v1/node-protocol/log-destination",
			Peer: PeerSelf, Capability: CapNode, Where: AtLeader, Retry: true, Concurrency: 1024,
			Request: reflect.TypeFor[LogDestinationRequest](), Response: reflect.TypeFor[LogDestination](),
			Doc: "read the endpoint and the headers with which a node forwards task logs",
		},
	}
}

// LogConfig reads the log settings.
func (c *Client) LogConfig(ctx context.Context, q QueryOptions) (*LogConfig, QueryMeta, error) {
	return readInto[*LogConfig](ctx, c, "operator.logs.read", "", q, nil)
}

// SetLogConfig changes the log settings.
func (c *Client) SetLogConfig(ctx context.Context, req *LogConfigRequest, w WriteOptions) (*WriteResponse, error) {
	return writeInto[WriteResponse](ctx, c, "operator.logs.set", "", w, nil, req)
}

// NodeLogDestination reads where this node forwards the output of its tasks.
func (c *Client) NodeLogDestination(ctx context.Context, req *LogDestinationRequest) (*LogDestination, error) {
	return callInto[LogDestination](ctx, c, apiCall{route: "node-protocol.log-destination", body: req})
}
