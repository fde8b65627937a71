package state

import (
	"fmt"
	"time"
)

// TokenOneTime is the type of the token in a login link. It allows nothing but to be exchanged, once: for a session of
// its owner or, if it has none, for a management token.
const TokenOneTime = "one-time"

const (
	maxOneTimeTTL = 10 * time.Minute
	// sessionTTL is how long a token lasts that was made of a one-time one.
	sessionTTL = 12 * time.Hour
)

// ExchangeACLToken replaces a one-time token with the token that it stands for.
type ExchangeACLToken struct {
	RequestID  string
	OneTime    string // the hash of its secret
	AccessorID string // of the new one, and so is the hash
	SecretHash string
	Time       int64
}

func (c ExchangeACLToken) stamp() stamp {
	return stamp{kind: "ExchangeACLToken", level: 3, at: c.Time, request: c.RequestID, object: "token " + c.AccessorID}
}

func (c ExchangeACLToken) apply(t *tx) (any, error) {
	old := t.next.ACLToken(c.OneTime)
	if old == nil || old.Type != TokenOneTime || old.Expired(t.now) {
		return nil, fmt.Errorf("exchange a one-time token: it was used, or has expired: %w", ErrNotFound)
	}
	tableOf[ACLToken](t.next).remove(t, old.SecretHash)
	if old.Owner != nil {
		return t.putOwnedToken(&ACLToken{AccessorID: c.AccessorID, SecretHash: c.SecretHash, Name: old.Name,
			Type: TokenSession, TTL: sessionTTL, Owner: old.Owner})
	}
	return PutACLToken{Token: &ACLToken{AccessorID: c.AccessorID, SecretHash: c.SecretHash, Name: old.Name,
		Type: TokenManagement, TTL: sessionTTL}}.apply(t)
}
