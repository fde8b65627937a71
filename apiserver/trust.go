package apiserver

import (
	"cmp"
	"context"
	"net"
	"net/http"
	"strings"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/state/site"
)

// Trust manages the membership and keys of a secure cluster. It is used on the leader.
type Trust interface {
	// Invite creates an invitation and returns its ID and token.
	Invite(ctx context.Context, req *api.InvitationRequest) (id, token string, err error)
	// Enrol adds an invited node to the cluster.
	Enrol(ctx context.Context, req *api.EnrolRequest) (*api.MemberKeys, error)
	// MemberKeys returns a member's share of the current keys and records which keys the member has.
	MemberKeys(ctx context.Context, req *api.KeysRequest) (*api.MemberKeys, error)
	// Keys returns the progress of key rotation.
	Keys() *api.KeysView
	// NewKeys generates the first keys of an open cluster, or returns an error if it cannot be secured now.
	NewKeys() (*state.Keyring, error)
	// NextKeys generates the keys that replace the current ones in a rotation.
	NextKeys(distrust bool) (*state.KeyTurn, error)
}

// Identified is a connection whose peer has been authenticated.
type Identified interface {
	net.Conn
	// Who returns the peer's node ID, which is "" for a non-member, and whether the peer is a server.
	Who() (nodeID string, server bool)
}

// peerInfo is the authenticated peer of a connection between agents.
type peerInfo struct {
	nodeID string
	server bool
}

type identityKey struct{}

// peerIdentity returns the authenticated sender of a request. known is false in an open cluster, where agents are
// trusted without authentication.
func peerIdentity(r *http.Request) (peer peerInfo, known bool) {
	peer, known = r.Context().Value(identityKey{}).(peerInfo)
	return peer, known
}

func trustHandlers() handlers {
	return handlers{
		"invitation.list":     read(listInvitations, nil),
		"invitation.create":   withBody(createInvitation),
		"invitation.revoke":   respond(revokeInvitation),
		"node-protocol.enrol": withPeerBody(protoEnrol),
		"login":               withBody(login),

		"node-protocol.keys":    withPeerBody(protoKeys),
		"node-protocol.belongs": withPeerBody(protoBelongs),
		"operator.keys":         respond(showKeys),
		"operator.secure":       respond(secureCluster),
		"operator.keys.rotate":  withBody(rotateKeys),
	}
}

func invitationView(snap *state.Snapshot, i *state.Invitation) api.InvitationView {
	v := api.InvitationView{ID: i.ID, Role: i.Role, Uses: i.Uses, Expires: snap.InvitationEndDate(i),
		User: i.User, Policies: i.Policies, Pool: i.Pool, TokenTTL: i.TokenTTL, FixedExpiry: i.FixedExpiry}
	if i.SSO != nil {
		v.Issuer, v.Subject = i.SSO.Issuer, i.SSO.Subject
	}
	return v
}

func listInvitations(c *call, snap *state.Snapshot) ([]api.InvitationView, error) {
	now := c.clusterNow(snap)
	rows := filtered(snap.Invitations(), func(i *state.Invitation) bool {
		return strings.HasPrefix(i.ID, c.opts.prefix) && snap.InvitationEnd(i) > now && i.Uses != 0
	})
	return page(c, rows, func(i *state.Invitation) string { return i.ID },
		func(i *state.Invitation) api.InvitationView { return invitationView(snap, i) })
}

func createInvitation(c *call, req *api.InvitationRequest) (*api.NewInvitation, error) {
	if req.Uses == 0 {
		req.Uses = -1
	}
	req.TTL = cmp.Or(req.TTL, 24*time.Hour)
	if req.TTL < 0 || req.TTL > state.MaxInvitation || req.Uses < -1 {
		return nil, api.NewError(api.CodeInvalid, "",
			"an invitation must expire within a year and allow at least one use")
	}
	if err := validateInvitation(c.s.b.State.Snapshot(), req); err != nil {
		return nil, err
	}
	if err := setTokenTTL(req); err != nil {
		return nil, err
	}
	// A user gets the policies that the invitation names, and root on a server has all permissions.
	if req.Role != state.RoleWorker && !c.grant.Allows(api.CapACLWrite, "") {
		err := api.NewError(api.CodeForbidden, "invite workers with `drover invite --worker`, or use sudo on a server",
			"inviting users and servers requires %s", api.CapACLWrite)
		c.audit(c.r.URL.Path, err)
		return nil, err
	}
	c.deriveInvitation(req)
	return c.invite(req)
}

// invite creates an invitation that has been validated and authorized.
func (c *call) invite(req *api.InvitationRequest) (*api.NewInvitation, error) {
	id, token, err := c.s.b.Trust.Invite(c.ctx, req)
	if err != nil {
		return nil, err
	}
	object := "invitation " + id + " for " + cmp.Or(req.User, req.Role, "any node")
	if len(req.Policies) > 0 {
		object += " with policies " + strings.Join(req.Policies, ", ")
	}
	c.audit(object, nil)
	out := &api.NewInvitation{Token: token, Server: c.s.self().PeerAddr, Web: c.s.self().HTTPAddr}
	out.Web = site.Location{PublicAddress: c.s.self().PublicAddress}.External(out.Web)
	snap := c.s.b.State.Snapshot()
	if req.Role == state.RoleUser {
		out.BrowserURL = cmp.Or(c.publicURL(snap), "https://"+out.Web)
	}
	for i := range snap.Invitations() {
		if i.ID == id {
			out.InvitationView = invitationView(snap, i)
		}
	}
	c.index = snap.Index()
	return out, nil
}

