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
}

// IngressAddress is a floating IP, which nodes configure as ingress.address.
type IngressAddress struct {
	Address  string
	NodeID   string `json:",omitempty"` // the node that holds the address; empty during a failover
	NodeName string `json:",omitempty"`
}

// IngressQuestion describes a hypothetical external request for TestIngress.
type IngressQuestion struct {
	URL     string   // the scheme defaults to http
	Method  string   // defaults to GET
	Headers []string // "Name: value"
	Client  string   // the client's IP address; empty if unknown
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
			Name: "ingress.test", Method: get, Path: "/v1/ingress/test",
			Capability: CapReadJob, Scope: ScopeFilter, Where: AtLeader, Stale: true,
			Query:    []string{"url", "method", "header", "client"},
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

// TestIngress reports how the ingress proxy would route a request.
func (c *Client) TestIngress(ctx context.Context, req IngressQuestion, q QueryOptions) (IngressTest, QueryMeta, error) {
	return readInto[IngressTest](ctx, c, "ingress.test", "", q, url.Values{"url": {req.URL}, "method": {req.Method},
		"header": req.Headers, "client": {req.Client}})
}

// IngressLogs streams a node's access log. With Follow, the stream stays open until ctx is done. The caller must close
// the reader.
func (c *Client) IngressLogs(ctx context.Context, ref AgentRef, req IngressLogsRequest) (io.ReadCloser, error) {
	q := url.Values{"service": {req.Service}, "status": {req.Status}, "tail": {strconv.Itoa(req.Tail)},
		"follow": {strconv.FormatBool(req.Follow)}}
	return c.open(ctx, apiCall{route: "ingress.logs", namespace: req.Namespace, query: ref.query(q)})
}
