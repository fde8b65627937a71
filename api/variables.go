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

	Lock *VariableLock `json:",omitempty"` // set while the variable is locked

	// CurrentEnvFile is set in a list if the variable is an env file that the newest version of a job reads.
	CurrentEnvFile bool `json:",omitempty"`
}

// VariableLock is a lease on a variable. While it is held, a write must have its ID.
type VariableLock struct {
	ID        string // returned only to the holder
	TTL       string // time within which the holder must renew it; default "15s"
	LockDelay string // how long it still excludes others after it has expired; default "15s"
}

// Variable is a variable with its items.
type Variable struct {
	VariableMetadata
	Items map[string]string
	// StaleAllocations lists allocations that still use an older value. It is set when a caller who may read jobs reads
	// the latest version.
	StaleAllocations []StaleAllocation `json:",omitempty"`
	// Dropped lists the names of the items that a write removed, if the caller may read the variable.
	Dropped []string `json:",omitempty"`
}

// VariablePatch changes some items of a variable and keeps the others.
type VariablePatch struct {
	Set    map[string]string `json:",omitempty"`
	Remove []string          `json:",omitempty"` // names that the variable does not have are an error
}

// VariableComparison tells how a variable differs from the items of a request, without any value.
type VariableComparison struct {
	Version     uint64   // 0 if the variable does not exist
	ModifyIndex uint64   // likewise
	Names       []string `json:",omitempty"` // of all stored items, sorted
	Changed     []string `json:",omitempty"` // those of Names that have another value in the request
}

// StaleAllocation is an allocation that has not applied the current value of a variable.
type StaleAllocation struct {
	ID       string
	Name     string
	JobID    string
	NodeName string
}

// VariableInfo describes the path of a variable without revealing its items. The variable need not exist.
type VariableInfo struct {
	Capabilities []string       // those of list, read, write and destroy that the caller has for the path
	Jobs         []VariableUser `json:",omitempty"` // omitted if the caller may not read jobs
	JobsHidden   bool           `json:",omitempty"` // the caller may not read jobs
}

// VariableUser is a job that uses a variable.
type VariableUser struct {
	JobID       string
	Allocations int      // number of live allocations that depend on the variable
	ChangeModes []string `json:",omitempty"` // how they apply a new value: restart, signal or script
}

func variableRoutes() []Route {
	return []Route{
		{
			Name: "variable.list", Method: get, Path: "/v1/vars",
			Capability: CapVariables, Scope: ScopeFilter, Where: AtLeader, Blocking: true, List: true,
			Response: reflect.TypeFor[[]VariableMetadata](), Doc: "list variables, without their items",
		},
		{
			Name: "variable.read", Method: get, Path: "/v1/var/{id}",
			Capability: CapVariables, Scope: ScopeNamespace, Where: AtLeader, Blocking: true,
			Query:    []string{"version"},
			Response: reflect.TypeFor[Variable](), Doc: "read a variable; ?version reads an earlier version",
		},
		{
			Name: "variable.put", Method: put, Path: "/v1/var/{id}",
			Capability: CapVariables, Scope: ScopeNamespace, Where: AtLeader, Write: true, Retry: true,
			Query:   []string{"cas", "lock-acquire", "lock-renew", "lock-release"},
			Request: reflect.TypeFor[Variable](), Response: reflect.TypeFor[Variable](),
			Doc: "write a variable; ?cas requires a matching ModifyIndex, or 0 for a new variable",
		},
		{
			Name: "variable.patch", Method: put, Path: "/v1/vars/patch/{id}",
			Capability: CapVariables, Scope: ScopeNamespace, Where: AtLeader, Write: true, Retry: true,
			Query:   []string{"cas"},
			Request: reflect.TypeFor[VariablePatch](), Response: reflect.TypeFor[VariableMetadata](),
			Doc: "set or remove items of a variable and keep the others; requires only write access",
		},
		{
			Name: "variable.compare", Method: put, Path: "/v1/vars/compare/{id}",
			Capability: CapSubmitJob, Scope: ScopeNamespace, Where: AtLeader, Retry: true,
			Request: reflect.TypeFor[Variable](), Response: reflect.TypeFor[VariableComparison](),
			Doc: "list the names of a variable's items, and those whose values differ from the request's",
		},
		{
			Name: "variable.env-file", Method: put, Path: "/v1/vars/env-file/{id}",
			Capability: CapSubmitJob, Scope: ScopeNamespace, Where: AtLeader, Write: true, Retry: true,
			Request: reflect.TypeFor[Variable](), Response: reflect.TypeFor[VariableMetadata](),
			Doc: "find or create a variable with these items for a job's next version, and delete the obsolete ones",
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
			Name: "variable.info", Method: get, Path: "/v1/vars/info/{id}",
			Capability: CapVariables, Scope: ScopeNamespace, Where: AtLeader, Response: reflect.TypeFor[VariableInfo](),
			Doc: "list the caller's capabilities for the path of a variable, and the jobs that a change affects",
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
			Doc:      "rotate the keys that encrypt variables and sign workload identities",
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

// PatchVariable changes items of a variable atomically, and creates it if necessary. cas is as for PutVariable.
func (c *Client) PatchVariable(ctx context.Context, path string, patch VariablePatch, cas *uint64, w WriteOptions) (
	*VariableMetadata, error,
) {
	return writeInto[VariableMetadata](ctx, c, "variable.patch", path, w, uintQuery("cas", cas), patch)
}

// CompareVariable compares items with those of a variable, which need not exist. It changes nothing.
func (c *Client) CompareVariable(ctx context.Context, path string, items map[string]string, w WriteOptions) (
	*VariableComparison, error,
) {
	return writeInto[VariableComparison](ctx, c, "variable.compare", path, w, nil, Variable{Items: items})
}

// StoreEnvFile returns a variable with the given items for the next version of a job. It changes no variable that a
// stored version reads.
func (c *Client) StoreEnvFile(ctx context.Context, jobID string, items map[string]string, w WriteOptions) (
	*VariableMetadata, error,
) {
	return writeInto[VariableMetadata](ctx, c, "variable.env-file", jobID, w, nil, Variable{Items: items})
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

// VariableInfo returns the caller's capabilities for a path, and the jobs that use the variable.
func (c *Client) VariableInfo(ctx context.Context, path string, q QueryOptions) (*VariableInfo, QueryMeta, error) {
	return readInto[*VariableInfo](ctx, c, "variable.info", path, q, nil)
}

// RevertVariable writes an earlier version of a variable as a new version. If version is nil, it uses the previous one.
func (c *Client) RevertVariable(ctx context.Context, path string, version *uint64, w WriteOptions) (*Variable, error) {
	return writeInto[Variable](ctx, c, "variable.revert", path, w, uintQuery("version", version), nil)
}

// RotateKeyring rotates the keys that encrypt variables and sign workload identities.
func (c *Client) RotateKeyring(ctx context.Context, w WriteOptions) (*WriteResponse, error) {
	return writeInto[WriteResponse](ctx, c, "operator.keyring.rotate", "", w, nil, nil)
}
