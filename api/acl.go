package api

import (
	"context"
	"net/url"
	"reflect"
	"strings"
	"time"

	"github.com/drover-io/drover/state"
)

// ACLPolicyView is a user-defined or built-in ACL policy.
type ACLPolicyView struct {
	state.ACLPolicy
	BuiltIn bool // part of every cluster, cannot be changed
}

// ACLTokenView is a token without its secret.
type ACLTokenView struct {
	AccessorID     string
	Name           string
	Type           string // state.TokenClient or state.TokenManagement
	Policies       []string
	Roles          []string
	CreateTime     time.Time
	ExpirationTime *time.Time `json:",omitempty"` // nil if the token never expires
	CreateIndex    uint64
	ModifyIndex    uint64
	// DeletedPolicies are those of Policies that do not exist. They apply again if they are created again.
	DeletedPolicies []string `json:",omitempty"`
	// RenewalPeriod is the lifetime that each renewal grants; 0 for a token that cannot be renewed.
	RenewalPeriod time.Duration `json:",omitempty"`
	Global        bool          `json:",omitempty"` // as in ACLTokenRequest
	StoredSecret  string        `json:",omitempty"` // set with ?secret, for a token that was created with StoreSecret

	// Issuer and Subject are set if the token derives from single sign-on. It ends with that login.
	Issuer  string `json:",omitempty"`
	Subject string `json:",omitempty"`
}

// ACLTokenRequest creates a token or updates its permissions.
type ACLTokenRequest struct {
	Name          string
	Type          string // state.TokenClient (default) or state.TokenManagement
	Policies      []string
	Roles         []string
	ExpirationTTL time.Duration // 0 if the token never expires

	Global bool `json:",omitempty"` // has no effect; stored for Nomad's clients
	// StoreSecret stores the secret in encrypted form, so that callers who can create tokens can read it again.
	StoreSecret bool `json:",omitempty"`
}

// NewACLToken is a newly created token. Its secret cannot be retrieved again, unless it is stored.
type NewACLToken struct {
	ACLTokenView
	SecretID string
}

// ACLSelf describes the caller's identity and permissions.
type ACLSelf struct {
	ACLTokenView          // AccessorID is empty without a token
	Management   bool     // the caller has every permission
	Capabilities []string // in the request's namespace, plus the cluster-wide ones
	Namespaces   []string // namespaces in which the caller has any permission
	Open         bool     // the cluster does not enforce access control

	WritesVariable bool `json:",omitempty"` // the caller may write the variable at the path in ?variable
}

func aclRoutes() []Route {
	return []Route{
		{
			Name: "acl.policy.list", Method: get, Path: "/v1/acl/policies",
			Capability: CapACLRead, Where: AtLeader, Stale: true, List: true,
			Response: reflect.TypeFor[[]ACLPolicyView](), Doc: "list ACL policies, including the built-in ones",
		},
		{
			Name: "acl.policy.read", Method: get, Path: "/v1/acl/policy/{id}",
			Capability: CapACLRead, Where: AtLeader, Stale: true,
			Query: []string{"rules"}, Response: reflect.TypeFor[ACLPolicyView](),
			Doc: "read a policy; ?rules adds it as a policy file",
		},
		{
			Name: "acl.policy.put", Method: put, Path: "/v1/acl/policy/{id}",
			Capability: CapACLWrite, Where: AtLeader, Write: true, Retry: true,
			Request: reflect.TypeFor[state.ACLPolicy](), Response: reflect.TypeFor[WriteResponse](),
			Doc: "create or replace a policy, from its fields or from the policy file in Rules",
		},
		{
			Name: "acl.policy.delete", Method: del, Path: "/v1/acl/policy/{id}",
			Capability: CapACLWrite, Where: AtLeader, Write: true, Retry: true,
			Response: reflect.TypeFor[WriteResponse](),
			Doc:      "delete a policy; tokens and roles lose the permissions that it granted",
		},
		{
			Name: "acl.role.list", Method: get, Path: "/v1/acl/roles",
			Capability: CapACLRead, Where: AtLeader, Stale: true, List: true,
			Response: reflect.TypeFor[[]state.ACLRole](), Doc: "list roles",
		},
		{
			Name: "acl.role.read", Method: get, Path: "/v1/acl/role/{id}",
			Capability: CapACLRead, Where: AtLeader, Stale: true,
			Response: reflect.TypeFor[state.ACLRole](), Doc: "read a role",
		},
		{
			Name: "acl.role.put", Method: put, Path: "/v1/acl/role/{id}",
			Capability: CapACLWrite, Where: AtLeader, Write: true, Retry: true,
			Request: reflect.TypeFor[state.ACLRole](), Response: reflect.TypeFor[WriteResponse](),
			Doc: "create or replace a role",
		},
		{
			Name: "acl.role.delete", Method: del, Path: "/v1/acl/role/{id}",
			Capability: CapACLWrite, Where: AtLeader, Write: true, Retry: true,
			Response: reflect.TypeFor[WriteResponse](),
			Doc:      "delete a role; tokens lose the permissions that it granted",
		},
	}
}

