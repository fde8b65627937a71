package soak

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"slices"
	"time"
	"uuid"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/auth/trust"
	"github.com/drover-io/drover/state"
)

// loginTTL outlasts every run, so a token that stops working was lost or revoked.
const loginTTL = 1000 * time.Hour

// login is a user's token.
type login struct {
	name, accessor, secret string
	fixed, revoked         bool
	expires                time.Time // last acknowledged expiry
}

// useLogin renews the token of a new or existing user, and sometimes revokes it.
func useLogin(ctx context.Context, m *model, r *rand.Rand) error {
	valid := slices.DeleteFunc(slices.Clone(m.logins), func(l *login) bool { return l.revoked })
	if len(valid) < 2 {
		if err := m.logIn(ctx, r.IntN(3) == 0); err != nil {
			return err
		}
		valid = append(valid, m.logins[len(m.logins)-1])
	}
	l := pick(r, valid)
	if err := m.renew(ctx, l); err != nil || r.IntN(3) > 0 {
		return err
	}
	m.log("acl token delete %s", l.name)
	l.revoked = true
	return m.write(ctx, "", func(ctx context.Context, c *api.Client, w api.WriteOptions) error {
		return errOf(c.RevokeACLToken(ctx, l.accessor, w))
	})
}

func (m *model) logIn(ctx context.Context, fixed bool) error {
	l := &login{name: fmt.Sprint("user", m.nextID()), accessor: uuid.New().String(), secret: uuid.New().String(),
		fixed: fixed}
	m.log("login %s, fixed expiry: %t", l.name, fixed)
	var invitation trust.Invitation
	if err := m.call(ctx, func(ctx context.Context, c *api.Client) error {
		i, err := c.Invite(ctx, &api.InvitationRequest{
			Role: state.RoleUser, User: l.name, Policies: []string{"viewer"}, TokenTTL: loginTTL, FixedExpiry: fixed,
		})
		if err == nil {
			invitation, err = trust.ParseToken(i.Token)
		}
		return err
	}); err != nil {
		return err
	}
	m.logins = append(m.logins, l)
	return m.call(ctx, func(ctx context.Context, c *api.Client) error {
		t, err := c.Login(ctx, &api.LoginRequest{
			Invitation: invitation.ID, Secret: invitation.Secret, AccessorID: l.accessor, SecretID: l.secret,
		})
		if err == nil && t.ExpirationTime != nil {
			l.expires = *t.ExpirationTime
		}
		return err
	})
}

func (m *model) renew(ctx context.Context, l *login) error {
	m.log("acl token renew as %s", l.name)
	err := m.call(ctx, func(ctx context.Context, c *api.Client) error {
		t, err := l.request(ctx, c, http.MethodPut, "/v1/acl/token/self/renew")
		if err == nil {
			l.expires = *t.ExpirationTime
		}
		return err
	})
	if l.fixed && err == nil {
		return fmt.Errorf("the token of %s has a fixed expiry and was renewed", l.name)
	}
	if l.fixed {
		return m.tolerate(err, api.ErrConflict)
	}
	return err
}

// request sends a request with the user's token, and returns the token in the response.
func (l *login) request(ctx context.Context, c *api.Client, method, path string) (*api.ACLTokenView, error) {
	t := &api.ACLTokenView{}
	if err := requestWithToken(ctx, c, l.secret, method, path, t); err != nil {
		return nil, err
	}
	if t.ExpirationTime == nil {
		return nil, api.NewError(api.CodeInternal, "", "the token of %s does not expire", l.name)
	}
	return t, nil
}

// loginsAreDurable checks I12.
func loginsAreDurable(ctx context.Context, m *model, _ *view) error {
	for _, l := range m.logins {
		var t *api.ACLTokenView
		err := m.try(ctx, func(ctx context.Context, c *api.Client) (err error) {
			t, err = l.request(ctx, c, http.MethodGet, "/v1/acl/token/self")
			return err
		})
		switch {
		case l.revoked && errors.Is(err, api.ErrForbidden):
		case err != nil:
			return fmt.Errorf("the token of %s: %w", l.name, err)
		case l.revoked:
			return fmt.Errorf("the token of %s was revoked and still works", l.name)
		case t.ExpirationTime.Before(l.expires.Add(-time.Second)),
			l.fixed && t.ExpirationTime.After(l.expires.Add(time.Second)):
			return fmt.Errorf("the token of %s expires at %s, but %s was acknowledged",
				l.name, t.ExpirationTime, l.expires)
		}
	}
	return nil
}
