package api

import (
	"context"
	"reflect"
	"time"

	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/state/site"
)

// EnrolRequest enrolls an invited node as a member of the cluster.
type EnrolRequest struct {
	Invitation string // invitation ID
	Secret     []byte
	NodeID     string
	Name       string
	PublicKey  []byte // DER
	Role       string // requested role: state.RoleAny, RoleServer or RoleWorker
	ClusterID  string // the node's previous cluster, if any
	Pool       string `json:",omitempty"` // requested node pool; empty for the invitation's

	Site *site.Claim `json:",omitempty"` // required if the node or the cluster uses sites
	// Routes must not conflict with the range of the pod network. A node that needs no pod network omits them.
	Routes []site.Route `json:",omitempty"`
}

// KeysRequest requests a member's current credentials.
type KeysRequest struct {
	NodeID    string
	Name      string
	PublicKey []byte // DER
	Server    bool   // the agent is a server; used while an open cluster is being secured
	Has       uint64 // MemberKeys.Keys of the node's current credentials, or 0
	WebKey    []byte // public key of its HTTPS API, DER
	PeerAddr  string `json:",omitempty"` // where other agents reach it
}

// MemberKeys are a member's credentials.
type MemberKeys struct {
	Keys        uint64   // keyring version; higher is newer
	Server      bool     // the node should run as a server
	Certificate []byte   // DER
	Authorities [][]byte // CA certificates, DER
	Links       [][]byte // certificates of later CAs, each signed by the previous one
	GossipKeys  [][]byte // the first key is used for encryption
	Clear       int      // a trust.Clear constant
	Servers     []string // the servers' gossip addresses
	Peers       []string // the servers' peer addresses
	// WebCertificate is the DER certificate for the request's WebKey. It has an ordinary validity period.
	WebCertificate []byte
	Pool           string `json:",omitempty"` // the node pool that it has joined
	Date           int64  // the leader's wall clock, in nanoseconds since the Unix epoch
	RecoveryCode   string `json:",omitempty"` // sent to servers, which store it in case they lose their log
	Sites          bool   `json:",omitempty"` // EnrolRequest.Site was accepted, and Servers lists only that site
	Passive        bool   `json:",omitempty"` // the cluster is passive
}

// BelongsRequest asks whether a node is still a member.
type BelongsRequest struct {
	NodeID  string
	Key     string // fingerprint of its public key
	Server  bool   // require that it is a server
	Keyring uint64 // keyring version that the server needs in order to respond
}

// BelongsResponse reports whether the node is a member.
type BelongsResponse struct{ Belongs bool }

// KeysView is the progress of a key rotation or of the initial key distribution.
type KeysView struct {
	Secured bool       // only members are accepted, and their traffic is encrypted
	Step    string     // state.KeysLearn or KeysUse during a rotation, otherwise empty
	Members int        // number of members
	Waiting []KeysNode // reachable nodes that lack the keys of this step
	Absent  []KeysNode // unreachable nodes that lack them, and nodes that are not members
}

// KeysNode is a node in a KeysView.
type KeysNode struct{ ID, Name string }

// RotateRequest starts a key rotation.
type RotateRequest struct {
	// Distrust treats the current CA key as compromised. Nodes that are offline must be invited again.
	Distrust bool
}

// InvitationRequest creates an invitation.
type InvitationRequest struct {
	Role string        // state.RoleAny (default), RoleServer, RoleWorker or RoleUser
	Uses int           // number of nodes that may use it; 0 or -1 for unlimited; always 1 for a user
	TTL  time.Duration // 0 for 24 hours

	User     string   `json:",omitempty"` // with RoleUser: the name of the user's token
	Policies []string `json:",omitempty"` // with RoleUser: the policies of that token
	// Pool is the node pool of the workers that use the invitation: "" for the default pool, or "all" to let them
	// choose.
	Pool string `json:",omitempty"`
	// TokenTTL is the lifetime of a user's token: 0 for DefaultTokenTTL, negative for no expiry. The token is renewable
	// unless FixedExpiry is set.
	TokenTTL    time.Duration `json:",omitempty"`
	FixedExpiry bool          `json:",omitempty"`

	SSO *state.SSOLogin `json:"-"` // set by the leader
}

