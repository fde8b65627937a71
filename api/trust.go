package api

import (
	"context"
	"reflect"
	"time"
)

// EnrolRequest is what an invited node says to become a member.
type EnrolRequest struct {
	Invitation string // its ID
	Secret     []byte
	NodeID     string
	Name       string
	PublicKey  []byte // DER
	Role       string // that it asks for: state.RoleAny, RoleServer or RoleWorker
	ClusterID  string // that it belonged to before, "" for none
	Pool       string `json:",omitempty"` // node pool that it asks for; "" for that of the invitation
}

// KeysRequest asks for a member's part of the cluster's present keys.
type KeysRequest struct {
	NodeID    string
	Name      string
	PublicKey []byte // DER
	Server    bool   // the agent is a server: counts for nodes of a cluster that is being secured
	Has       uint64 // MemberKeys.Keys of what it has; 0 for nothing
	WebKey    []byte // public, DER: by which it answers users
	PeerAddr  string `json:",omitempty"` // where other agents reach it
}

// MemberKeys are a member's part of the cluster's keys.
type MemberKeys struct {
	Keys        uint64   // which keyring they are of; a later one has a higher number
	Server      bool     // the node is to be a server
	Certificate []byte   // DER
	Authorities [][]byte // DER
	Links       [][]byte // certificates of later authorities, each signed by the one before
	GossipKeys  [][]byte // the first encrypts
	Clear       int      // a trust.Clear constant
	Servers     []string // gossip addresses
	Peers       []string // peer addresses of the same
	// WebCertificate is for the WebKey of the request, DER. It has ordinary dates.
	WebCertificate []byte
	Pool           string `json:",omitempty"` // node pool that it has joined
	Date           int64  // by the leader's clock, nanoseconds since the Unix epoch
	RecoveryCode   string `json:",omitempty"` // for servers, which keep it for the day when they lose their log
}

// BelongsRequest asks whether somebody still is a member.
type BelongsRequest struct {
	NodeID  string
	Key     string // fingerprint of its public key
	Server  bool   // as a server
	Keyring uint64 // that the server must know to answer
}

// BelongsResponse says it.
type BelongsResponse struct{ Belongs bool }

// KeysView is how far the cluster's keys are being replaced, or its first ones spread.
type KeysView struct {
	Secured bool       // only members count, and speak encrypted
	Step    string     // state.KeysLearn or KeysUse while keys are replaced, else ""
	Members int        // that the cluster has
	Waiting []KeysNode // that are there and do not have the keys of this step
	Absent  []KeysNode // that are not there and do not have them; or are no members at all
}

// KeysNode is a node in a KeysView.
type KeysNode struct{ ID, Name string }

// RotateRequest asks for new keys.
type RotateRequest struct {
	// Distrust: the key of the present authority is stolen. Nodes that are off now must be invited again.
	Distrust bool
}

// InvitationRequest asks for an invitation.
type InvitationRequest struct {
	Role string        // state.RoleAny (default), RoleServer, RoleWorker or RoleUser
	Uses int           // how many nodes may come by it; 0 or -1 for any number; a person comes once
	TTL  time.Duration // 0 for 24 hours

	User     string   `json:",omitempty"` // with RoleUser: a name for the person's token
	Policies []string `json:",omitempty"` // with RoleUser: what the person may do
	// Pool is the node pool of the workers that come by it: "" for the default one, "all" for any that they choose.
	Pool string `json:",omitempty"`
	// TokenTTL is the lifetime of a person's token: 0 for DefaultTokenTTL, negative for no expiry. The token is
	// renewable unless FixedExpiry is set.
	TokenTTL    time.Duration `json:",omitempty"`
	FixedExpiry bool          `json:",omitempty"`
}

// InvitationView is an invitation, without its secret.
type InvitationView struct {
	ID      string
	Role    string
	Uses    int   // that are left; -1 for any number
	Expires int64 // date

	User     string   `json:",omitempty"`
	Policies []string `json:",omitempty"`
	Pool     string   `json:",omitempty"`

	TokenTTL    time.Duration `json:",omitempty"` // lifetime of the person's token; 0 for no expiry
	FixedExpiry bool          `json:",omitempty"` // that token cannot be renewed
}

// NodeRemoval is what came of removing a node.
type NodeRemoval struct {
	WriteResponse
	// Variables are those that it could read, as far as the caller may list them; Hidden counts the rest.
	Variables []VariableMetadata
	Hidden    int
	Server    bool // it had all keys of the cluster
}

// NewInvitation is an invitation that was just made. Nobody can read its token again.
type NewInvitation struct {
	InvitationView
	Token  string
	Server string // peer address to join at
	Web    string // address at which users are answered
}

// LoginRequest is what an invited person's program says.
type LoginRequest struct {
	Invitation string // its ID
	Secret     []byte
	// AccessorID and SecretID are of the token to be, both random UUIDs: if the answer is lost, the same may be asked
	// for again.
	AccessorID, SecretID string
}

