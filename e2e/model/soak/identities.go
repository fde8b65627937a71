package soak

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"

	"github.com/drover-io/drover/api"
)

// renewedTokenFile is the file in which the tasks of web have a token that expires within a round.
const renewedTokenFile = "token.live"

// identitiesFollowAllocations checks I25.
func identitiesFollowAllocations(ctx context.Context, m *model, v *view) error {
	if m.identities == nil {
		m.identities = map[string]string{}
	}
	for _, p := range v.processesOf(m.job("web")) {
		status, err := p.status(ctx) // on a busy machine, the token in the view may have expired since
		if err != nil {
			return err
		}

		for _, token := range []string{p.Env["NOMAD_TOKEN"], status.Sees[renewedTokenFile]} {
			if id, err := m.identify(ctx, token); err != nil || id != p.allocID() {
				return errors.Join(fmt.Errorf("a token of %s authenticates as %q", m.describe(p), id), err)
			}
		}
		m.identities[p.allocID()] = p.Env["NOMAD_TOKEN"]
	}
	for id, token := range m.identities {
		if slices.ContainsFunc(v.processes, func(p Process) bool { return p.allocID() == id }) {
			continue
		}
		if _, err := m.identify(ctx, token); !errors.Is(err, api.ErrForbidden) {
			return errors.Join(fmt.Errorf("the token of the stopped allocation %.8s was not refused", id), err)
		}
		delete(m.identities, id)
	}
	return nil
}

// identify returns the ID of the allocation as which the API authenticates a token.
func (m *model) identify(ctx context.Context, token string) (allocID string, err error) {
	var self api.ACLTokenView
	err = m.try(ctx, func(ctx context.Context, c *api.Client) error {
		return requestWithToken(ctx, c, token, http.MethodGet, "/v1/acl/token/self", &self)
	})
	return self.AccessorID, err
}

// requestWithToken sends a request with a token other than the client's, and decodes the response.
func requestWithToken(ctx context.Context, c *api.Client, token, method, path string, response any) error {
	req, err := c.RawRequest(ctx, method, path, http.Header{api.TokenHeader: {token}}, nil)
	if err != nil {
		return err
	}
	res, err := c.RawDo(req)
	if err != nil {
		return err
	}
	defer res.Body.Close()
	if res.StatusCode != http.StatusOK {
		failure := &api.Error{}
		return errors.Join(json.NewDecoder(res.Body).Decode(failure), failure)
	}
	return json.NewDecoder(res.Body).Decode(response)
}
