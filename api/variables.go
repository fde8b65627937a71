package api

import (
	"context"
	"net/url"
	"reflect"
	"strconv"
)

// VariableMetadata is a variable without its items. Times are nanoseconds since the Unix epoch.
type VariableMetadata struct {
	Namespace   string
	Path        string
	Version     uint64 // number of writes
	CreateIndex uint64
	ModifyIndex uint64
	CreateTime  int64
	ModifyTime  int64
}

// Variable is a variable with its items.
type Variable struct {
	VariableMetadata
	Items map[string]string
	// StaleAllocations lists allocations that still use an older value. It is set when a caller who may read jobs reads
	// the latest version.
	StaleAllocations []StaleAllocation `json:",omitempty"`
}

// StaleAllocation is an allocation that has not applied the current value of a variable.
type StaleAllocation struct {
	ID       string
	Name     string
	JobID    string
	NodeName string
}

func variableRoutes() []Route {
	return []Route{
		{
			Name: "variable.list", Method: get, Path: "/v1/vars",
			Capability: CapVariables, Scope: ScopeFilter, Where: AtLeader, List: true,
			Response: reflect.TypeFor[[]VariableMetadata](), Doc: "list variables, without their items",
		},
		{
			Name: "variable.read", Method: get, Path: "/v1/var/{id}",
			Capability: CapVariables, Scope: ScopeNamespace, Where: AtLeader, Query: []string{"version"},
			Response: reflect.TypeFor[Variable](), Doc: "read a variable; ?version reads an earlier version",
		},
		{
			Name: "variable.put", Method: put, Path: "/v1/var/{id}",
			Capability: CapVariables, Scope: ScopeNamespace, Where: AtLeader, Write: true, Retry: true,
			Query:   []string{"cas"},
			Request: reflect.TypeFor[Variable](), Response: reflect.TypeFor[Variable](),
			Doc: "write a variable; ?cas requires a matching ModifyIndex, or 0 for a new variable",
		},
		{
			Name: "variable.delete", Method: del, Path: "/v1/var/{id}",
			Capability: CapVariables, Scope: ScopeNamespace, Where: AtLeader, Write: true, Retry: true,
			Query:    []string{"cas"},
			Response: reflect.TypeFor[WriteResponse](), Doc: "delete a variable and all its versions",
		},
		{
			Name: "variable.history", Method: get, Path: "/v1/vars/history/{id}",
			Capability: CapVariables, Scope: ScopeNamespace, Where: AtLeader,
			Response: reflect.TypeFor[[]VariableMetadata](),
			Doc:      "list the stored versions of a variable, newest first",
		},
		{
			Name: "variable.revert", Method: put, Path: "/v1/vars/revert/{id}",
			Capability: CapVariables, Scope: ScopeNamespace, Where: AtLeader, Write: true, Retry: true,
			Query:    []string{"version"},
			Response: reflect.TypeFor[Variable](),
			Doc:      "revert a variable to ?version, by default the previous one",
		},
		{
			Name: "operator.keyring.rotate", Method: put, Path: "/v1/operator/keyring/rotate",
			Capability: CapOperatorWrite, Where: AtLeader, Write: true, Retry: true,
			Response: reflect.TypeFor[WriteResponse](),
			Doc:      "rotate the key that encrypts variables; existing variables stay readable",
		},
	}
}

// uintQuery returns a query with one numeric parameter, or an empty query if n is nil.
func uintQuery(name string, n *uint64) url.Values {
	q := url.Values{}
	if n != nil {
		q.Set(name, strconv.FormatUint(*n, 10))
	}
	return q
}

// Variables returns one page of variables.
func (c *Client) Variables(ctx context.Context, q QueryOptions) ([]VariableMetadata, QueryMeta, error) {
	return readInto[[]VariableMetadata](ctx, c, "variable.list", "", q, nil)
}

// Variable reads a version of a variable, or the latest if version is nil.
func (c *Client) Variable(ctx context.Context, path string, version *uint64, q QueryOptions) (
	*Variable, QueryMeta, error,
) {
	return readInto[*Variable](ctx, c, "variable.read", path, q, uintQuery("version", version))
}

// PutVariable writes a variable. If cas is not nil, it must equal the stored ModifyIndex, or be 0 for a new variable.
func (c *Client) PutVariable(ctx context.Context, path string, items map[string]string, cas *uint64, w WriteOptions) (
	*Variable, error,
) {
	return writeInto[Variable](ctx, c, "variable.put", path, w, uintQuery("cas", cas), Variable{Items: items})
}

// DeleteVariable deletes a variable and all its versions.
func (c *Client) DeleteVariable(ctx context.Context, path string, cas *uint64, w WriteOptions) (
	*WriteResponse, error,
) {
	return writeInto[WriteResponse](ctx, c, "variable.delete", path, w, uintQuery("cas", cas), nil)
}

// VariableHistory lists the stored versions of a variable, newest first.
func (c *Client) VariableHistory(ctx context.Context, path string, q QueryOptions) (
	[]VariableMetadata, QueryMeta, error,
) {
	return readInto[[]VariableMetadata](ctx, c, "variable.history", path, q, nil)
}

// RevertVariable writes an earlier version of a variable as a new version. If version is nil, it uses the previous one.
func (c *Client) RevertVariable(ctx context.Context, path string, version *uint64, w WriteOptions) (*Variable, error) {
	return writeInto[Variable](ctx, c, "variable.revert", path, w, uintQuery("version", version), nil)
}

// RotateKeyring rotates the key that encrypts variables.
func (c *Client) RotateKeyring(ctx context.Context, w WriteOptions) (*WriteResponse, error) {
	return writeInto[WriteResponse](ctx, c, "operator.keyring.rotate", "", w, nil, nil)
}
