package api

import (
	"context"
	"reflect"

	"github.com/drover-io/drover/state"
)

// NamespaceView is a namespace with its job count.
type NamespaceView struct {
	Name        string
	Description string
	Meta        map[string]string
	Jobs        int // number of jobs that have not finished
	CreateIndex uint64
	ModifyIndex uint64

	Capabilities          *state.NamespaceCapabilities `json:",omitempty"`
	NodePoolConfiguration *state.NamespaceNodePools    `json:",omitempty"`
	Ingress               *state.NamespaceIngress      `json:",omitempty"`

	Quota    string `json:",omitempty"`
	Isolated bool   `json:",omitempty"`
	// ShortNames is nil unless an operator has decided; see state.Namespace.
	ShortNames *bool `json:",omitempty"`
	// Warnings reports a quota that does not exist, and jobs that violate a limit that was set after they were
	// registered. It is omitted in lists.
	Warnings []string `json:",omitempty"`
}

func namespaceRoutes() []Route {
	return []Route{
		{
			Name: "namespace.list", Method: get, Path: "/v1/namespaces",
			Capability: CapListJobs, Scope: ScopeFilter, Where: AtLeader, Stale: true, List: true, AnyNamespace: true,
			Response: reflect.TypeFor[[]NamespaceView](), Doc: "list the namespaces in which the caller may list jobs",
		},
		{
			Name: "namespace.read", Method: get, Path: "/v1/namespace/{id}",
			Capability: CapListJobs, Scope: ScopeObject, Where: AtLeader, Stale: true,
			Response: reflect.TypeFor[NamespaceView](), Doc: "read a namespace",
		},
		{
			Name: "namespace.put", Method: put, Path: "/v1/namespace/{id}",
			Capability: CapOperatorWrite, Where: AtLeader, Write: true, Retry: true,
			Request: reflect.TypeFor[state.Namespace](), Response: reflect.TypeFor[WriteResponse](),
			Doc: "create or update a namespace",
		},
		{
			Name: "namespace.delete", Method: del, Path: "/v1/namespace/{id}",
			Capability: CapOperatorWrite, Where: AtLeader, Write: true, Retry: true,
			Response: reflect.TypeFor[WriteResponse](), Doc: "delete a namespace that has no jobs",
		},
	}
}

// Namespaces returns one page of namespaces.
func (c *Client) Namespaces(ctx context.Context, q QueryOptions) ([]NamespaceView, QueryMeta, error) {
	return readInto[[]NamespaceView](ctx, c, "namespace.list", "", q, nil)
}

// Namespace reads a namespace.
func (c *Client) Namespace(ctx context.Context, name string, q QueryOptions) (*NamespaceView, QueryMeta, error) {
	return readInto[*NamespaceView](ctx, c, "namespace.read", name, q, nil)
}

// PutNamespace creates or updates a namespace. Without n.Isolated, a new one is isolated, and an existing one keeps its
// setting.
func (c *Client) PutNamespace(ctx context.Context, n *state.Namespace, w WriteOptions) (*WriteResponse, error) {
	return writeInto[WriteResponse](ctx, c, "namespace.put", n.Name, w, nil, n)
}

// PutOpenNamespace is like PutNamespace, but turns isolation off.
func (c *Client) PutOpenNamespace(ctx context.Context, n *state.Namespace, w WriteOptions) (*WriteResponse, error) {
	explicit := struct {
		*state.Namespace
		Isolated bool
	}{n, false}
	return writeInto[WriteResponse](ctx, c, "namespace.put", n.Name, w, nil, explicit)
}

// DeleteNamespace deletes a namespace without jobs.
func (c *Client) DeleteNamespace(ctx context.Context, name string, w WriteOptions) (*WriteResponse, error) {
	return writeInto[WriteResponse](ctx, c, "namespace.delete", name, w, nil, nil)
}
