package state

import (
	"errors"
	"fmt"
	"iter"
	"slices"
	"time"

	"github.com/drover-io/drover/state/feature"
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
	// BuiltInCI is set by the cluster if PolicyCI in Policies is the built-in policy. From level 5 on.
	BuiltInCI bool `json:",omitempty"`
	// EndDate is the date of expiry, if a restore has replaced the offsets that imply it. From level 6 on.
	EndDate int64 `json:",omitempty"`
	// SSO is set if the token derives from a login at an issuer. From level 7 on.
	SSO *SSOLogin `json:",omitempty"`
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
			command[CreateLoginLink](), command[RevokeUser](),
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
		if c.Token.BuiltInCI {
			s.level = feature.CIPolicy
		}
		if c.Token.SSO != nil {
			s.level = feature.SingleSignOn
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
	if c.Token != nil {
		if err := t.admitSSOLogin(c.Token.SSO); err != nil {
			return nil, err
		}
	}
	return c.store(t)
}

// store is like apply for a token that replaces another credential, which has been admitted.
func (c PutACLToken) store(t *tx) (any, error) {
	if c.Token == nil || checkName(c.Token.AccessorID) != nil {
		return nil, fmt.Errorf("write token: the accessor ID is missing or invalid: %w", ErrInvalid)
	}
	row, all := *c.Token, tableOf[ACLToken](t.next)
	row.CreateIndex, row.Time, row.EndDate = 0, t.now, 0
	row.BuiltInCI = t.next.namesBuiltInCI(row.Policies)
	if old := t.next.ACLTokenOf(row.AccessorID); old != nil {
		if old.Owner != nil {
			return nil,
				fmt.Errorf("update token %q: a session inherits the policies of its user and cannot be changed: %w",
					row.AccessorID,
					ErrConflict)
		}
		row.SecretHash = old.SecretHash
		row.Time = old.Time
		row.TTL, row.EndDate = old.TTL, old.EndDate
		row.CreateIndex = old.CreateIndex
		row.Period = old.Period
		row.Global, row.SSO = old.Global, old.SSO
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

// RenewalLevel is the cluster level from which login tokens expire and can be renewed.
const RenewalLevel = feature.TokenRenewal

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
	case old == nil || t.next.TokenExpired(old, t.now):
		return nil, fmt.Errorf("renew token %q: %w", truncate(c.AccessorID, maxNameBytes), ErrNotFound)
	case old.Period <= 0:
		return nil, fmt.Errorf("renew token %q: the token is not renewable: %w", old.AccessorID, ErrConflict)
	}
	row := *old
	row.TTL, row.EndDate = time.Duration(t.now-row.Time)+row.Period, 0
	tableOf[ACLToken](t.next).put(t, &row)
	return &row, nil
}
