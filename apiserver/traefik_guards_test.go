package apiserver

import (
	"errors"
	"testing"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/jobspecs/routers"
	"github.com/drover-io/drover/state"
)

func TestRouteCannotBypassAnotherProjectsTraefik(t *testing.T) {
	runCluster(t, func(t *testing.T, h *testCluster) {
		h.must(state.RaiseLevel{Term: testTerm, Level: state.MaxLevel})
		proxy, admin := testJob("proxy", 1), testJob("admin", 1)
		proxy.TaskGroups[0].Services = []state.Service{{Name: "proxy", Provider: "nomad", Meta: routers.Meta(
			[]routers.Guard{{EntryPoint: "web", Setting: routers.Middlewares, Value: "staff@docker"}})}}
		admin.TaskGroups[0].Services = []state.Service{{Name: "admin", Provider: "nomad", PortLabel: "80",
			Tags: []string{"traefik.http.routers.admin.rule=Host(`a.test`)"}}}
		admin.TaskGroups[0].Networks = []state.Network{{Mode: state.NetworkBridge}}
		h.must(state.RegisterJob{Job: proxy})

		req := &api.ApplyRequest{Jobs: []api.ApplyJob{{Job: admin}}}
		if _, err := h.client("s1").ApplyJobs(t.Context(), req, api.WriteOptions{}); !errors.Is(err, api.ErrConflict) {
			t.Errorf("without the middleware: %v", err)
		}

		s := &admin.TaskGroups[0].Services[0]
		s.Tags = append(s.Tags, "traefik.http.routers.admin.middlewares=staff",
			"traefik.http.middlewares.staff.ipallowlist.sourcerange=10.0.0.0/8")
		if _, err := h.client("s1").ApplyJobs(t.Context(), req, api.WriteOptions{}); err != nil {
			t.Errorf("with the middleware: %v", err)
		}
	})
}
