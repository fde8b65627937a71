package state

import (
	"fmt"
	"iter"
	"slices"
	"time"
)

// Invitation lets machines join, or a person in. Its secret is only in the token that somebody was given.
type Invitation struct {
	ID          string
	SecretHash  string
	Role        string `json:",omitempty"` // RoleAny, RoleServer, RoleWorker or RoleUser
	Uses        int    // that are left; -1 for any number
	Time        int64  // when it was made, cluster time
	TTL         time.Duration
	CreateIndex uint64
	ModifyIndex uint64
	User        string   `json:",omitempty"` // for whom it is, with RoleUser, and the policies that this person gets
	Policies    []string `json:",omitempty"`
	Pool        string   `json:",omitempty"` // the node pool of who comes by it; NodePoolAll or "" leaves the choice to them
	// TokenTTL is the lifetime of the person's token, 0 for no expiry. The token is renewable unless FixedExpiry is
	// set. Both from level 4 on.
	TokenTTL    time.Duration `json:",omitempty"`
	FixedExpiry bool          `json:",omitempty"`
}

// Until is the cluster time at which it expires.
func (i *Invitation) Until() int64 { return i.Time + int64(i.TTL) }

// maxInvitations bounds those that still count.
const maxInvitations = 10_000

// MaxInvitation is how long an invitation may last.
const MaxInvitation = 366 * 24 * time.Hour

func invitationTable() kind[Invitation] {
	return kind[Invitation]{
		name: "invitations", key: func(i *Invitation) string { return i.ID },
		indexes:  func(i *Invitation) (*uint64, *uint64) { return &i.CreateIndex, &i.ModifyIndex },
		commands: []commandKind{command[Invite](), command[RevokeInvitation](), command[Login]()},
		times:    func(i *Invitation) []int64 { return []int64{i.Time} },
	}
}

// Invitations yields the invitations that were not revoked, in order of their IDs. Some may have expired.
func (s *Snapshot) Invitations() iter.Seq[*Invitation] { return tableOf[Invitation](s).all() }

// Invited is the invitation whose secret somebody knows. It may have expired, or be used up.
func (s *Snapshot) Invited(id, secretHash string) (*Invitation, error) {
	if i := tableOf[Invitation](s).get(id); i != nil && i.SecretHash == secretHash {
		return i, nil
	}
	return nil, notInvited("the cluster knows no such invitation; make one with `drover invite`")
}

// Invite stores an invitation, and forgets those that have expired.
type Invite struct {
	Invitation Invitation
	Time       int64
}

func (c Invite) stamp() stamp {
	expires := c.Invitation.TokenTTL != 0 || c.Invitation.FixedExpiry
	return stamp{kind: "Invite", level: levelIf(false, true, expires), at: c.Time}
}

func (c Invite) apply(t *tx) (any, error) {
	if !t.next.Secured() {
		return nil, fmt.Errorf("invite: this cluster is open: whoever reaches it joins it: %w", ErrConflict)
	}
	i := c.Invitation
	roles := []string{RoleAny, RoleServer, RoleWorker, RoleUser}
	if checkName(i.ID) != nil || i.SecretHash == "" || len(i.SecretHash) > maxNameBytes || i.Uses == 0 || i.Uses < -1 ||
		i.TTL <= 0 || i.TTL > MaxInvitation || !slices.Contains(roles, i.Role) ||
		len(i.User) > maxNameBytes || (i.Role == RoleUser) != (len(i.Policies) > 0) {
		return nil, fmt.Errorf("invite: %w", ErrInvalid)
	}
	all := tableOf[Invitation](t.next)
	for _, old := range slices.Collect(t.next.Invitations()) {
		if old.Until() <= t.now {
			all.remove(t, old.ID)
		}
	}
	if all.count() >= maxInvitations {
		return nil, fmt.Errorf("invite: there are %d invitations: %w", maxInvitations, ErrLimit)
	}
	i.CreateIndex, i.Time = 0, t.now
	all.put(t, &i)
	return Done{Index: t.index}, nil
}

// RevokeInvitation ends an invitation. Who came by it stays.
type RevokeInvitation struct {
	RequestID string
	ID        string
	Time      int64
}

func (c RevokeInvitation) stamp() stamp {
	return stamp{kind: "RevokeInvitation", level: 3, at: c.Time, request: c.RequestID, object: "invitation " + c.ID}
}

func (c RevokeInvitation) apply(t *tx) (any, error) {
	all := tableOf[Invitation](t.next)
	if all.get(c.ID) == nil {
		return nil, fmt.Errorf("revoke invitation %q: %w", truncate(c.ID, maxNameBytes), ErrNotFound)
	}
	all.remove(t, c.ID)
	return Done{Index: t.index}, nil
}

// Login gives an invited person a token. The same one may be asked for again: an answer may have been lost.
type Login struct {
	Invitation string // its ID
	SecretHash string
	AccessorID string // of the token
	TokenHash  string // of its secret
	Time       int64
}

func (c Login) stamp() stamp {
	return stamp{kind: "Login", level: 3, at: c.Time, object: "invitation " + c.Invitation}
}

func (c Login) apply(t *tx) (any, error) {
	if old := t.next.ACLToken(c.TokenHash); old != nil {
		return old, nil
	}
	inv, err := t.next.Invited(c.Invitation, c.SecretHash)
	if err != nil {
		return nil, err
	}
	if inv.Role != RoleUser {
		return nil, notInvited("the invitation is for machines: use it with `drover join`")
	}
	if err := inv.admits(RoleUser, t.now); err != nil {
		return nil, err
	}
	put := PutACLToken{Token: &ACLToken{
		AccessorID: c.AccessorID, SecretHash: c.TokenHash, Name: inv.User, Type: TokenClient, Policies: inv.Policies,
		TTL: inv.TokenTTL,
	}}
	if !inv.FixedExpiry {
		put.Token.Period = inv.TokenTTL
	}
	if _, err := put.apply(t); err != nil {
		return nil, err
	}
	t.useUp(inv)
	return t.next.ACLToken(c.TokenHash), nil
}
