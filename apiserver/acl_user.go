package apiserver

import (
	"cmp"
	"errors"
	"maps"
	"slices"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/auth/sso"
	"github.com/drover-io/drover/internal/wording"
	"github.com/drover-io/drover/state"
)

func revokeUser(c *call, req *api.RevokeUserRequest) (*api.RevokedUser, error) {
	snap := c.s.b.State.Snapshot()
	switch names := usersMeant(snap, req); {
	case len(names) > 1:
		return nil, api.NewError(api.CodeConflict, "remove one with `drover acl token delete NAME --all`",
			"nothing was revoked, because %.200q matches several users: %q", req.Name, names)
	case len(names) == 1:
		req.Name = names[0]
	}

	deleted, err := propose[state.RevokeUserResult](c, state.RevokeUser{Name: req.Name, Time: c.s.b.Now()})
	if errors.Is(err, state.ErrNotFound) {
		return nil, errUserNotFound(snap, req.Name)
	}
	if err != nil {
		return nil, err
	}

	out := &api.RevokedUser{Name: req.Name, Tokens: []api.ACLTokenView{}, Invitations: []api.InvitationView{}}
	out.Similar = usersMeant(c.s.b.State.Snapshot(), &api.RevokeUserRequest{Name: req.Name, SSO: true})

	now := c.clusterNow(snap)
	for _, t := range deleted.Tokens {
		if !snap.TokenExpired(t, now) {
			out.Tokens = append(out.Tokens, tokenView(snap, t))
		}
	}
	slices.SortFunc(out.Tokens, func(a, b api.ACLTokenView) int { return cmp.Compare(a.CreateIndex, b.CreateIndex) })
	for _, i := range deleted.Invitations {
		if snap.InvitationEnd(i) > now && i.Uses != 0 {
			out.Invitations = append(out.Invitations, invitationView(snap, i))
		}
	}
	return out, nil
}

// usersMeant returns the names of the users whom a request may mean.
func usersMeant(snap *state.Snapshot, req *api.RevokeUserRequest) []string {
	names := map[string]bool{}
	add := func(name string, login *state.SSOLogin) {
		if req.SSO && login != nil && sso.MayMean(req.Name, login) {
			names[login.User] = true
		} else if name == req.Name {
			names[name] = true
		}
	}

	for t := range snap.ACLTokens() {
		add(t.Name, t.SSO)
	}
	for i := range snap.Invitations() {
		add(i.User, i.SSO)
	}
	return slices.Sorted(maps.Keys(names))
}

func errUserNotFound(snap *state.Snapshot, name string) error {
	var names []string
	for t := range snap.ACLTokens() {
		names = append(names, t.Name)
	}

	next := "list the names with `drover acl token list` and `drover invite list`"
	if near := wording.Nearest(name, names); near != "" {
		next = "did you mean " + near + "?"
	}
	return api.NewError(api.CodeNotFound, next, "no token or invitation has the name %.200q", name)
}
