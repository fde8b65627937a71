package state

import (
	"cmp"
	"errors"
	"fmt"
	"iter"
	"slices"
	"time"
)

// ACLToken identifies a caller and lists its permissions. Requests are authenticated by the hash of its secret.
type ACLToken struct {
	AccessorID  string // public identifier
	SecretHash  string
	Name        string        `json:",omitempty"` // name of the user or program, such as "alice"
	Type        string        // TokenClient or TokenManagement
	Policies    []string      `json:",omitempty"` // policy names
	Roles       []string      `json:",omitempty"` // role names
	Time        int64         // creation time, in cluster time
	TTL         time.Duration `json:",omitempty"` // 0 means no expiry
	CreateIndex uint64
	ModifyIndex uint64
	Owner       *TokenOwner `json:",omitempty"` // set for login links and sessions; from level 4 on
	// Period is the lifetime that each renewal grants; 0 for a token that cannot be renewed. From level 4 on.
	Period time.Duration `json:",omitempty"`
	// Global has no effect, because a cluster is one region. Nomad's clients read it back. From level 4 on.
	Global bool `json:",omitempty"`
	// Sealed is the encrypted secret of a token whose creator needs to read it again, and DataKey is the ID of the key
	// that decrypts it. From level 4 on.
	Sealed  []byte `json:",omitempty"`
	DataKey string `json:",omitempty"`
}

// Token types.
const (
	TokenClient     = "client"     // has the permissions of its policies and roles
	TokenManagement = "management" // has all permissions
)

// maxTokens limits the number of unexpired tokens.
const maxTokens = 100_000

// Expired reports whether the token has expired at the given cluster time.
func (t *ACLToken) Expired(now int64) bool { return t.TTL > 0 && t.Time+int64(t.TTL) <= now }

func aclTokenTable() tableSpec[ACLToken] {
	return tableSpec[ACLToken]{
		name: "acl-tokens", key: func(t *ACLToken) string { return t.SecretHash },
		backup:  backupEncrypted,
		indexes: func(t *ACLToken) (*uint64, *uint64) { return &t.CreateIndex, &t.ModifyIndex },
		commands: []commandKind{command[PutACLToken](), command[DeleteACLToken](), command[ExchangeACLToken](),
			command[CreateLoginLink](),
			command[RenewACLToken]()},
		times: func(t *ACLToken) []int64 { return []int64{t.Time} },
	}
}

// ACLToken returns the token with the given secret hash, or nil. The token may have expired.
func (s *Snapshot) ACLToken(secretHash string) *ACLToken { return tableOf[ACLToken](s).get(secretHash) }

// ACLTokens yields all tokens, including expired ones, in unspecified order.
func (s *Snapshot) ACLTokens() iter.Seq[*ACLToken] { return tableOf[ACLToken](s).all() }

// ACLTokenOf returns the token with the given accessor ID, or nil.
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
		v.errorf("name", "must be at most %d bytes, got %d", maxNameBytes, len(t.Name))
	}
	v.oneOf("type", t.Type, TokenClient, TokenManagement, TokenOneTime)
	switch noGrants := len(t.Policies) == 0 && len(t.Roles) == 0; {
	case t.Type != TokenClient && !noGrants:
		v.errorf("policies", "a management token has all permissions and must not have policies or roles")
	case t.Type == TokenClient && noGrants:
		v.errorf("policies", "a client token needs at least one policy or role")
	}
	v.policyNames(t.Policies)
	v.policyNames(t.Roles)
	switch {
	case t.TTL < 0:
		v.errorf("ttl", "must not be negative")
	case t.Type == TokenOneTime && (t.TTL == 0 || t.TTL > maxOneTimeTTL):
		v.errorf("ttl", "must be set and at most %s for a one-time token", maxOneTimeTTL)
	}
	return errors.Join(errs...)
}

// PutACLToken creates or updates a token. Creating a token also deletes the expired ones.
type PutACLToken struct {
	RequestID string
	Token     *ACLToken // an update changes only Name, Type, Policies and Roles
	Time      int64
}

