package server

import (
	"net"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
)

func oneTimeHandlers() handlers {
	return handlers{
		"acl.token.link":     answer(createLoginLink),
		"acl.token.exchange": take(exchangeToken),
		"ui.logout":          answer(endSession),
	}
}

// linkOwner returns the user whom a login link of the caller logs in.
func (c *call) linkOwner() (state.TokenOwner, error) {
	const login = "use sudo on a node, set DROVER_TOKEN, or run `drover login`"
	var err error
	switch t := c.grant.token; {
	case c.grant.open:
		return state.TokenOwner{}, api.NewError(api.CodeInvalid, "", "this cluster is open: its web UI needs no login")
	case c.grant.bad:
		err = api.NewError(api.CodeForbidden, login, "the token that you sent is unknown, revoked or expired")
	case t != nil && t.Owner != nil: // the session could extend itself
		err = api.NewError(api.CodeForbidden, login, "a session of the web UI cannot create a login link")
	case t != nil:
		return state.TokenOwner{AccessorID: t.AccessorID, SecretHash: t.SecretHash}, nil
	case c.caller.Speaker != "":
		return state.TokenOwner{NodeID: c.caller.Speaker}, nil
	default:
		err = api.NewError(api.CodeForbidden, login, "you sent no token")
	}
	c.note(c.r.URL.Path, err)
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
	if _, err := c.written(cmd); err != nil {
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

// publicURL is the address of the API under the first of its host names that has a valid certificate, or "".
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

// exchangeToken writes nothing to the log for an invalid secret, because the route needs no token.
func exchangeToken(c *call, req *api.OneTimeRequest) (*api.NewACLToken, error) {
	hash := HashSecret(req.OneTimeSecretID)
	secret := newUUID()
	snap := c.s.b.State.Snapshot()
	link := snap.EffectiveToken(snap.ACLToken(hash), c.clusterNow(snap))
	invalid := api.NewError(api.CodeForbidden, "run `drover ui` for a new link", "this link was used, or has expired")
	if link == nil || link.Type != state.TokenOneTime {
		c.note("", invalid)
		return nil, invalid
	}
	c.grant.token = link // the audit log names the user who logs in
	if _, err := c.written(state.ExchangeACLToken{RequestID: c.requestID, OneTime: hash, AccessorID: newUUID(),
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

// endSession leaves other tokens alone: a user who has pasted a token into the UI still needs it after logging out.
func endSession(c *call) (*api.WriteResponse, error) {
	t := c.grant.token
	if t == nil || t.Owner == nil {
		return &api.WriteResponse{RequestID: c.requestID}, nil
	}
	return c.written(state.DeleteACLToken{RequestID: c.requestID, AccessorID: t.AccessorID, Time: c.s.b.Now()})
}
