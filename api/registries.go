package api

import (
	"context"
	"net/netip"
	"reflect"

	"github.com/drover-io/drover/state"
)

// RegistryCredentials authenticate to a registry.
type RegistryCredentials struct {
	Username string
	Password string
}

// RegistryLoginView describes a stored login, without its password.
type RegistryLoginView struct {
	Namespace  string
	Host       string
	Username   string
	ModifyTime int64 // nanoseconds since the Unix epoch
	// Locked is set for a login that was restored from another cluster's snapshot without its encryption key.
	Locked bool `json:",omitempty"`
}

// RegistryLoginResponse is the result of storing a login.
type RegistryLoginResponse struct {
	Namespace string
	Host      string // as in image names
	Warnings  []string
}

// JobPinRequest asks for the digests with which jobs should be planned and registered.
type JobPinRequest struct {
	Jobs []*state.Job
	Pin  string `json:",omitempty"` // a Pin constant; empty means PinAuto
	// Stack names the stack of the jobs. With PinKeep, a tag that is new to a job gets the digest that the stack runs.
	Stack string `json:",omitempty"`
	// Project is the ID of a Compose project whose services keep their builds, so their tags need not resolve.
	Project string `json:",omitempty"`
	// Group and Task select the only task to pin. It does not keep its digest if the registry cannot be reached.
	Group string `json:",omitempty"`
	Task  string `json:",omitempty"`
	// Variables will be stored together with the jobs. For auth blocks, they take precedence over the stored ones.
	Variables []Variable `json:",omitempty"`
	// Logins will be stored together with the jobs, except where a namespace is logged in as another user.
	Logins []PendingLogin `json:",omitempty"`
}

// PendingLogin is a login that has not been stored yet.
type PendingLogin struct {
	Namespace string
	Host      string
	RegistryCredentials
}

// JobPinResponse holds the pins of each job, in the order of the request. ApplyPins writes them into a job.
type JobPinResponse struct {
	Pins     [][]ImagePin
	Warnings []string
}

// NodeLoginRequest requests a login on behalf of an allocation on the node.
type NodeLoginRequest struct {
	NodeID  string
	AllocID string
	Host    string
}

// NodeRegistryRequest makes a node query a registry with its own configuration.
type NodeRegistryRequest struct {
	Question ImageQuestion

	// Confined forbids connections to Pods, and to Nodes except for the registry's own port if that is not protected.
	Confined       bool
	Pods           netip.Prefix
	Nodes          []netip.Addr
	ProtectedPorts []uint16
}

func registryRoutes() []Route {
	return []Route{
		{
			Name: "job.pin", Method: put, Path: "/v1/jobs/pin",
			Capability: CapSubmitJob, Scope: ScopeObject, Where: AtLeader, Retry: true, AnyNamespace: true,
			MaxBody: state.MaxAppliedBytes, Concurrency: 16,
			Request: reflect.TypeFor[JobPinRequest](), Response: reflect.TypeFor[JobPinResponse](),
			Doc: "resolve the image tags of jobs with their own credentials",
		},
		{
			Name: "registry.list", Method: get, Path: "/v1/registries",
			Capability: CapReadJob, Scope: ScopeFilter, Where: AtLeader, Stale: true, List: true,
			Response: reflect.TypeFor[[]RegistryLoginView](), Doc: "list registry logins, without their passwords",
		},
		{ // idempotent, and not a Write because a registry can take longer than LeaderWait
			Name: "registry.login", Method: put, Path: "/v1/registry/{id}",
			Capability: CapSubmitJob, Scope: ScopeNamespace, Where: AtLeader, Retry: true, Concurrency: 16,
			Request: reflect.TypeFor[RegistryCredentials](), Response: reflect.TypeFor[RegistryLoginResponse](),
			Doc: "try a login at a registry, and store it for the namespace",
		},
		{
			Name: "registry.logout", Method: del, Path: "/v1/registry/{id}",
			Capability: CapSubmitJob, Scope: ScopeNamespace, Where: AtLeader, Write: true, Retry: true,
			Response: reflect.TypeFor[WriteResponse](), Doc: "remove the namespace's login for a registry",
		},
		{
			Name: "node-protocol.registry.login", Method: put, Path: "/v1/node-protocol/registry/login", Peer: PeerSelf,
			Capability: CapNode, Where: AtLeader, Retry: true, Concurrency: 1024,
			Request: reflect.TypeFor[NodeLoginRequest](), Response: reflect.TypeFor[RegistryCredentials](),
			Doc: "read a registry login on behalf of an allocation on the node",
		},
		{
			Name: "node-protocol.registry.query", Method: put, Path: "/v1/node-protocol/registry/query",
			Peer: PeerServer, Capability: CapServer, Where: Here, Retry: true,
			Request: reflect.TypeFor[NodeRegistryRequest](), Response: reflect.TypeFor[ImageAnswer](),
			Doc: "resolve a tag or try a login from this node",
		},
	}
}

// PinJobs resolves the image tags of jobs. It fails if a registry denies knowing one.
func (c *Client) PinJobs(ctx context.Context, req *JobPinRequest) (*JobPinResponse, error) {
	return callInto[JobPinResponse](ctx, c, apiCall{route: "job.pin", namespace: AllNamespaces, body: req})
}

// RegistryLogins returns one page of registry logins.
func (c *Client) RegistryLogins(ctx context.Context, q QueryOptions) ([]RegistryLoginView, QueryMeta, error) {
	return readInto[[]RegistryLoginView](ctx, c, "registry.list", "", q, nil)
}

// RegistryLogin stores a login for a namespace if the registry accepts it.
func (c *Client) RegistryLogin(
	ctx context.Context, host string, login RegistryCredentials, w WriteOptions,
) (*RegistryLoginResponse, error) {
	x := apiCall{route: "registry.login", id: host, namespace: w.Namespace, body: login}
	return callInto[RegistryLoginResponse](ctx, c, x)
}

// RegistryLogout removes a namespace's login for a registry.
func (c *Client) RegistryLogout(ctx context.Context, host string, w WriteOptions) (*WriteResponse, error) {
	return writeInto[WriteResponse](ctx, c, "registry.logout", host, w, nil, nil)
}

// NodeRegistryLogin reads a login for an allocation of this node. The result is empty if the namespace has none.
func (c *Client) NodeRegistryLogin(ctx context.Context, req *NodeLoginRequest) (*RegistryCredentials, error) {
	return callInto[RegistryCredentials](ctx, c, apiCall{route: "node-protocol.registry.login", body: req})
}

// NodeQueryRegistry makes another agent query a registry.
func (c *Client) NodeQueryRegistry(ctx context.Context, req *NodeRegistryRequest) (*ImageAnswer, error) {
	return callInto[ImageAnswer](ctx, c, apiCall{route: "node-protocol.registry.query", body: req})
}
