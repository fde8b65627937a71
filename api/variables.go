package api

import (
	"context"
	"net/url"
	"reflect"
	"strconv"
)

// VariableMetadata is a variable without what it says. Times are nanoseconds since the Unix epoch.
type VariableMetadata struct {
	Namespace   string
	Path        string
	Version     uint64 // how often it was written
	CreateIndex uint64
	ModifyIndex uint64
	CreateTime  int64
	ModifyTime  int64
}

// Variable is a variable with what it says.
type Variable struct {
	VariableMetadata
	Items map[string]string
	// StaleAllocations still have an older value. A read of the newest version sets it for callers who may read jobs.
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
			Response: reflect.TypeFor[[]VariableMetadata](), Doc: "list the variables, without what they say",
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
			Doc: "write a variable; with ?cas only if it has that ModifyIndex, 0 for a new one",
		},
		{
			Name: "variable.delete", Method: del, Path: "/v1/var/{id}",
			Capability: CapVariables, Scope: ScopeNamespace, Where: AtLeader, Write: true, Retry: true,
			Query:    []string{"cas"},
			Response: reflect.TypeFor[WriteResponse](), Doc: "remove a variable with all its versions",
		},
		{
			Name: "variable.history", Method: get, Path: "/v1/vars/history/{id}",
			Capability: CapVariables, Scope: ScopeNamespace, Where: AtLeader,
			Response: reflect.TypeFor[[]VariableMetadata](),
			Doc:      "list the versions of a variable that are kept, the newest first",
		},
		{
			Name: "variable.revert", Method: put, Path: "/v1/vars/revert/{id}",
			Capability: CapVariables, Scope: ScopeNamespace, Where: AtLeader, Write: true, Retry: true,
			Query:    []string{"version"},
			Response: reflect.TypeFor[Variable](),
			Doc:      "write an earlier version of a variable again; without ?version the one before",
		},
		{
			Name: "operator.keyring.rotate", Method: put, Path: "/v1/operator/keyring/rotate",
			Capability: CapOperatorWrite, Where: AtLeader, Write: true, Retry: true,
			Response: reflect.TypeFor[WriteResponse](),
			Doc:      "have a new key seal variables; what older ones have sealed stays readable",
		},
	}
}

// number is a query of one number, none for nil.
func number(name string, n *uint64) url.Values {
	q := url.Values{}
	if n != nil {
		q.Set(name, strconv.FormatUint(*n, 10))
	}
	return q
}

// Variables lists the variables, one page.
func (c *Client) Variables(ctx context.Context, q QueryOptions) ([]VariableMetadata, QueryMeta, error) {
	return readInto[[]VariableMetadata](ctx, c, "variable.list", "", q, nil)
}

// Variable reads a variable; of its versions the newest where version is nil.
func (c *Client) Variable(ctx context.Context, path string, version *uint64, q QueryOptions) (
	*Variable, QueryMeta, error,
) {
	return readInto[*Variable](ctx, c, "variable.read", path, q, number("version", version))
}

// PutVariable writes a variable. With cas, which may be 0 for none yet, only if its ModifyIndex is that.
func (c *Client) PutVariable(ctx context.Context, path string, items map[string]string, cas *uint64, w WriteOptions) (
	*Variable, error,
) {
	return writeInto[Variable](ctx, c, "variable.put", path, w, number("cas", cas), Variable{Items: items})
}

// DeleteVariable removes a variable with all its versions.
func (c *Client) DeleteVariable(ctx context.Context, path string, cas *uint64, w WriteOptions) (
	*WriteResponse, error,
) {
	return writeInto[WriteResponse](ctx, c, "variable.delete", path, w, number("cas", cas), nil)
}

// VariableHistory lists the versions of a variable that are kept, the newest first.
func (c *Client) VariableHistory(ctx context.Context, path string, q QueryOptions) (
	[]VariableMetadata, QueryMeta, error,
) {
	return readInto[[]VariableMetadata](ctx, c, "variable.history", path, q, nil)
}

// RevertVariable writes an earlier version of a variable again; the one before where version is nil.
func (c *Client) RevertVariable(ctx context.Context, path string, version *uint64, w WriteOptions) (*Variable, error) {
	return writeInto[Variable](ctx, c, "variable.revert", path, w, number("version", version), nil)
}

// RotateKeyring has a new key seal variables.
func (c *Client) RotateKeyring(ctx context.Context, w WriteOptions) (*WriteResponse, error) {
	return writeInto[WriteResponse](ctx, c, "operator.keyring.rotate", "", w, nil, nil)
}
