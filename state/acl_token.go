package state

import (
	"cmp"
	"errors"
	"fmt"
	"iter"
	"slices"
	"time"
)

// ACLToken is who somebody is, and what they may do. Its secret is only with its owner.
type ACLToken struct {
	AccessorID  string // which names it in lists
	SecretHash  string
	Name        string        `json:",omitempty"` // of a person or a program, for people: "alice"
	Type        string        // TokenClient or TokenManagement
	Policies    []string      `json:",omitempty"` // names
	Roles       []string      `json:",omitempty"` // names
	Time        int64         // when it was made, cluster time
	TTL         time.Duration `json:",omitempty"` // 0 for ever
	CreateIndex uint64
	ModifyIndex uint64
	Owner       *TokenOwner `json:",omitempty"` // of a login link or a session; from level 4 on
	// Period is the lifetime that each renewal grants; 0 for a token that cannot be renewed. From level 4 on.
	Period time.Duration `json:",omitempty"`
}

// Types of tokens, and those that a caller without one has.
const (
	TokenClient     = "client"     // may do what its policies and roles allow
	TokenManagement = "management" // may do everything
)

// maxTokens bounds those that still count.
const maxTokens = 100_000

// Expired reports whether a token counts no more, at a cluster time.
func (t *ACLToken) Expired(now int64) bool { return t.TTL > 0 && t.Time+int64(t.TTL) <= now }

func aclTokenTable() kind[ACLToken] {
	return kind[ACLToken]{
		name: "acl-tokens", key: func(t *ACLToken) string { return t.SecretHash },
		indexes: func(t *ACLToken) (*uint64, *uint64) { return &t.CreateIndex, &t.ModifyIndex },
		commands: []commandKind{command[PutACLToken](), command[DeleteACLToken](), command[ExchangeACLToken](),
			command[CreateLoginLink](),
			command[RenewACLToken]()},
		times: func(t *ACLToken) []int64 { return []int64{t.Time} },
	}
}

// ACLToken is the token with a secret of that hash, nil for none. It may have expired.
func (s *Snapshot) ACLToken(secretHash string) *ACLToken { return tableOf[ACLToken](s).get(secretHash) }

// ACLTokens yields the tokens in no order that means anything. Some may have expired.
func (s *Snapshot) ACLTokens() iter.Seq[*ACLToken] { return tableOf[ACLToken](s).all() }

// ACLTokenOf is the token with that accessor ID, nil for none.
func (s *Snapshot) ACLTokenOf(accessorID string) *ACLToken {
	for t := range s.ACLTokens() {
		if t.AccessorID == accessorID {
			return t
		}
	}
	return nil
}

// Validate checks a token.
func (t *ACLToken) Validate() error {
	var errs []error
	v := validation{errs: &errs}
	v.name("accessor ID", t.AccessorID)
	if len(t.Name) > maxNameBytes {
		v.refuse("name", "must be at most %d bytes, is %d", maxNameBytes, len(t.Name))
	}
	v.oneOf("type", t.Type, TokenClient, TokenManagement, TokenOneTime)
	switch few := len(t.Policies) == 0 && len(t.Roles) == 0; {
	case t.Type != TokenClient && !few:
		v.refuse("policies", "a management token may do everything: give it no policies and roles")
	case t.Type == TokenClient && few:
		v.refuse("policies", "name a policy or a role: the token would allow nothing")
	}
	v.policyNames(t.Policies)
	v.policyNames(t.Roles)
	switch {
	case t.TTL < 0:
		v.refuse("ttl", "must not be negative")
	case t.Type == TokenOneTime && (t.TTL == 0 || t.TTL > maxOneTimeTTL):
		v.refuse("ttl", "a one-time token lasts at most %s", maxOneTimeTTL)
	}
	return errors.Join(errs...)
}

// PutACLToken stores a new token, or changes one, and forgets those that have expired.
type PutACLToken struct {
	RequestID string
	Token     *ACLToken // SecretHash, Time, TTL and Period of one that exists are not taken from it
	Time      int64
}

func (c PutACLToken) stamp() stamp {
	s := stamp{kind: "PutACLToken", level: 3, at: c.Time, request: c.RequestID}
	if c.Token != nil {
		s.object = "token " + c.Token.AccessorID
		if c.Token.Period != 0 {
			s.level = RenewalLevel
		}
	}
	return s
}

func (c PutACLToken) validate() error {
	if c.Token == nil {
		return fmt.Errorf("write a token: there is none: %w", ErrInvalid)
	}
	if err := c.Token.Validate(); err != nil {
		return fmt.Errorf("write token %q: %w: %w", truncate(c.Token.AccessorID, maxNameBytes), err, ErrInvalid)
	}
	return nil
}