func aclTokenRoutes() []Route {
	return []Route{
		{
			Name: "acl.token.list", Method: get, Path: "/v1/acl/tokens",
			Capability: CapACLRead, Where: AtLeader, Stale: true, List: true,
			Response: reflect.TypeFor[[]ACLTokenView](), Doc: "list tokens, without their secrets",
		},
		{
			Name: "acl.token.create", Method: put, Path: "/v1/acl/token",
			Capability: CapACLWrite, Where: AtLeader, Write: true,
			Request: reflect.TypeFor[ACLTokenRequest](), Response: reflect.TypeFor[NewACLToken](),
			Doc: "create a token; its secret is returned only in this response",
		},
		{
			Name: "acl.token.read", Method: get, Path: "/v1/acl/token/{id}",
			Capability: CapACLRead, Where: AtLeader, Stale: true,
			Query:    []string{"secret"},
			Response: reflect.TypeFor[ACLTokenView](), Doc: "read a token by its accessor ID",
		},
		{
			Name: "acl.token.update", Method: put, Path: "/v1/acl/token/{id}",
			Capability: CapACLWrite, Where: AtLeader, Write: true, Retry: true,
			Request: reflect.TypeFor[ACLTokenRequest](), Response: reflect.TypeFor[WriteResponse](),
			Doc: "change a token's name, policies and roles",
		},
		{
			Name: "acl.token.revoke", Method: del, Path: "/v1/acl/token/{id}",
			Capability: CapACLWrite, Where: AtLeader, Write: true, Retry: true,
			Response: reflect.TypeFor[WriteResponse](),
			Doc:      "revoke a token; its open requests are closed within a second",
		},
		revokeUserRoute(),
		{
			Name: "acl.self", Method: get, Path: "/v1/acl/token/self",
			Capability: CapStatus, Where: AtLeader, Stale: true, Query: []string{"variable"},
			Response: reflect.TypeFor[ACLSelf](), Doc: "read the caller's identity and permissions",
		},
	}
}

// ACLPolicies returns one page of policies.
func (c *Client) ACLPolicies(ctx context.Context, q QueryOptions) ([]ACLPolicyView, QueryMeta, error) {
	return readInto[[]ACLPolicyView](ctx, c, "acl.policy.list", "", q, nil)
}

// ACLPolicy reads a policy.
func (c *Client) ACLPolicy(ctx context.Context, name string, q QueryOptions) (*ACLPolicyView, QueryMeta, error) {
	return readInto[*ACLPolicyView](ctx, c, "acl.policy.read", name, q, nil)
}

// PutACLPolicy creates or replaces a policy.
func (c *Client) PutACLPolicy(ctx context.Context, p *state.ACLPolicy, w WriteOptions) (*WriteResponse, error) {
	return writeInto[WriteResponse](ctx, c, "acl.policy.put", p.Name, w, nil, p)
}

// DeleteACLPolicy deletes a policy.
func (c *Client) DeleteACLPolicy(ctx context.Context, name string, w WriteOptions) (*WriteResponse, error) {
	return writeInto[WriteResponse](ctx, c, "acl.policy.delete", name, w, nil, nil)
}

// ACLRoles returns one page of roles.
func (c *Client) ACLRoles(ctx context.Context, q QueryOptions) ([]state.ACLRole, QueryMeta, error) {
	return readInto[[]state.ACLRole](ctx, c, "acl.role.list", "", q, nil)
}

// ACLRole reads a role.
func (c *Client) ACLRole(ctx context.Context, name string, q QueryOptions) (*state.ACLRole, QueryMeta, error) {
	return readInto[*state.ACLRole](ctx, c, "acl.role.read", name, q, nil)
}

// PutACLRole creates or replaces a role.
func (c *Client) PutACLRole(ctx context.Context, r *state.ACLRole, w WriteOptions) (*WriteResponse, error) {
	return writeInto[WriteResponse](ctx, c, "acl.role.put", r.Name, w, nil, r)
}

