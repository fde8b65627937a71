package api

import (
	"context"
	"io"
	"net/url"
	"reflect"
	"strconv"

	"github.com/drover-io/drover/state"
)

// IngressTest describes how the ingress proxy would route a request.
type IngressTest struct {
	URL         string
	Route       *state.IngressRoute         `json:",omitempty"` // nil if no route matches
	Allocations []state.ServiceRegistration // the backends that could receive the request
	Why         string                      `json:",omitempty"` // why no backend would receive it

	EntryPoint string `json:",omitempty"` // the configured entry point that handles the request
	Restricted bool   `json:",omitempty"` // it accepts only some clients or node addresses, and the test names none
	Redirect   string `json:",omitempty"` // the entry point to which it redirects the request

	Conditions []string `json:",omitempty"` // what the route's middlewares also require of the request
}

// IngressAddress is a floating IP, which nodes configure as ingress.address.
type IngressAddress struct {
	Address  string
	NodeID   string `json:",omitempty"` // the node that holds the address; empty during a failover
	NodeName string `json:",omitempty"`
}

// IngressQuestion describes a hypothetical external request for TestIngress.
type IngressQuestion struct {
	URL     string   // the scheme is http (the default), https, tcp or udp
	Method  string   // defaults to GET
	Headers []string // "Name: value"
	Client  string   // the client's IP address; empty if unknown
	Local   string   // the node's IP address at which the request arrives; empty if unknown
}

// IngressLogsRequest selects the access log lines to read.
type IngressLogsRequest struct {
	Namespace string // may be AllNamespaces
	Service   string // empty for all services
	Status    string // such as 404 or 5xx; empty for all
	Tail      int    // maximum number of existing lines
	Follow    bool   // keep streaming new lines
}

func ingressRoutes() []Route {
	return []Route{
		{
			Name: "ingress.addresses", Method: get, Path: "/v1/ingress/addresses",
			Capability: CapReadJob, Scope: ScopeFilter, Where: AtLeader, Stale: true, List: true,
			Response: reflect.TypeFor[[]IngressAddress](),
			Doc:      "list floating IPs and the nodes that hold them",
		},
		{
			Name: "ingress.config.list", Method: get, Path: "/v1/ingress/configs",
			Capability: CapOperatorRead, Where: AtLeader, Stale: true, List: true,
			Response: reflect.TypeFor[[]TraefikConfigListItem](),
			Doc:      "list the stored Traefik configurations with the names that they define",
		},
		{
			Name: "ingress.config.read", Method: get, Path: "/v1/ingress/config/{id}",
			Capability: CapOperatorWrite, Where: AtLeader, Stale: true,
			Response: reflect.TypeFor[state.TraefikConfig](),
			Doc:      "read a stored Traefik configuration, including its password hashes and keys",
		},
		{
			Name: "ingress.config.put", Method: put, Path: "/v1/ingress/config/{id}",
			Capability: CapOperatorWrite, Where: AtLeader, Write: true, Retry: true, MaxBody: 4 << 20,
			Request: reflect.TypeFor[TraefikConfigRequest](), Response: reflect.TypeFor[TraefikConfigResponse](),
			Doc: "create or replace a Traefik dynamic configuration, whose middlewares and TLS options routes can use",
		},
		{
			Name: "ingress.config.delete", Method: del, Path: "/v1/ingress/config/{id}",
			Capability: CapOperatorWrite, Where: AtLeader, Write: true, Retry: true, Query: []string{"force"},
			Response: reflect.TypeFor[TraefikConfigResponse](),
			Doc:      "delete a stored Traefik configuration; ?force is required if that closes routes",
		},
		{
			Name: "ingress.entrypoint.list", Method: get, Path: "/v1/ingress/entrypoints",
			Capability: CapOperatorRead, Where: AtLeader, Stale: true, List: true,
			Response: reflect.TypeFor[[]state.EntryPoint](), Doc: "list the entry points of the ingress",
		},
		{
			Name: "ingress.entrypoint.set", Method: put, Path: "/v1/ingress/entrypoints",
			Capability: CapOperatorWrite, Where: AtLeader, Write: true, Retry: true,
			Request: reflect.TypeFor[state.EntryPoint](), Response: reflect.TypeFor[WriteResponse](),
			Doc: "add or replace an entry point",
		},
		{
			Name: "ingress.entrypoint.delete", Method: del, Path: "/v1/ingress/entrypoints/{id}",
			Capability: CapOperatorWrite, Where: AtLeader, Write: true, Retry: true,
			Response: reflect.TypeFor[WriteResponse](), Doc: "delete an entry point",
		},
		{
			Name: "ingress.list", Method: get, Path: "/v1/ingress",
			Capability: CapReadJob, Scope: ScopeFilter, Where: AtLeader, Stale: true, Blocking: true, List: true,
			Response: reflect.TypeFor[[]state.IngressRoute](),
			Doc:      "list ingress routes and their services",
		},
		{
			Name: "ingress.logs", Method: get, Path: "/v1/ingress/logs",
			Capability: CapReadLogs, Scope: ScopeNamespace,
			Where: AtAgent, Stream: true, Concurrency: 32, AnyNamespace: true,
			Query: []string{"service", "status", "tail", "follow"},
			Media: []string{MediaLines},
			Doc:   "stream a node's ingress access log as newline-delimited JSON",
		},
		{
			Name: "ingress.prefix.list", Method: get, Path: "/v1/ingress/prefixes",
			Capability: CapOperatorRead, Where: AtLeader, Stale: true, List: true,
			Response: reflect.TypeFor[[]state.TagPrefix](), Doc: "list the tag prefixes of the ingress",
		},
		{
			Name: "ingress.prefix.set", Method: put, Path: "/v1/ingress/prefixes",
			Capability: CapOperatorWrite, Where: AtLeader, Write: true, Retry: true,
			Request: reflect.TypeFor[state.TagPrefix](), Response: reflect.TypeFor[WriteResponse](),
			Doc: "add or replace a tag prefix",
		},
		{
			Name: "ingress.prefix.delete", Method: del, Path: "/v1/ingress/prefixes/{id}",
			Capability: CapOperatorWrite, Where: AtLeader, Write: true, Retry: true,
			Response: reflect.TypeFor[WriteResponse](), Doc: "delete a tag prefix",
		},
		{
			Name: "ingress.test", Method: get, Path: "/v1/ingress/test",
			Capability: CapReadJob, Scope: ScopeFilter, Where: AtLeader, Stale: true,
			Query:    []string{"url", "method", "header", "client", "local"},
			Response: reflect.TypeFor[IngressTest](),
			Doc:      "show the route and backends that would receive a request for ?url, or why none would",
		},
	}
}