func (c PutACLToken) apply(t *tx) (any, error) {
	if c.Token == nil || checkName(c.Token.AccessorID) != nil {
		return nil, fmt.Errorf("write a token: it has no ID: %w", ErrInvalid)
	}
	row, all := *c.Token, tableOf[ACLToken](t.next)
	row.CreateIndex, row.Time = 0, t.now
	if old := t.next.ACLTokenOf(row.AccessorID); old != nil {
		if old.Owner != nil {
			return nil, fmt.Errorf("change token %q: a session has the policies of its user: %w", row.AccessorID,
				ErrConflict)
		}
		row.SecretHash = old.SecretHash
		row.Time = old.Time
		row.TTL = old.TTL
		row.CreateIndex = old.CreateIndex
		row.Period = old.Period
		all.put(t, &row)
		return Done{Index: t.index}, nil
	}
	if row.SecretHash == "" || len(row.SecretHash) > maxNameBytes {
		return nil, fmt.Errorf("change token %q: %w", truncate(row.AccessorID, maxNameBytes), ErrNotFound)
	}
	for _, old := range slices.Collect(t.next.ACLTokens()) {
		if old.Expired(t.now) {
			all.remove(t, old.SecretHash)
		}
	}
	if all.count() >= maxTokens {
		return nil, fmt.Errorf("make a token: there are %d: %w", maxTokens, ErrLimit)
	}
	all.put(t, &row)
	return Done{Index: t.index}, nil
}

// DeleteACLToken revokes a token.
type DeleteACLToken struct {
	RequestID  string
	AccessorID string
	Time       int64
}

func (c DeleteACLToken) stamp() stamp {
	return stamp{kind: "DeleteACLToken", level: 3, at: c.Time, request: c.RequestID, object: "token " + c.AccessorID}
}

func (c DeleteACLToken) apply(t *tx) (any, error) {
	old := t.next.ACLTokenOf(c.AccessorID)
	if old == nil {
		return nil, fmt.Errorf("revoke token %q: %w", truncate(c.AccessorID, maxNameBytes), ErrNotFound)
	}
	tableOf[ACLToken](t.next).remove(t, old.SecretHash)
	return Done{Index: t.index}, nil
}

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

// RenewalLevel is the cluster level from which login tokens expire and can be renewed.
const RenewalLevel = 4

// MaxTokenPeriod bounds the lifetime of a login token.
const MaxTokenPeriod = 10 * 366 * 24 * time.Hour

// RenewACLToken moves the expiry of a renewable token to one Period from now. The secret stays the same.
type RenewACLToken struct {
	AccessorID string
	Time       int64
}

func (c RenewACLToken) stamp() stamp {
	return stamp{kind: "RenewACLToken", level: RenewalLevel, at: c.Time, object: "token " + c.AccessorID}
}

func (c RenewACLToken) apply(t *tx) (any, error) {
	old := t.next.ACLTokenOf(c.AccessorID)
	switch {
	case old == nil || old.Expired(t.now):
		return nil, fmt.Errorf("renew token %q: %w", truncate(c.AccessorID, maxNameBytes), ErrNotFound)
	case old.Period <= 0:
		return nil, fmt.Errorf("renew token %q: it is not renewable: %w", old.AccessorID, ErrConflict)
	}
	row := *old
	row.TTL = time.Duration(t.now-row.Time) + row.Period
	tableOf[ACLToken](t.next).put(t, &row)
	return &row, nil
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

// TokenOwner is the user for whom a login link or a session stands: the holder of a token, or root of a node.
type TokenOwner struct {
	AccessorID string `json:",omitempty"`
	SecretHash string `json:",omitempty"`
	NodeID     string `json:",omitempty"`
}

// EffectiveToken returns the token by which requests with t are authorized, or nil if t is not valid at a cluster
// time. That is t itself unless it has an owner. Otherwise it is a copy with the owner's current name and policies,
// which expires no later than the owner does.
func (s *Snapshot) EffectiveToken(t *ACLToken, now int64) *ACLToken {
	switch {
	case t == nil || t.Expired(now):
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
	if owner == nil || owner.AccessorID != t.Owner.AccessorID || owner.Expired(now) {
		return nil
	}
	out := *t
	out.Name = owner.Name
	if t.Type == TokenSession {
		out.Type = owner.Type
		out.Policies = owner.Policies
		out.Roles = owner.Roles
	}
	if owner.TTL > 0 {
		out.TTL = min(t.TTL, owner.TTL-time.Duration(t.Time-owner.Time))
	}
	return &out
}

// CreateLoginLink stores a one-time token that ExchangeACLToken turns into a session of its owner.
type CreateLoginLink struct {
	RequestID  string
	AccessorID string
	SecretHash string
	Name       string `json:",omitempty"` // only for root of a node
	Owner      TokenOwner
	Time       int64
}

func (c CreateLoginLink) stamp() stamp {
	return stamp{kind: "CreateLoginLink", level: 4, at: c.Time, request: c.RequestID, object: "token " + c.AccessorID}
}

func (c CreateLoginLink) apply(t *tx) (any, error) {
	return t.putOwnedToken(&ACLToken{AccessorID: c.AccessorID, SecretHash: c.SecretHash,
		Name: truncate(c.Name, maxNameBytes), Type: TokenOneTime, TTL: LoginLinkTTL, Owner: &c.Owner})
}

// putOwnedToken stores a login link or a session. It replaces the owner's oldest one if there are maxOwned.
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
