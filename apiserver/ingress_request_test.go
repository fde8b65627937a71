package apiserver

import (
	"strings"
	"testing"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
)

func TestIngressTestNormalizesLikeTheProxy(t *testing.T) {
	runCluster(t, func(t *testing.T, h *testCluster) {
		h.must(state.RaiseLevel{Term: testTerm, Level: state.MaxLevel})
		job := testJob("shop", 1)
		job.TaskGroups[0].Networks = []state.Network{{Mode: "host", DynamicPorts: []state.Port{{Label: "http"}}}}
		job.TaskGroups[0].Services = []state.Service{{Name: "web", Provider: "nomad", PortLabel: "http", Tags: []string{
			"traefik.enable=true",
			"traefik.http.routers.all.rule=Host(`a.example`)",
			"traefik.http.routers.cert.rule=Host(`a.example`) && Header(`X-Forwarded-User`, `ann`)",
			"traefik.http.routers.admin.rule=Host(`a.example`) && PathPrefix(`/admin`)",
			"traefik.http.routers.admin.middlewares=auth",
			"traefik.http.middlewares.auth.basicauth.users=u:{SHA}UWuXg/ylF+7L0dBk2i0WUxCxl1k=",
		}}}
		h.must(state.RegisterJob{Job: job})
		for path, want := range map[string]string{
			"": "public", "/a%2Fb": "public", "/admin/../x": "public", "//admin": "admin", "/x/%2e%2e/%61dmin": "admin",
			"/%2Fadmin": "rejected", "/x%2F..%2Fadmin": "rejected",
		} {
			query := api.IngressQuestion{URL: "http://a.example" + path, Headers: []string{"X-Forwarded-User: ann"}}
			out, _, err := h.client("s1").TestIngress(t.Context(), query, api.QueryOptions{})
			got := "no route"
			switch {
			case strings.Contains(out.Why, "status 400"):
				got = "rejected"
			case out.Route != nil && strings.Contains(out.Route.Route.Rule, "/admin"):
				got = "admin"
			case out.Route != nil && out.Route.Route.Rule == "Host(`a.example`)":
				got = "public"
			}
			if got != want || err != nil {
				t.Errorf("%s: %s (%+v, %v), want %s", path, got, out, err, want)
			}
		}
	})
}