// Ingress returns one page of ingress routes.
func (c *Client) Ingress(ctx context.Context, q QueryOptions) ([]state.IngressRoute, QueryMeta, error) {
	return readInto[[]state.IngressRoute](ctx, c, "ingress.list", "", q, nil)
}

// IngressAddresses returns one page of floating IPs.
func (c *Client) IngressAddresses(ctx context.Context, q QueryOptions) ([]IngressAddress, QueryMeta, error) {
	return readInto[[]IngressAddress](ctx, c, "ingress.addresses", "", q, nil)
}

// EntryPoints returns one page of the ingress's entry points.
func (c *Client) EntryPoints(ctx context.Context, q QueryOptions) ([]state.EntryPoint, QueryMeta, error) {
	return readInto[[]state.EntryPoint](ctx, c, "ingress.entrypoint.list", "", q, nil)
}

// SetEntryPoint adds or replaces an entry point.
func (c *Client) SetEntryPoint(ctx context.Context, e state.EntryPoint, w WriteOptions) (*WriteResponse, error) {
	return writeInto[WriteResponse](ctx, c, "ingress.entrypoint.set", "", w, nil, e)
}

// DeleteEntryPoint deletes an entry point.
func (c *Client) DeleteEntryPoint(ctx context.Context, name string, w WriteOptions) (*WriteResponse, error) {
	return writeInto[WriteResponse](ctx, c, "ingress.entrypoint.delete", name, w, nil, nil)
}

// TagPrefixes returns one page of the ingress's tag prefixes.
func (c *Client) TagPrefixes(ctx context.Context, q QueryOptions) ([]state.TagPrefix, QueryMeta, error) {
	return readInto[[]state.TagPrefix](ctx, c, "ingress.prefix.list", "", q, nil)
}

// SetTagPrefix adds or replaces a tag prefix.
func (c *Client) SetTagPrefix(ctx context.Context, p state.TagPrefix, w WriteOptions) (*WriteResponse, error) {
	return writeInto[WriteResponse](ctx, c, "ingress.prefix.set", "", w, nil, p)
}

// DeleteTagPrefix deletes a tag prefix.
func (c *Client) DeleteTagPrefix(ctx context.Context, name string, w WriteOptions) (*WriteResponse, error) {
	return writeInto[WriteResponse](ctx, c, "ingress.prefix.delete", name, w, nil, nil)
}

// TestIngress reports how the ingress proxy would route a request.
func (c *Client) TestIngress(ctx context.Context, req IngressQuestion, q QueryOptions) (IngressTest, QueryMeta, error) {
	return readInto[IngressTest](ctx, c, "ingress.test", "", q, url.Values{"url": {req.URL}, "method": {req.Method},
		"header": req.Headers, "client": {req.Client}, "local": {req.Local}})
}

// IngressLogs streams a node's access log. With Follow, the stream stays open until ctx is done. The caller must close
// the reader.
func (c *Client) IngressLogs(ctx context.Context, ref AgentRef, req IngressLogsRequest) (io.ReadCloser, error) {
	q := url.Values{"service": {req.Service}, "status": {req.Status}, "tail": {strconv.Itoa(req.Tail)},
		"follow": {strconv.FormatBool(req.Follow)}}
	return c.open(ctx, apiCall{route: "ingress.logs", namespace: req.Namespace, query: ref.query(q)})
}