func (c PutACLToken) info() commandInfo {
	s := commandInfo{kind: "PutACLToken", level: 3, at: c.Time, request: c.RequestID}
	if c.Token != nil {
		s.object = "token " + c.Token.AccessorID
		if c.Token.Period != 0 || c.Token.Global || c.Token.Sealed != nil {
			s.level = RenewalLevel
		}
	}
	return s
}

func (c PutACLToken) validate() error {
	if c.Token == nil {
		return fmt.Errorf("write token: the request contains no token: %w", ErrInvalid)
	}
	if err := c.Token.Validate(); err != nil {
		return fmt.Errorf("write token %q: %w: %w", truncate(c.Token.AccessorID, maxNameBytes), err, ErrInvalid)
	}
	return nil
}

func (c PutACLToken) apply(t *tx) (any, error) {
	if c.Token == nil || checkName(c.Token.AccessorID) != nil {
		return nil, fmt.Errorf("write token: the accessor ID is missing or invalid: %w", ErrInvalid)
	}
	row, all := *c.Token, tableOf[ACLToken](t.next)
	row.CreateIndex, row.Time = 0, t.now
	if old := t.next.ACLTokenOf(row.AccessorID); old != nil {
		if old.Owner != nil {
			return nil,
				fmt.Errorf("update token %q: a session inherits the policies of its user and cannot be changed: %w",
					row.AccessorID,
					ErrConflict)
		}
		row.SecretHash = old.SecretHash
		row.Time = old.Time
		row.TTL = old.TTL
		row.CreateIndex = old.CreateIndex
		row.Period = old.Period
		row.Global = old.Global
		row.Sealed, row.DataKey = old.Sealed, old.DataKey
		all.put(t, &row)
		return Done{Index: t.index}, nil
	}
	if row.SecretHash == "" || len(row.SecretHash) > maxNameBytes {
		return nil, fmt.Errorf("update token %q: %w", truncate(row.AccessorID, maxNameBytes), ErrNotFound)
	}
	for _, old := range slices.Collect(t.next.ACLTokens()) {
		if old.Expired(t.now) {
			all.remove(t, old.SecretHash)
		}
	}
	if all.count() >= maxTokens {
		return nil, fmt.Errorf("create token: the cluster already has %d tokens: %w", maxTokens, ErrLimit)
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

func (c DeleteACLToken) info() commandInfo {
	return commandInfo{kind: "DeleteACLToken", level: 3, at: c.Time, request: c.RequestID,
		object: "token " + c.AccessorID}
}

func (c DeleteACLToken) apply(t *tx) (any, error) {
	old := t.next.ACLTokenOf(c.AccessorID)
	if old == nil {
		return nil, fmt.Errorf("revoke token %q: %w", truncate(c.AccessorID, maxNameBytes), ErrNotFound)
	}
	tableOf[ACLToken](t.next).remove(t, old.SecretHash)
	return Done{Index: t.index}, nil
}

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
	if old == nil || old.Type != TokenOneTime || old.Expired(t.now) {
		return nil, fmt.Errorf("exchange one-time token: the token was already used or has expired: %w", ErrNotFound)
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

// MaxTokenPeriod limits the lifetime of a login token.
const MaxTokenPeriod = 10 * 366 * 24 * time.Hour

// RenewACLToken moves the expiry of a renewable token to one Period from now. The secret stays the same.
type RenewACLToken struct {
	AccessorID string
	Time       int64
}

func (c RenewACLToken) info() commandInfo {
	return commandInfo{kind: "RenewACLToken", level: RenewalLevel, at: c.Time, object: "token " + c.AccessorID}
}

func (c RenewACLToken) apply(t *tx) (any, error) {
	old := t.next.ACLTokenOf(c.AccessorID)
	switch {
	case old == nil || old.Expired(t.now):
		return nil, fmt.Errorf("renew token %q: %w", truncate(c.AccessorID, maxNameBytes), ErrNotFound)
	case old.Period <= 0:
		return nil, fmt.Errorf("renew token %q: the token is not renewable: %w", old.AccessorID, ErrConflict)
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
