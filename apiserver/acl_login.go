package apiserver

import (
	"net"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
)

func oneTimeHandlers() handlers {
	return handlers{
		"acl.token.link":     respond(createLoginLink),
		"acl.token.exchange": withBody(exchangeToken),
		"ui.logout":          respond(endSession),
	}
}

// linkOwner returns the identity that a login link created by the caller logs in as.
func (c *call) linkOwner() (state.TokenOwner, error) {
	const login = "use sudo on a node, set DROVER_TOKEN, or run `drover login`"
	var err error
	switch t := c.grant.token; {
	case c.grant.open:
		return state.TokenOwner{}, api.NewError(api.CodeInvalid, "",
			"this cluster is open, so its web UI does not require a login")
	case c.grant.invalidToken:
		err = api.NewError(api.CodeForbidden, login, "the token is unknown, revoked or expired")
	case c.grant.workload != nil:
		err = api.NewError(api.CodeForbidden, login, "a workload identity cannot create a login link")
	case t != nil && t.Owner != nil: // otherwise a session could extend itself indefinitely
		err = api.NewError(api.CodeForbidden, login, "a web UI session cannot create a login link")
	case t != nil:
		return state.TokenOwner{AccessorID: t.AccessorID, SecretHash: t.SecretHash}, nil
	case c.caller.Speaker != "":
		return state.TokenOwner{NodeID: c.caller.Speaker}, nil
	default:
		err = api.NewError(api.CodeForbidden, login, "the request has no token")
	}
	c.audit(c.r.URL.Path, err)
	return state.TokenOwner{}, err
}

func createLoginLink(c *call) (*api.LoginLink, error) {
	owner, err := c.linkOwner()
	if err != nil {
		return nil, err
	}
	snap := c.s.b.State.Snapshot()
	out := &api.LoginLink{OneTimeSecretID: newUUID(), PublicURL: c.publicURL(snap)}
	cmd := state.CreateLoginLink{RequestID: c.requestID, AccessorID: newUUID(),
		SecretHash: HashSecret(out.OneTimeSecretID), Owner: owner, Time: c.s.b.Now()}
	if owner.NodeID != "" {
		cmd.Name, out.WorkerID = c.actor(), c.grant.node
	}
	if _, err := c.commit(cmd); err != nil {
		return nil, err
	}
	snap = c.s.b.State.Snapshot()
	link := snap.EffectiveToken(snap.ACLToken(cmd.SecretHash), c.clusterNow(snap))
	if link == nil {
		return nil, api.NewError(api.CodeForbidden, "log in again", "your token was revoked or has expired")
	}
	out.ExpirationTime = *tokenView(snap, link).ExpirationTime
	return out, nil
}

// publicURL returns the URL of the API for its first host name with a valid certificate, or "" if there is none.
func (c *call) publicURL(snap *state.Snapshot) string {
	_, port, err := net.SplitHostPort(c.s.self().HTTPAddr)
	if err != nil {
		return ""
	}
	for _, row := range snap.APICertificates() {
		if issued := snap.Usable(row); issued != nil && time.Now().UnixNano() < issued.NotAfter {
			return "https://" + net.JoinHostPort(row.Host, port)
		}
	}
	return ""
}

// exchangeToken exchanges the secret of a login link for a session. The route requires no token, so an invalid secret
// must not cause a write to the Raft log.
func exchangeToken(c *call, req *api.OneTimeRequest) (*api.NewACLToken, error) {
	hash := HashSecret(req.OneTimeSecretID)
	secret := newUUID()
	snap := c.s.b.State.Snapshot()
	link := snap.EffectiveToken(snap.ACLToken(hash), c.clusterNow(snap))
	invalid := api.NewError(api.CodeForbidden, "run `drover ui` for a new link",
		"this login link has already been used or has expired")
	if link == nil || link.Type != state.TokenOneTime {
		c.audit("", invalid)
		return nil, invalid
	}
	c.grant.token = link // the audit log names the user who logs in
	if _, err := c.commit(state.ExchangeACLToken{RequestID: c.requestID, OneTime: hash, AccessorID: newUUID(),
		SecretHash: HashSecret(secret), Time: c.s.b.Now()}); err != nil {
		return nil, err
	}
	snap = c.s.b.State.Snapshot()
	session := snap.EffectiveToken(snap.ACLToken(HashSecret(secret)), c.clusterNow(snap))
	if session == nil {
		return nil, invalid
	}
	return &api.NewACLToken{SecretID: secret, ACLTokenView: tokenView(snap, session)}, nil
}

// endSession deletes the caller's token if it is a UI session or comes from signing in. Other tokens are not deleted,
// because a user who pasted a token into the UI still needs it after logging out.
func endSession(c *call) (*api.WriteResponse, error) {
	t := c.grant.token
	signedIn := t != nil && t.SSO != nil && t.SSO.Parent == ""
	if !signedIn && (t == nil || t.Owner == nil) {
		return &api.WriteResponse{RequestID: c.requestID}, nil
	}
	return c.commit(state.DeleteACLToken{RequestID: c.requestID, AccessorID: t.AccessorID, Time: c.s.b.Now()})
}