// DeleteACLRole deletes a role.
func (c *Client) DeleteACLRole(ctx context.Context, name string, w WriteOptions) (*WriteResponse, error) {
	return writeInto[WriteResponse](ctx, c, "acl.role.delete", name, w, nil, nil)
}

// ACLTokens returns one page of tokens.
func (c *Client) ACLTokens(ctx context.Context, q QueryOptions) ([]ACLTokenView, QueryMeta, error) {
	return readInto[[]ACLTokenView](ctx, c, "acl.token.list", "", q, nil)
}

// ACLToken reads a token.
func (c *Client) ACLToken(ctx context.Context, accessorID string, q QueryOptions) (*ACLTokenView, QueryMeta, error) {
	return readInto[*ACLTokenView](ctx, c, "acl.token.read", accessorID, q, nil)
}

// CreateACLToken creates a token.
func (c *Client) CreateACLToken(ctx context.Context, req *ACLTokenRequest) (*NewACLToken, error) {
	return writeInto[NewACLToken](ctx, c, "acl.token.create", "", WriteOptions{}, nil, req)
}

// UpdateACLToken changes a token's name, policies and roles.
func (c *Client) UpdateACLToken(
	ctx context.Context, accessorID string, req *ACLTokenRequest, w WriteOptions,
) (*WriteResponse, error) {
	return writeInto[WriteResponse](ctx, c, "acl.token.update", accessorID, w, nil, req)
}

// RevokeACLToken revokes a token.
func (c *Client) RevokeACLToken(ctx context.Context, accessorID string, w WriteOptions) (*WriteResponse, error) {
	return writeInto[WriteResponse](ctx, c, "acl.token.revoke", accessorID, w, nil, nil)
}

// ACLSelf returns the identity and permissions of the client.
func (c *Client) ACLSelf(ctx context.Context, q QueryOptions) (*ACLSelf, QueryMeta, error) {
	return readInto[*ACLSelf](ctx, c, "acl.self", "", q, nil)
}

// MayWriteVariable reports whether the caller has the permission to write a variable.
func (c *Client) MayWriteVariable(ctx context.Context, path string, q QueryOptions) (bool, error) {
	self, _, err := readInto[*ACLSelf](ctx, c, "acl.self", "", q, url.Values{"variable": {path}})
	return err == nil && self.WritesVariable, err
}

// ScopedPolicy returns the name of a built-in policy that is limited to one namespace: "developer@shop".
func ScopedPolicy(policy, namespace string) string { return policy + "@" + namespace }

// PolicyScope returns the namespace that a policy's name limits it to, or "".
func PolicyScope(name string) string {
	_, namespace, _ := strings.Cut(name, "@")
	return namespace
}

// RevokeUserRequest names the user whose access is revoked.
type RevokeUserRequest struct {
	Name string // of their tokens and invitations
	// SSO lets Name also select a single sign-on in another case, or by the name that its issuer has not verified. If
	// that selects several users, the request fails with ErrConflict.
	SSO bool `json:",omitempty"`
}

// RevokedUser lists what was valid when it was revoked.
type RevokedUser struct {
	Name        string
	Tokens      []ACLTokenView // includes web UI sessions and login links
	Invitations []InvitationView
	// Similar names the users of single sign-on who keep their access, but whose unverified name or address is Name.
	Similar []string `json:",omitempty"`
}

func revokeUserRoute() Route {
	return Route{
		Name: "acl.user.revoke", Method: put, Path: "/v1/acl/user/revoke",
		Capability: CapACLWrite, Where: AtLeader, Write: true,
		Request: reflect.TypeFor[RevokeUserRequest](), Response: reflect.TypeFor[RevokedUser](),
		Doc: "revoke all tokens, sessions and invitations of a user; open requests are closed within a second",
	}
}

// RevokeUser atomically revokes all tokens, sessions and invitations of a user. It returns ErrNotFound if there are
// none.
func (c *Client) RevokeUser(ctx context.Context, name string, w WriteOptions) (*RevokedUser, error) {
	return writeInto[RevokedUser](ctx, c, "acl.user.revoke", "", w, nil, RevokeUserRequest{Name: name})
}

// RevokeSSOUser is RevokeUser with RevokeUserRequest.SSO.
func (c *Client) RevokeSSOUser(ctx context.Context, name string, w WriteOptions) (*RevokedUser, error) {
	return writeInto[RevokedUser](ctx, c, "acl.user.revoke", "", w, nil, RevokeUserRequest{Name: name, SSO: true})
}
