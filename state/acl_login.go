package state

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/drover-io/drover/state/feature"
)

// TokenOneTime is the type of the token in a login link. It can only be exchanged, and only once: for a session of its
// owner or, if it has no owner, for a management token.
const TokenOneTime = "one-time"

const (
	maxOneTimeTTL = 10 * time.Minute
	// sessionTTL is the lifetime of a token obtained in exchange for a one-time token.
	sessionTTL = 12 * time.Hour
)

// ExchangeACLToken replaces a one-time token with a session or management token.
type ExchangeACLToken struct {
	RequestID  string
	OneTime    string // secret hash of the one-time token
	AccessorID string // AccessorID and SecretHash identify the new token
	SecretHash string
	Time       int64
}

func (c ExchangeACLToken) info() commandInfo {
	return commandInfo{kind: "ExchangeACLToken", level: 3, at: c.Time, request: c.RequestID,
		object: "token " + c.AccessorID}
}

func (c ExchangeACLToken) apply(t *tx) (any, error) {
	old := t.next.ACLToken(c.OneTime)
	if old == nil || old.Type != TokenOneTime || t.next.TokenExpired(old, t.now) {
		return nil, fmt.Errorf("exchange one-time token: the token was already used or has expired: %w", ErrNotFound)
	}
	tableOf[ACLToken](t.next).remove(t, old.SecretHash)
	if old.Owner != nil {
		return t.putOwnedToken(&ACLToken{AccessorID: c.AccessorID, SecretHash: c.SecretHash, Name: old.Name,
			Type: TokenSession, TTL: sessionTTL, Owner: old.Owner})
	}
	ttl := sessionTTL
	if old.SSO != nil {
		ttl = min(ttl, t.next.TokenTimeLeft(old, t.now))
	}
	return PutACLToken{Token: &ACLToken{AccessorID: c.AccessorID, SecretHash: c.SecretHash, Name: old.Name,
		Type: TokenManagement, TTL: ttl, SSO: old.SSO}}.store(t)
}

// TokenSession is the type of the token that a browser gets for a login link. It has no policies: each request is
// authorized as its owner. From level 4 on.
const TokenSession = "session"

const (
	// LoginLinkTTL is how long a login link can be used.
	LoginLinkTTL = 2 * time.Minute
	// maxOwned limits the login links of one owner, and separately its sessions. Any user can create them.
	maxOwned = 16
)

// TokenOwner identifies the user behind a login link or a session: either a token or the root user of a node.
type TokenOwner struct {
	AccessorID string `json:",omitempty"`
	SecretHash string `json:",omitempty"`
	NodeID     string `json:",omitempty"`
}

// EffectiveToken returns the token that authorizes requests made with t, or nil if t is not valid at the given cluster
// time. For a token without an owner, that is t itself. Otherwise it is a copy with the owner's current name and
// policies, which expires no later than the owner does.
func (s *Snapshot) EffectiveToken(t *ACLToken, now int64) *ACLToken {
	switch {
	case t == nil || s.TokenExpired(t, now):
		return nil
	case t.Owner == nil:
		return t
	case t.Owner.NodeID != "":
		if n := s.TrustedNode(t.Owner.NodeID); s.Secured() && (n == nil || n.CreateIndex > t.CreateIndex) {
			return nil
		}
		return t
	}
	owner := s.ACLToken(t.Owner.SecretHash)
	if owner == nil || owner.AccessorID != t.Owner.AccessorID || s.TokenExpired(owner, now) {
		return nil
	}
	out := *t
	out.Name, out.SSO = owner.Name, owner.SSO
	if t.Type == TokenSession {
		out.Type = owner.Type
		out.Policies, out.BuiltInCI = owner.Policies, owner.BuiltInCI
		out.Roles = owner.Roles
	}
	if owner.TTL > 0 {
		out.TTL = min(t.TTL, owner.TTL-time.Duration(t.Time-owner.Time))
		if s.meta.Level >= feature.DateChanges {
			out.EndDate = min(s.TokenEndDate(t), s.TokenEndDate(owner))
		}
	}
	return &out
}

// CreateLoginLink stores a one-time token that ExchangeACLToken turns into a session of its owner.
type CreateLoginLink struct {
	RequestID  string
	AccessorID string
	SecretHash string
	Name       string `json:",omitempty"` // set only for the root user of a node
	Owner      TokenOwner
	Time       int64
}

func (c CreateLoginLink) info() commandInfo {
	return commandInfo{kind: "CreateLoginLink", level: 4, at: c.Time, request: c.RequestID,
		object: "token " + c.AccessorID}
}

func (c CreateLoginLink) apply(t *tx) (any, error) {
	return t.putOwnedToken(&ACLToken{AccessorID: c.AccessorID, SecretHash: c.SecretHash,
		Name: truncate(c.Name, maxNameBytes), Type: TokenOneTime, TTL: LoginLinkTTL, Owner: &c.Owner})
}

// putOwnedToken stores a login link or a session. If the owner already has maxOwned of that type, the oldest is
// deleted.
func (t *tx) putOwnedToken(row *ACLToken) (any, error) {
	row.Time, row.CreateIndex = t.now, t.index
	if t.next.EffectiveToken(row, t.now) == nil {
		return nil, fmt.Errorf("log in to the web UI: the user's token was deleted or has expired: %w", ErrNotFound)
	}
	var same []*ACLToken
	for old := range t.next.ACLTokens() {
		if old.Owner != nil && *old.Owner == *row.Owner && old.Type == row.Type {
			same = append(same, old)
		}
	}
	slices.SortStableFunc(same, func(a, b *ACLToken) int { return cmp.Compare(a.CreateIndex, b.CreateIndex) })
	for _, old := range same[:max(0, len(same)+1-maxOwned)] {
		tableOf[ACLToken](t.next).remove(t, old.SecretHash)
	}
	return PutACLToken{Token: row}.apply(t)
}
