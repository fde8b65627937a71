package state

import (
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
