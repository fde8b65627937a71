package state

import (
	"fmt"
	"slices"

	"github.com/drover-io/drover/state/feature"
)

// RevokeUser deletes all tokens with a name, their sessions and login links, and the invitations for that name. If
// the user has signed in at an issuer, it also deletes all that derives from their logins, under whatever name. It is
// one command, so that no invitation becomes a token in between. From level 7 on.
type RevokeUser struct {
	Name string
	Time int64
}

// RevokeUserResult holds the deleted rows, some of which may have expired.
type RevokeUserResult struct {
	Tokens      []*ACLToken
	Invitations []*Invitation
}

func (c RevokeUser) info() commandInfo {
	return commandInfo{kind: "RevokeUser", level: feature.RevokeUser, at: c.Time,
		object: fmt.Sprintf("user %q", truncate(c.Name, maxNameBytes))}
}

func (c RevokeUser) apply(t *tx) (any, error) {
	if c.Name == "" { // would match the unnamed tokens, and the invitations of machines
		return nil, fmt.Errorf("revoke user: the name is missing: %w", ErrInvalid)
	}

	fromLogin := t.next.loginsOf(c.Name)
	isTheirs := func(token *ACLToken) bool { return token != nil && (token.Name == c.Name || fromLogin(token.SSO)) }
	var out RevokeUserResult
	for token := range t.next.ACLTokens() {
		isDerived := token.Owner != nil && isTheirs(t.next.ACLToken(token.Owner.SecretHash))
		if isDerived || isTheirs(token) {
			out.Tokens = append(out.Tokens, token)
		}
	}
	out.Invitations = slices.DeleteFunc(slices.Collect(t.next.Invitations()), func(i *Invitation) bool {
		return (i.Role != RoleUser || i.User != c.Name) && !fromLogin(i.SSO)
	})
	if len(out.Tokens)+len(out.Invitations) == 0 {
		return nil, fmt.Errorf("revoke user %q: %w", truncate(c.Name, maxNameBytes), ErrNotFound)
	}

	for _, token := range out.Tokens {
		tableOf[ACLToken](t.next).remove(t, token.SecretHash)
	}
	for _, i := range out.Invitations {
		tableOf[Invitation](t.next).remove(t, i.ID)
	}
	return out, nil
}

// loginsOf returns a function that reports whether a login, which may be nil, is of an account that has signed in with
// a name. An account keeps its subject when its address changes.
func (s *Snapshot) loginsOf(name string) func(*SSOLogin) bool {
	type account struct{ issuer, subject string }
	accounts := map[account]bool{}
	add := func(l *SSOLogin) {
		if l != nil && l.User == name {
			accounts[account{l.Issuer, l.Subject}] = true
		}
	}

	for token := range s.ACLTokens() {
		add(token.SSO)
	}
	for i := range s.Invitations() {
		add(i.SSO)
	}
	return func(l *SSOLogin) bool { return l != nil && accounts[account{l.Issuer, l.Subject}] }
}
