package consul

import (
	"context"
	"math"
	"net/http"
	"strings"
	"testing"

	"github.com/drover-io/drover/api"
)

func TestTaskSeesOnlyItsNamespace(t *testing.T) {
	const ofDefault, own = `"many"`, `"consul.shop"`
	for _, c := range []struct {
		name, from string
		limit      api.CatalogLimit
		want       []string
	}{
		{"new job", pod, api.CatalogLimit{CreatedUpTo: 6}, []string{own}},
		{"earlier job", pod, api.CatalogLimit{CreatedUpTo: 7}, []string{own, ofDefault}},
		{"restricted namespace", pod, api.CatalogLimit{CreatedUpTo: 7, Except: []string{"shop"}}, []string{own}},
		{"process on the host", "127.0.0.1", api.CatalogLimit{}, []string{ofDefault}},
		{"process with the host's address", "10.0.0.1", api.CatalogLimit{}, []string{ofDefault}},
		{"task behind the address of another node", "10.0.0.2", api.CatalogLimit{CreatedUpTo: 7}, nil},
	} {
		s := testServer(t)
		u := &api.CatalogUpdate{Namespaces: []string{"default"}, Limit: &c.limit}
		s.current.Store(s.current.Load().with(u, &s.cfg))

		body, want := send(s, http.MethodGet, c.from, "catalog/services").Body.String(), strings.Join(c.want, " ")
		for _, name := range []string{own, ofDefault} {
			if strings.Contains(body, name) != strings.Contains(want, name) {
				t.Errorf("%s: got %s, want %s", c.name, body, want)
			}
		}
	}
}

func TestReadersTokenShowsNoPasswords(t *testing.T) {
	s := testServer(t)
	s.tokens.resolve = func(context.Context, string) (*api.CatalogGrant, error) {
		return &api.CatalogGrant{Namespaces: []string{"default"}, Masked: []string{"default"}}, nil
	}
	in := instance("a", "id1", "10.0.0.1", 80, "traefik.enable=true", "caddy.basicauth.ann=hunter2")
	in.Compose, in.Meta = true, map[string]string{"login": "hunter2"}
	admin := api.CatalogService{Hash: 50, Namespace: "default", Name: "admin", Instances: []api.CatalogInstance{in}}
	u := &api.CatalogUpdate{Namespaces: []string{"default"}, Services: []api.CatalogService{admin}}
	s.current.Store(s.current.Load().with(u, &s.cfg))

	for _, path := range []string{"catalog/services", "catalog/service/admin", "health/state/any"} {
		for from, want := range map[string]bool{"10.0.0.3": false, "127.0.0.1": true} {
			body := send(s, http.MethodGet, from, path, "X-Consul-Token", "monitor").Body.String()
			if strings.Contains(body, "hunter2") != want || !strings.Contains(body, "traefik.enable=true") {
				t.Errorf("%s from %s: got %.500s", path, from, body)
			}
		}
	}
}

func TestEarlierJobSeesNoPasswordsOfOthers(t *testing.T) {
	grants := map[string]*api.CatalogGrant{
		"viewer":    {Namespaces: []string{"default", "shop"}, Masked: []string{"default", "shop"}},
		"own":       {Namespaces: []string{"shop"}},
		"developer": {Namespaces: []string{"default"}},
	}
	for _, c := range []struct {
		name, namespace, token string
		createdUpTo            uint64
		want                   bool
	}{
		{"another namespace", "default", "", 7, false},
		{"a viewer's token", "default", "viewer", 7, false},
		{"a token for its own namespace", "default", "own", 7, false},
		{"a token that reads passwords", "default", "developer", 7, true},
		{"a stored policy", "default", "", math.MaxUint64, true},
		{"its own namespace", "shop", "viewer", 7, true},
	} {
		s := testServer(t)
		s.tokens.resolve = func(_ context.Context, name string) (*api.CatalogGrant, error) { return grants[name], nil }

		in := instance("a", "id1", "10.0.0.1", 80, "caddy.basicauth.ann=hunter2")
		in.Compose = true
		admin := api.CatalogService{Hash: 50, Namespace: c.namespace, Name: "admin"}
		admin.Instances = []api.CatalogInstance{in}
		u := &api.CatalogUpdate{Namespaces: []string{"default"}, Services: []api.CatalogService{admin},
			Limit: &api.CatalogLimit{CreatedUpTo: c.createdUpTo}}
		s.current.Store(s.current.Load().with(u, &s.cfg))

		body := send(s, http.MethodGet, pod, "catalog/service/admin", "X-Consul-Token", c.token).Body.String()
		if strings.Contains(body, "hunter2") != c.want || !strings.Contains(body, "id1") {
			t.Errorf("%s: got %.500s", c.name, body)
		}
	}
}
