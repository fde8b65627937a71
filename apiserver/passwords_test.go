package apiserver

import (
	"errors"
	"net/http"
	"net/url"
	"strings"
	"testing"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
)

// projectJob returns the job of a Compose project with a password in its command, its environment and its labels.
func projectJob(password string) *state.Job {
	j := testJob("shop", 1)
	g := &j.TaskGroups[0]
	g.Tasks[0].Driver, g.Tasks[0].Env = "docker", map[string]string{"MODE": password}
	g.Tasks[0].Config = map[string]any{"image": "app:1", "docker_defaults": true, "command": "run-" + password}
	g.Services = []state.Service{{Name: "shop", Provider: "nomad", PortLabel: "80", Tags: []string{
		"traefik.enable=true", "traefik.http.routers.shop.rule=Host(`shop.example`) && Header(`A`, `" + password + "`)",
		"traefik.http.routers.shop.middlewares=staff", "traefik.unknown=" + password,
		"traefik.http.middlewares.staff.basicauth.users=ann:$apr1$" + password,
	}, Meta: map[string]string{"login": password}}}
	return j
}

func TestNoRouteShowsPasswordsToReaders(t *testing.T) {
	for _, origin := range []state.ReleaseOrigin{state.FromCompose, state.FromDeploy} {
		t.Run(string(origin), func(t *testing.T) { testReadersSeeNoPasswords(t, origin) })
	}
}

func testReadersSeeNoPasswords(t *testing.T, origin state.ReleaseOrigin) {
	newJob := func(password string) *state.Job {
		j := projectJob(password)
		j.TaskGroups[0].Tasks[0].Config["docker_defaults"] = origin == state.FromCompose
		return j
	}

	runSecure(t, func(t *testing.T, h *testCluster) {
		h.token("monitor")
		h.must(state.RegisterJob{Job: newJob("hunter1"), Release: &state.Release{Origin: origin},
			Submission: &state.Submission{Source: "hunter1", Format: state.FormatHCL}})
		a := h.placeJob(newJob("hunter2"), "c1")

		paths := []string{
			"/v1/event/stream?follow=false", "/v1/service/shop?all", "/v1/job/shop/submission?version=0",
			"/v1/allocation/" + a.ID, "/v1/allocation/" + a.ID + "/services?all",
			"/v1/ingress/test?url=http://shop.example/",
			"/v1/service/shop?all&filter=" + url.QueryEscape(`Meta.login matches "^hunter"`),
		}
		for _, r := range api.Routes() {
			if r.Method == http.MethodGet && !r.Stream && !r.Upgrade && r.Capability.InNamespaces() {
				paths = append(paths, strings.Replace(r.Path, "{id}", "shop", 1))
			}
		}

		shownTo := map[string]int{}
		for _, path := range paths {
			for _, token := range []string{"management", "viewer", "monitor", "developer"} { // some are cached
				_, data := h.raw("s1:4646", http.MethodGet, path, http.Header{api.TokenHeader: {token}}, nil)
				passedFilter := strings.Contains(path, "filter=") && strings.Contains(string(data), a.ID)
				if !strings.Contains(string(data), "hunter") && !passedFilter {
					continue
				}
				shownTo[token]++
				if token == "viewer" || token == "monitor" {
					t.Errorf("%s as %s: %s", path, token, data)
				}
			}
		}
		if shownTo["developer"] < 10 || shownTo["developer"] != shownTo["management"] {
			t.Errorf("responses with the password: %v", shownTo)
		}

		search := []byte(`{"Text": "run-", "Context": "all"}`)
		for token, want := range map[string]bool{"viewer": false, "developer": true} {
			header := http.Header{api.TokenHeader: {token}}
			_, data := h.raw("s1:4646", http.MethodPut, "/v1/search/fuzzy", header, search)
			if strings.Contains(string(data), "hunter") != want {
				t.Errorf("search as %s: %s", token, data)
			}
		}
	})
}

func TestHiddenJobCannotBeSubmitted(t *testing.T) {
	runSecure(t, func(t *testing.T, h *testCluster) {
		h.must(state.RegisterJob{Job: projectJob("hunter2")})
		view, _ := getAs[api.JobView](h, "viewer", "/v1/job/shop")

		req := &api.JobRegisterRequest{Job: view.Job}
		_, err := h.as("s1", "management").RegisterJob(t.Context(), req, api.WriteOptions{})
		if !errors.Is(err, api.ErrInvalid) || !strings.Contains(err.Error(), "incomplete") {
			t.Errorf("got %v, want %v", err, api.ErrInvalid)
		}
	})
}