// InvitationView is an invitation, without its secret.
type InvitationView struct {
	ID      string
	Role    string
	Uses    int   // remaining uses; -1 for unlimited
	Expires int64 // wall-clock time

	User     string   `json:",omitempty"`
	Policies []string `json:",omitempty"`
	Pool     string   `json:",omitempty"`

	TokenTTL    time.Duration `json:",omitempty"` // lifetime of the user's token; 0 for no expiry
	FixedExpiry bool          `json:",omitempty"` // that token cannot be renewed

	// Issuer and Subject are set if the invitation derives from single sign-on. It ends with that login.
	Issuer  string `json:",omitempty"`
	Subject string `json:",omitempty"`
}

// NodeRemoval is the result of removing a node.
type NodeRemoval struct {
	WriteResponse
	// Variables lists the variables that the node could read and that the caller may list. Hidden counts the rest.
	Variables []VariableMetadata
	Hidden    int
	Server    bool // the node was a server, so it had all of the cluster's keys

	// Logins lists the registry logins that the node could read and that the caller may list. HiddenLogins counts the
	// rest.
	Logins       []RegistryLoginView `json:",omitempty"`
	HiddenLogins int                 `json:",omitempty"`
}

// NewInvitation is a newly created invitation. Its token cannot be retrieved again.
type NewInvitation struct {
	InvitationView
	Token  string
	Server string // peer address to join at
	Web    string // API address for users

	// BrowserURL is the URL of an agent whose web UI accepts a user's invitation.
	BrowserURL string `json:",omitempty"`
}

// LoginRequest exchanges a user invitation for a token.
type LoginRequest struct {
	Invitation string // invitation ID
	Secret     []byte
	// AccessorID and SecretID are random UUIDs for the new token. The client chooses them so that it can retry if the
	// response is lost.
	AccessorID, SecretID string
}

func trustRoutes() []Route {
	return []Route{
		{
			Name: "invitation.list", Method: get, Path: "/v1/invitations",
			Capability: CapOperatorRead, Where: AtLeader, Stale: true, List: true,
			Response: reflect.TypeFor[[]InvitationView](), Doc: "list invitations",
		},
		{
			Name: "invitation.create", Method: put, Path: "/v1/invitations",
			Capability: CapOperatorWrite, Where: AtLeader, Write: true,
			Request: reflect.TypeFor[InvitationRequest](), Response: reflect.TypeFor[NewInvitation](),
			Doc: "create an invitation; its token is returned only in this response",
		},
		{
			Name: "invitation.revoke", Method: del, Path: "/v1/invitation/{id}",
			Capability: CapOperatorWrite, Where: AtLeader, Write: true, Retry: true,
			Response: reflect.TypeFor[WriteResponse](),
			Doc:      "revoke an invitation; nodes and users that have used it are not affected",
		},
		{
			Name: "node-protocol.enrol", Method: put, Path: "/v1/node-protocol/enrol", Peer: PeerInvited,
			Capability: CapEnrol, Where: AtLeader, Write: true, Retry: true,
			Request: reflect.TypeFor[EnrolRequest](), Response: reflect.TypeFor[MemberKeys](),
			Doc: "join the cluster with an invitation",
		},
		{
			Name: "login", Method: put, Path: "/v1/login",
			Capability: CapStatus, Where: AtLeader, Write: true, Retry: true,
			Request: reflect.TypeFor[LoginRequest](), Response: reflect.TypeFor[ACLTokenView](),
			Doc: "exchange an invitation for a token",
		},
		{
			Name: "node-protocol.keys", Method: put, Path: "/v1/node-protocol/keys", Peer: PeerSelf,
			Capability: CapNode, Where: AtLeader, Write: true, Retry: true, Concurrency: 1024,
			Request: reflect.TypeFor[KeysRequest](), Response: reflect.TypeFor[MemberKeys](),
			Doc: "get a member's current credentials and report which version it has",
		},
		{
			Name: "node-protocol.belongs", Method: put, Path: "/v1/node-protocol/belongs", Peer: PeerMember,
			Capability: CapNode, Where: AnyServer, Retry: true, Concurrency: 10_000,
			Request: reflect.TypeFor[BelongsRequest](), Response: reflect.TypeFor[BelongsResponse](),
			Doc: "check whether a connecting node is still a member",
		},
		{
			Name: "operator.keys", Method: get, Path: "/v1/operator/keys",
			Capability: CapOperatorRead, Where: AtLeader, Response: reflect.TypeFor[KeysView](),
			Doc: "show the progress of a key rotation",
		},
		{
			Name: "operator.secure", Method: put, Path: "/v1/operator/secure",
			Capability: CapOperatorWrite, Where: AtLeader, Write: true, Retry: true,
			Response: reflect.TypeFor[WriteResponse](),
			Doc:      "secure an open cluster, so that agents authenticate each other and encrypt their traffic",
		},
		{
			Name: "operator.keys.rotate", Method: put, Path: "/v1/operator/keys/rotate",
			Capability: CapOperatorWrite, Where: AtLeader, Write: true, Retry: true,
			Request: reflect.TypeFor[RotateRequest](), Response: reflect.TypeFor[WriteResponse](),
			Doc: "rotate the cluster's CA key and gossip key",
		},
	}
}