func trustRoutes() []Route {
	return []Route{
		{
			Name: "invitation.list", Method: get, Path: "/v1/invitations",
			Capability: CapOperatorRead, Where: AtLeader, Stale: true, List: true,
			Response: reflect.TypeFor[[]InvitationView](), Doc: "list the invitations by which nodes may join",
		},
		{
			Name: "invitation.create", Method: put, Path: "/v1/invitations",
			Capability: CapOperatorWrite, Where: AtLeader, Write: true,
			Request: reflect.TypeFor[InvitationRequest](), Response: reflect.TypeFor[NewInvitation](),
			Doc: "make an invitation; the answer alone has its token",
		},
		{
			Name: "invitation.revoke", Method: del, Path: "/v1/invitation/{id}",
			Capability: CapOperatorWrite, Where: AtLeader, Write: true, Retry: true,
			Response: reflect.TypeFor[WriteResponse](), Doc: "revoke an invitation; who came by it stays",
		},
		{
			Name: "node-protocol.enrol", Method: put, Path: "/v1/node-protocol/enrol", Peer: PeerInvited,
			Capability: CapEnrol, Where: AtLeader, Write: true, Retry: true,
			Request: reflect.TypeFor[EnrolRequest](), Response: reflect.TypeFor[MemberKeys](),
			Doc: "join the cluster by an invitation",
		},
		{
			Name: "login", Method: put, Path: "/v1/login",
			Capability: CapStatus, Where: AtLeader, Write: true, Retry: true,
			Request: reflect.TypeFor[LoginRequest](), Response: reflect.TypeFor[ACLTokenView](),
			Doc: "get a token by an invitation",
		},
		{
			Name: "node-protocol.keys", Method: put, Path: "/v1/node-protocol/keys", Peer: PeerSelf,
			Capability: CapNode, Where: AtLeader, Write: true, Retry: true, Concurrency: 1024,
			Request: reflect.TypeFor[KeysRequest](), Response: reflect.TypeFor[MemberKeys](),
			Doc: "get a member's part of the cluster's keys, and say which it has",
		},
		{
			Name: "node-protocol.belongs", Method: put, Path: "/v1/node-protocol/belongs", Peer: PeerMember,
			Capability: CapNode, Where: AnyServer, Retry: true, Concurrency: 10_000,
			Request: reflect.TypeFor[BelongsRequest](), Response: reflect.TypeFor[BelongsResponse](),
			Doc: "ask whether somebody who connects still is a member",
		},
		{
			Name: "operator.keys", Method: get, Path: "/v1/operator/keys",
			Capability: CapOperatorRead, Where: AtLeader, Response: reflect.TypeFor[KeysView](),
			Doc: "show how far the cluster's keys are being replaced",
		},
		{
			Name: "operator.secure", Method: put, Path: "/v1/operator/secure",
			Capability: CapOperatorWrite, Where: AtLeader, Write: true, Retry: true,
			Response: reflect.TypeFor[WriteResponse](),
			Doc:      "make an open cluster one whose agents know each other and speak encrypted",
		},
		{
			Name: "operator.keys.rotate", Method: put, Path: "/v1/operator/keys/rotate",
			Capability: CapOperatorWrite, Where: AtLeader, Write: true, Retry: true,
			Request: reflect.TypeFor[RotateRequest](), Response: reflect.TypeFor[WriteResponse](),
			Doc: "replace the key of the cluster's authority and that of gossip",
		},
	}
}

// Invitations lists the invitations by which nodes may join, one page.
func (c *Client) Invitations(ctx context.Context, q QueryOptions) ([]InvitationView, QueryMeta, error) {
	return readInto[[]InvitationView](ctx, c, "invitation.list", "", q, nil)
}

// Invite makes an invitation.
func (c *Client) Invite(ctx context.Context, req *InvitationRequest) (*NewInvitation, error) {
	return writeInto[NewInvitation](ctx, c, "invitation.create", "", WriteOptions{}, nil, req)
}

// RevokeInvitation revokes an invitation.
func (c *Client) RevokeInvitation(ctx context.Context, id string, w WriteOptions) (*WriteResponse, error) {
	return writeInto[WriteResponse](ctx, c, "invitation.revoke", id, w, nil, nil)
}

// Enrol joins the cluster by an invitation.
func (c *Client) Enrol(ctx context.Context, req *EnrolRequest) (*MemberKeys, error) {
	return writeInto[MemberKeys](ctx, c, "node-protocol.enrol", "", WriteOptions{}, nil, req)
}

// Login gets a token by an invitation.
func (c *Client) Login(ctx context.Context, req *LoginRequest) (*ACLTokenView, error) {
	return writeInto[ACLTokenView](ctx, c, "login", "", WriteOptions{}, nil, req)
}

// MemberKeys gets a member's part of the cluster's keys.
func (c *Client) MemberKeys(ctx context.Context, req *KeysRequest) (*MemberKeys, error) {
	return writeInto[MemberKeys](ctx, c, "node-protocol.keys", "", WriteOptions{}, nil, req)
}

// Belongs asks whether somebody still is a member.
func (c *Client) Belongs(ctx context.Context, req *BelongsRequest) (*BelongsResponse, error) {
	return writeInto[BelongsResponse](ctx, c, "node-protocol.belongs", "", WriteOptions{}, nil, req)
}

// Keys shows how far the cluster's keys are being replaced.
func (c *Client) Keys(ctx context.Context) (*KeysView, error) {
	v, _, err := readInto[*KeysView](ctx, c, "operator.keys", "", QueryOptions{}, nil)
	return v, err
}

// Secure makes an open cluster a secure one. It returns when that has begun: see Keys.
func (c *Client) Secure(ctx context.Context, w WriteOptions) (*WriteResponse, error) {
	return writeInto[WriteResponse](ctx, c, "operator.secure", "", w, nil, nil)
}

// RotateKeys replaces the key of the cluster's authority and that of gossip. It returns when that has begun: see Keys.
func (c *Client) RotateKeys(ctx context.Context, req *RotateRequest, w WriteOptions) (*WriteResponse, error) {
	return writeInto[WriteResponse](ctx, c, "operator.keys.rotate", "", w, nil, req)
}
