package nomad

import (
	"cmp"
	"crypto/sha256"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
)

// withRules requests a policy as a policy file, which is the only form that Nomad's clients read.
func withRules(_ http.Header, q url.Values) { q.Set("rules", "true") }

// link refers to a policy or a role.
type link struct {
	ID   string `json:",omitempty"`
	Name string
}

// role is an ACL role in Nomad's format. Its ID is its name, unless it was imported from Nomad.
type role struct {
	ID                       string
	Name                     string
	Description              string
	Policies                 []link
	CreateIndex, ModifyIndex uint64
}

func roleOf(r state.ACLRole) role {
	out := role{ID: cmp.Or(r.NomadID, r.Name), Name: r.Name, Description: r.Description, CreateIndex: r.CreateIndex,
		ModifyIndex: r.ModifyIndex}
	for _, name := range r.Policies {
		out.Policies = append(out.Policies, link{Name: name})
	}
	return out
}

func readRole(x *exchange) (any, error) { return roleByName(x, x.id()) }

func roleByName(x *exchange, name string) (any, error) {
	var stored state.ACLRole
	err := x.call("acl.role.read", name, nil, nil, &stored)
	return roleOf(stored), err
}

// findRole returns the ID and the name of the role that has either. Both are ref if the caller can read no such role.
func findRole(x *exchange, ref string) (link, error) {
	if ref == "" {
		return link{}, nil
	}

	var stored state.ACLRole
	err := x.lookup("acl.role.read", ref, nil, &stored)
	if errors.Is(err, api.ErrNotFound) || errors.Is(err, api.ErrForbidden) {
		return link{ID: ref, Name: ref}, nil
	}
	return link{ID: cmp.Or(stored.NomadID, stored.Name), Name: stored.Name}, err
}

// resolveRoles completes the token's links to roles.
func (t *token) resolveRoles(x *exchange) (err error) {
	const maxRoles = 100 // of a token; the API refuses more
	for i, r := range t.Roles[:min(len(t.Roles), maxRoles)] {
		if t.Roles[i], err = findRole(x, cmp.Or(r.ID, r.Name)); err != nil {
			return err
		}
	}
	return nil
}

// putRole creates a role, or updates the one in the path.
func putRole(x *exchange) (any, error) {
	req, err := decodeBody[role](x)
	if err != nil {
		return nil, err
	}
	current, err := findRole(x, x.id())
	if err != nil {
		return nil, err
	}

	row := state.ACLRole{Name: cmp.Or(req.Name, current.Name), Description: req.Description}
	for _, p := range req.Policies {
		row.Policies = append(row.Policies, p.Name)
	}
	switch {
	case row.Name == "":
		return nil, api.NewError(api.CodeInvalid, "", "the role has no Name")
	case x.id() != "" && current.Name != row.Name:
		return nil, notSupported("renaming role %s: create role %s, then update the tokens", current.Name, row.Name)
	case x.id() == "":
		if err := x.lookup("acl.role.read", row.Name, nil, nil); err == nil {
			return nil, api.NewError(api.CodeConflict, "update it instead", "role %s already exists", row.Name)
		} else if !errors.Is(err, api.ErrNotFound) {
			return nil, err
		}
	}
	if err := x.call("acl.role.put", row.Name, x.query, row, nil); err != nil {
		return nil, err
	}
	return roleByName(x, row.Name)
}

// token is an ACL token in Nomad's format.
type token struct {
	AccessorID               string
	SecretID                 string
	Name                     string
	Type                     string
	Policies                 []string
	Roles                    []link
	Global                   bool
	CreateTime               time.Time
	ExpirationTime           *time.Time
	ExpirationTTL            any    // a duration as text, or in nanoseconds
	Hash                     []byte // changes with the token's name and permissions
	CreateIndex, ModifyIndex uint64
}

func tokenOf(t api.ACLTokenView) token {
	out := token{AccessorID: t.AccessorID, SecretID: t.StoredSecret, Name: t.Name, Type: t.Type, Policies: t.Policies,
		Global: t.Global, CreateTime: t.CreateTime, ExpirationTime: t.ExpirationTime, CreateIndex: t.CreateIndex,
		ModifyIndex: t.ModifyIndex}
	for _, name := range t.Roles {
		out.Roles = append(out.Roles, link{ID: name, Name: name})
	}
	hash := sha256.Sum256(fmt.Appendf(nil, "%q %q %q %q %t", t.Name, t.Type, t.Policies, t.Roles, t.Global))
	out.Hash, out.ExpirationTTL = hash[:], ""
	if t.ExpirationTime != nil {
		out.ExpirationTTL = t.ExpirationTime.Sub(t.CreateTime).String()
	}
	return out
}

func (t *token) request(x *exchange) (req api.ACLTokenRequest, err error) {
	if err := t.resolveRoles(x); err != nil {
		return req, err
	}

	req = api.ACLTokenRequest{Name: t.Name, Type: t.Type, Policies: t.Policies, Global: t.Global}
	for _, r := range t.Roles {
		req.Roles = append(req.Roles, r.Name)
	}
	switch ttl := t.ExpirationTTL.(type) {
	case nil:
	case float64:
		req.ExpirationTTL = time.Duration(ttl)
	default:
		if req.ExpirationTTL, err = time.ParseDuration(cmp.Or(fmt.Sprint(ttl), "0")); err != nil {
			return req, api.NewError(api.CodeInvalid, `use a duration such as "8h"`, "ExpirationTTL: %s", err)
		}
	}
	return req, nil
}

// createToken creates a token whose secret is stored, because Terraform reads it again on every refresh.
func createToken(x *exchange) (any, error) {
	t, err := decodeBody[token](x)
	if err != nil {
		return nil, err
	}
	if t.AccessorID != "" || t.SecretID != "" {
		return nil, notSupported("choosing the AccessorID or SecretID of a token: omit them")
	}
	req, err := t.request(x)
	if err != nil {
		return nil, err
	}
	if t.ExpirationTime != nil && req.ExpirationTTL == 0 {
		req.ExpirationTTL = cmp.Or(time.Until(*t.ExpirationTime), -1) // 0 would mean no expiry
	}
	req.StoreSecret = true
	var res api.NewACLToken
	err = x.call("acl.token.create", "", x.query, req, &res)
	res.StoredSecret = res.SecretID
	out := tokenOf(res.ACLTokenView)
	out.Roles = t.Roles
	return out, err
}

func updateToken(x *exchange) (any, error) {
	t, err := decodeBody[token](x)
	if err != nil {
		return nil, err
	}
	req, err := t.request(x)
	if err != nil {
		return nil, err
	}
	if err := x.call("acl.token.update", x.id(), x.query, req, nil); err != nil {
		return nil, err
	}
	return readToken(x)
}

func readToken(x *exchange) (any, error) {
	var t api.ACLTokenView
	if err := x.call("acl.token.read", x.id(), url.Values{"secret": {"true"}}, nil, &t); err != nil {
		return nil, err
	}
	out := tokenOf(t)
	return &out, out.resolveRoles(x)
}

func readOwnToken(x *exchange) (any, error) {
	var self api.ACLSelf
	if err := x.call("acl.self", "", x.query, nil, &self); err != nil {
		return nil, err
	}
	out := tokenOf(self.ACLTokenView)
	if out.AccessorID == "" {
		out.AccessorID, out.Name, out.Type = state.PolicyAnonymous, state.PolicyAnonymous, state.TokenClient
	} else {
		out.SecretID = x.r.Header.Get(headerToken)
	}
	return out, nil
}