// Invitations returns one page of invitations.
func (c *Client) Invitations(ctx context.Context, q QueryOptions) ([]InvitationView, QueryMeta, error) {
	return readInto[[]InvitationView](ctx, c, "invitation.list", "", q, nil)
}

// Invite creates an invitation.
func (c *Client) Invite(ctx context.Context, req *InvitationRequest) (*NewInvitation, error) {
	return writeInto[NewInvitation](ctx, c, "invitation.create", "", WriteOptions{}, nil, req)
}

// RevokeInvitation revokes an invitation.
func (c *Client) RevokeInvitation(ctx context.Context, id string, w WriteOptions) (*WriteResponse, error) {
	return writeInto[WriteResponse](ctx, c, "invitation.revoke", id, w, nil, nil)
}

// Enrol joins the cluster with an invitation.
func (c *Client) Enrol(ctx context.Context, req *EnrolRequest) (*MemberKeys, error) {
	return writeInto[MemberKeys](ctx, c, "node-protocol.enrol", "", WriteOptions{}, nil, req)
}

// Login exchanges an invitation for a token.
func (c *Client) Login(ctx context.Context, req *LoginRequest) (*ACLTokenView, error) {
	return writeInto[ACLTokenView](ctx, c, "login", "", WriteOptions{}, nil, req)
}

// MemberKeys returns a member's current credentials.
func (c *Client) MemberKeys(ctx context.Context, req *KeysRequest) (*MemberKeys, error) {
	return writeInto[MemberKeys](ctx, c, "node-protocol.keys", "", WriteOptions{}, nil, req)
}

// Belongs reports whether a node is still a member.
func (c *Client) Belongs(ctx context.Context, req *BelongsRequest) (*BelongsResponse, error) {
	return writeInto[BelongsResponse](ctx, c, "node-protocol.belongs", "", WriteOptions{}, nil, req)
}

// Keys returns the progress of a key rotation.
func (c *Client) Keys(ctx context.Context) (*KeysView, error) {
	v, _, err := readInto[*KeysView](ctx, c, "operator.keys", "", QueryOptions{}, nil)
	return v, err
}

// Secure starts securing an open cluster. Use Keys to follow the progress.
func (c *Client) Secure(ctx context.Context, w WriteOptions) (*WriteResponse, error) {
	return writeInto[WriteResponse](ctx, c, "operator.secure", "", w, nil, nil)
}

// RotateKeys starts rotating the cluster's CA key and gossip key. Use Keys to follow the progress.
func (c *Client) RotateKeys(ctx context.Context, req *RotateRequest, w WriteOptions) (*WriteResponse, error) {
	return writeInto[WriteResponse](ctx, c, "operator.keys.rotate", "", w, nil, req)
}
