package server

import (
	"cmp"
	"context"
	"net"
	"net/http"
	"strings"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
)

// Trust lets nodes into a cluster whose agents know each other, on the leader.
type Trust interface {
	// Invite makes an invitation, and the token to pass on.
	Invite(ctx context.Context, req *api.InvitationRequest) (id, token string, err error)
	// Enrol takes an invited node in.
	Enrol(ctx context.Context, req *api.EnrolRequest) (*api.MemberKeys, error)
	// MemberKeys answers a member's part of the present keys, and notes which it has.
	MemberKeys(ctx context.Context, req *api.KeysRequest) (*api.MemberKeys, error)
	// Keys shows how far keys are being replaced.
	Keys() *api.KeysView
	// NewKeys are the first keys of an open cluster, or why it cannot have any now.
	NewKeys() (*state.Keyring, error)
	// NextKeys are the keys that are to follow the present ones.
	NextKeys(distrust bool) (*state.KeyTurn, error)
}

// Identified is a connection whose other end has proven who it is.
type Identified interface {
	net.Conn
	// Who is the node at the other end, "" for a stranger, and whether it is a server.
	Who() (nodeID string, server bool)
}

// identity is who is at the other end of a connection between agents.
type identity struct {
	nodeID string
	server bool
}

type identityKey struct{}

// proven is who sent a request; known is false in clusters that are open, where agents are believed.
func proven(r *http.Request) (who identity, known bool) {
	who, known = r.Context().Value(identityKey{}).(identity)
	return who, known
}

func trustHandlers() handlers {
	return handlers{
		"invitation.list":     read(listInvitations, nil),
		"invitation.create":   take(createInvitation),
		"invitation.revoke":   answer(revokeInvitation),
		"node-protocol.enrol": takePeer(protoEnrol),
		"login":               take(login),

		"node-protocol.keys":    takePeer(protoKeys),
		"node-protocol.belongs": takePeer(protoBelongs),
		"operator.keys":         answer(showKeys),
		"operator.secure":       answer(secureCluster),
		"operator.keys.rotate":  take(rotateKeys),
	}
}

func invitationView(snap *state.Snapshot, i *state.Invitation) api.InvitationView {
	return api.InvitationView{ID: i.ID, Role: i.Role, Uses: i.Uses, Expires: snap.Date(i.Time) + int64(i.TTL),
		User: i.User, Policies: i.Policies, Pool: i.Pool, TokenTTL: i.TokenTTL, FixedExpiry: i.FixedExpiry}
}

func listInvitations(c *call, snap *state.Snapshot) ([]api.InvitationView, error) {
	now := c.clusterNow(snap)
	rows := filtered(snap.Invitations(), func(i *state.Invitation) bool {
		return strings.HasPrefix(i.ID, c.opts.prefix) && i.Until() > now && i.Uses != 0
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
		return nil, api.NewError(api.CodeInvalid, "", "an invitation lasts up to a year, and is for one node or more")
	}
	if err := checkInvited(c.s.b.State.Snapshot(), req); err != nil {
		return nil, err
	}
	if err := setTokenTTL(c.s.b.State.Snapshot(), req); err != nil {
		return nil, err
	}
	// A person gets the policies that the invitation names, and root of a server may do everything.
	if req.Role != state.RoleWorker && !c.grant.Allows(api.CapACLWrite, "") {
		err := api.NewError(api.CodeForbidden, "invite workers with `drover invite --worker`, or use sudo on a server",
			"inviting people and servers needs %s", api.CapACLWrite)
		c.note(c.r.URL.Path, err)
		return nil, err
	}
	id, token, err := c.s.b.Trust.Invite(c.ctx, req)
	if err != nil {
		return nil, err
	}
	c.note("invitation "+id+" for "+cmp.Or(req.User, req.Role, "any node"), nil)
	out := &api.NewInvitation{Token: token, Server: c.s.self().PeerAddr, Web: c.s.self().HTTPAddr}
	snap := c.s.b.State.Snapshot()
	for i := range snap.Invitations() {
		if i.ID == id {
			out.InvitationView = invitationView(snap, i)
		}
	}
	c.index = snap.Index()
	return out, nil
}

// checkInvited refuses invitations of people who could do nothing, and completes those of others.
func checkInvited(snap *state.Snapshot, req *api.InvitationRequest) error {
	switch {
	case req.Role == state.RoleWorker, req.Role == state.RoleAny && req.Pool != "":
		req.Role = state.RoleWorker
		req.Pool = cmp.Or(req.Pool, state.NodePoolDefault)
		if err := (&state.NodePool{Name: req.Pool}).Validate(); err != nil {
			return api.NewError(api.CodeInvalid, "", "node pool %.100q: %s", req.Pool, err)
		}
		return nil
	case req.Pool != "":
		return api.NewError(api.CodeInvalid, "leave it out", "only invitations of workers name a node pool")
	case req.Role != state.RoleUser:
		return nil
	}
	if len(req.Policies) == 0 {
		return api.NewError(api.CodeInvalid, "`drover acl policy list` lists them",
			"name a policy: the person could do nothing")
	}
	if err := knownPolicies(snap, req.Policies); err != nil {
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
		return nil, api.NewError(api.CodeInvalid, "make both anew", "AccessorID and SecretID must be random UUIDs")
	}
	secret := HashSecret(string(req.Secret))
	if _, err := c.s.b.State.Snapshot().Invited(req.Invitation, secret); err != nil { // strangers must not fill the log
		c.note(c.r.URL.Path, err)
		return nil, err
	}
	t, err := propose[*state.ACLToken](c, state.Login{
		Invitation: req.Invitation, SecretHash: secret, AccessorID: req.AccessorID,
		TokenHash: HashSecret(req.SecretID), Time: c.s.b.Now(),
	})
	if err != nil {
		return nil, err
	}
	v := tokenView(c.s.b.State.Snapshot(), t)
	return &v, nil
}

func revokeInvitation(c *call) (*api.WriteResponse, error) {
	return c.written(state.RevokeInvitation{RequestID: c.requestID, ID: c.id(), Time: c.s.b.Now()})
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
		return nil, api.NewError(api.CodeBehind, "ask another server", "this server does not know the present keys yet")
	}
	return &api.BelongsResponse{Belongs: snap.Trusts(req.NodeID, req.Key, req.Server)}, nil
}

func showKeys(c *call) (*api.KeysView, error) { return c.s.b.Trust.Keys(), nil }

// secureCluster gives an open cluster its first keys. Its users may do what they could: everybody everything.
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
		all.Description = "everybody may do everything, as before the cluster was secured"
		if _, err := propose[any](c, state.PutACLPolicy{Policy: all, Time: c.s.b.Now()}); err != nil {
			return nil, err
		}
	}
	return c.written(state.SecureCluster{RequestID: c.requestID, Keyring: *ring, Time: c.s.b.Now()})
}

func rotateKeys(c *call, req *api.RotateRequest) (*api.WriteResponse, error) {
	next, err := c.s.b.Trust.NextKeys(req.Distrust)
	if err != nil {
		return nil, err
	}
	return c.written(state.TurnKeys{RequestID: c.requestID, Next: *next, Time: c.s.b.Now()})
}