// validateInvitation validates an invitation request and fills in its defaults. A user invitation must have a policy.
func validateInvitation(snap *state.Snapshot, req *api.InvitationRequest) error {
	switch {
	case req.Role == state.RoleWorker, req.Role == state.RoleAny && req.Pool != "":
		req.Role = state.RoleWorker
		req.Pool = cmp.Or(req.Pool, state.NodePoolDefault)
		if err := (&state.NodePool{Name: req.Pool}).Validate(); err != nil {
			return api.NewError(api.CodeInvalid, "", "node pool %.100q: %s", req.Pool, err)
		}
		return nil
	case req.Pool != "":
		return api.NewError(api.CodeInvalid, "omit the node pool", "only worker invitations can have a node pool")
	case req.Role != state.RoleUser:
		return nil
	}
	if len(req.Policies) == 0 {
		return api.NewError(api.CodeInvalid, "list the policies with `drover acl policy list`",
			"a user invitation requires at least one policy")
	}
	if err := checkPoliciesExist(snap, req.Policies); err != nil {
		return err
	}
	if req.Uses < 0 {
		req.Uses = 1
	}
	return nil
}

func login(c *call, req *api.LoginRequest) (*api.ACLTokenView, error) {
	const uuidBytes = 36
	if len(req.AccessorID) != uuidBytes || len(req.SecretID) != uuidBytes {
		return nil, api.NewError(api.CodeInvalid, "generate new values for both",
			"AccessorID and SecretID must be random UUIDs")
	}
	cmd := state.Login{
		Invitation: req.Invitation, SecretHash: HashSecret(string(req.Secret)), AccessorID: req.AccessorID,
		TokenHash: HashSecret(req.SecretID), Time: c.s.b.Now(),
	}
	// unauthenticated callers must not fill the Raft log
	if err := checkLogin(c.s.b.State.Snapshot(), cmd); err != nil {
		c.audit(c.r.URL.Path, err)
		return nil, err
	}
	if inv, err := c.s.b.State.Snapshot().Invited(cmd.Invitation, cmd.SecretHash); err == nil {
		c.grant.token = &state.ACLToken{AccessorID: cmd.AccessorID, Name: inv.User} // the actor in the audit log
	}
	t, err := propose[*state.ACLToken](c, cmd)
	if err != nil {
		return nil, err
	}
	v := tokenView(c.s.b.State.Snapshot(), t)
	return &v, nil
}

// checkLogin returns why a user cannot log in with an invitation, or nil.
func checkLogin(snap *state.Snapshot, cmd state.Login) error {
	next := "ask an administrator for a new one from `drover invite --user`"
	inv, err := snap.Invited(cmd.Invitation, cmd.SecretHash)
	if err == nil && inv.SSO != nil && inv.SSO.Parent == "" {
		next = signInAgain
	}
	switch {
	case err != nil:
		return api.NewError(api.CodeForbidden, next,
			"the invitation does not exist: it was revoked, was deleted after it expired, or is for another cluster")
	case inv.Role != state.RoleUser:
		return api.NewError(api.CodeForbidden, next, "the invitation is for machines, which use it with `drover join`")
	case snap.CheckLogin(cmd) == nil:
		return nil
	case inv.Uses == 0:
		return api.NewError(api.CodeForbidden, next, "the invitation is used up: it has already been accepted")
	}
	return api.NewError(api.CodeForbidden, next, "the invitation expired %s ago",
		time.Duration(cmd.Time-snap.InvitationEnd(inv)).Round(time.Second))
}

func revokeInvitation(c *call) (*api.WriteResponse, error) {
	return c.commit(state.RevokeInvitation{RequestID: c.requestID, ID: c.id(), Time: c.s.b.Now()})
}

func protoEnrol(c *call, req *api.EnrolRequest) (*api.MemberKeys, error) {
	return c.s.b.Trust.Enrol(c.ctx, req)
}

func protoKeys(c *call, req *api.KeysRequest) (*api.MemberKeys, error) {
	return c.s.b.Trust.MemberKeys(c.ctx, req)
}

func protoBelongs(c *call, req *api.BelongsRequest) (*api.BelongsResponse, error) {
	snap := c.s.b.State.Snapshot()
	if ring := snap.Keyring(); req.Keyring > 0 && (ring == nil || ring.ModifyIndex < req.Keyring) {
		return nil, api.NewError(api.CodeBehind, "use another server", "this server does not have the current keys yet")
	}
	return &api.BelongsResponse{Belongs: snap.Trusts(req.NodeID, req.Key, req.Server)}, nil
}

func showKeys(c *call) (*api.KeysView, error) { return c.s.b.Trust.Keys(), nil }

// secureCluster gives an open cluster its first keys. Anonymous users keep the full access that they had.
func secureCluster(c *call) (*api.WriteResponse, error) {
	snap := c.s.b.State.Snapshot()
	if snap.Keyring() != nil {
		return &api.WriteResponse{Index: snap.Index()}, nil
	}
	ring, err := c.s.b.Trust.NewKeys()
	if err != nil {
		return nil, err
	}
	if snap.ACLPolicy(state.PolicyAnonymous) == nil {
		all := state.AllowAll(state.PolicyAnonymous)
		all.Description = "full access for all users, as before the cluster was secured"
		if _, err := propose[any](c, state.PutACLPolicy{Policy: all, Time: c.s.b.Now()}); err != nil {
			return nil, err
		}
	}
	return c.commit(state.SecureCluster{RequestID: c.requestID, Keyring: *ring, Time: c.s.b.Now()})
}

func rotateKeys(c *call, req *api.RotateRequest) (*api.WriteResponse, error) {
	next, err := c.s.b.Trust.NextKeys(req.Distrust)
	if err != nil {
		return nil, err
	}
	return c.commit(state.TurnKeys{RequestID: c.requestID, Next: *next, Time: c.s.b.Now()})
}
