package apiserver

import (
	"encoding/json"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
)

// definedService registers a job with a service, and returns the service's name.
func definedService(m *matrix) string {
	job := testJob("listener", 0)
	job.TaskGroups[0].Services = []state.Service{{Name: "listener", Provider: "nomad"}}
	m.h.must(state.RegisterJob{Job: job})
	return "listener"
}

// Services returns the fixtures of the service routes.
func (fixtureSets) Services() map[string]fixture {
	config := func(*matrix) string { return "a.yml" }
	return map[string]fixture{
		"service.read": {id: func(*matrix) string {
			return "web"
		}, anyID: "an unknown service has no instances"},
		"alloc.services":        {id: allocID, unknown: api.CodeNotFound},
		"service.access":        {id: definedService, unknown: api.CodeNotFound},
		"name.read":             {id: func(*matrix) string { return "web" }, unknown: api.CodeNotFound},
		"ingress.config.read":   {id: config, unknown: api.CodeNotFound},
		"ingress.config.delete": {id: config, unknown: api.CodeNotFound},
		"ingress.config.put": {id: config, anyID: "it creates the configuration", body: func(*matrix) any {
			return api.TraefikConfigRequest{Files: map[string]string{"a.yml": "http: {}"}}
		}},
		"ingress.test": {query: "url=http://web/"},
	}
}

// placeShop places three allocations of a service: one is ready, one has a failing check and one has not started.
func placeShop(h *testCluster, more ...state.Service) (serving *state.Alloc) {
	h.must(state.RaiseLevel{Term: testTerm, Level: state.MaxLevel})
	job := testJob("shop", 3)
	job.TaskGroups[0].Networks = []state.Network{{Mode: "host", DynamicPorts: []state.Port{{Label: "http"}}}}
	job.TaskGroups[0].Services = []state.Service{{
		Name: "web", Provider: "nomad", PortLabel: "http",
		Tags: []string{"traefik.enable=true", "copy-${NOMAD_ALLOC_INDEX}", "on ${node.unique.name}:${NOMAD_PORT_http}",
			"${UNKNOWN}"},
		Checks: []state.ServiceCheck{{Name: "up", Type: state.CheckTCP, Interval: time.Minute, Timeout: time.Second}},
	}}
	job.TaskGroups[0].Services = append(job.TaskGroups[0].Services, more...)
	h.must(state.RegisterJob{Job: job})
	stored := h.agents["s1"].store.Snapshot().Job("default", "shop")
	plan := state.ApplyPlan{Term: testTerm, Seed: [16]byte{7}, Records: []state.PlanRecord{{
		Namespace: "default", JobID: "shop", JobModifyIndex: stored.JobModifyIndex, TaskGroup: "web",
		Index: []int{0, 1, 2}, Node: []int{0, 0, 0}, Ports: []int{20001, 20002, 20003},
	}}}
	h.must(state.RegisterNode{Node: testNode("n1")})
	plan.Nodes = []state.NodeRef{{ID: "n1", Generation: h.agents["s1"].store.Snapshot().Node("n1").Generation}}
	h.must(plan)
	report := func(i int, check string) state.AllocReport {
		return state.AllocReport{ID: state.AllocID(plan.Seed, i), Status: state.ClientRunning,
			Tasks: map[string]state.TaskState{"server": {State: state.TaskRunning,
				Checks: []state.CheckState{{Name: "up", Status: check, Output: "refused"}}}}}
	}
	h.must(state.Report{Nodes: []state.NodeReport{{NodeID: "n1", Boot: 1, Seq: 1, Allocs: []state.AllocReport{
		report(0, state.CheckPassing), report(1, state.CheckCritical)}}}})
	return h.agents["s1"].store.Snapshot().Alloc(state.AllocID(plan.Seed, 0))
}

func TestHeadlessServiceWithTwoPorts(t *testing.T) {
	runCluster(t, func(t *testing.T, h *testCluster) {
		block := func(listen int) state.Service {
			return state.Service{Name: "db", Provider: "nomad", PortLabel: "http", Listen: listen, Headless: true}
		}
		placeShop(h, block(80), block(81))
		c := h.client("s1")

		if s, err := c.FindService(t.Context(), "db", api.QueryOptions{}); s.Allocations != 3 || s.Address != "" {
			t.Errorf("got %+v, %v; want 3 allocations and no address", s, err)
		}
		all, _, err := c.Service(t.Context(), "db", true, api.QueryOptions{})
		if len(all) != 6 || all[0].ID == all[1].ID {
			t.Errorf("got %+v, %v; want 6 different IDs", all, err)
		}
	})
}

func TestSharedRouteIsListedOnce(t *testing.T) {
	route := func(rule string, since uint64) state.IngressRoute {
		return state.IngressRoute{ServiceName: "web", Route: state.Route{Rule: rule, Since: since}}
	}
	got := distinctRoutes([]state.IngressRoute{route("a", 1), route("b", 1), route("a", 2)})
	if len(got) != 2 || got[1].Route.Rule != "b" {
		t.Errorf("got %+v, want a and b", got)
	}
}

// TestServiceDiscovery queries like Prometheus (nomad_sd_configs) and Traefik (its nomad provider): it lists the names,
// then reads each service with a filter. Only ready allocations must be returned.
func TestServiceDiscovery(t *testing.T) {
	runCluster(t, func(t *testing.T, h *testCluster) {
		serving := placeShop(h)
		for client, query := range map[string]string{
			"Prometheus":           "?namespace=default&region=global&stale=",
			"Traefik":              "?stale=",
			"Traefik, not exposed": "?filter=Tags+contains+%22traefik.enable%3Dtrue%22&namespace=default",
		} {
			list, _, _ := strings.Cut(query, "filter")
			resp, body := h.raw("c1:4646", http.MethodGet, "/v1/services"+strings.TrimSuffix(list, "?"), nil, nil)
			var stubs []struct {
				Namespace string
				Services  []struct {
					ServiceName string
					Tags        []string
				}
			}
			if err := json.Unmarshal(body, &stubs); err != nil || resp.StatusCode != http.StatusOK || len(stubs) != 1 ||
				len(stubs[0].Services) != 1 || stubs[0].Services[0].ServiceName != "web" {
				t.Fatalf("%s: services: %d %s (%v)", client, resp.StatusCode, body, err)
			}
			resp, body = h.raw("c1:4646", http.MethodGet, "/v1/service/web"+query, nil, nil)
			var got []state.ServiceRegistration
			if err := json.Unmarshal(body, &got); err != nil || resp.StatusCode != http.StatusOK {
				t.Fatalf("%s: web: %d %s (%v)", client, resp.StatusCode, body, err)
			}
			want := []state.ServiceRegistration{{
				ID: "_nomad-task-" + serving.ID + "-group-web-web-http", ServiceName: "web", Namespace: "default",
				NodeID: "n1", NodeName: "name-n1", Datacenter: "dc1",
				JobID: "shop", AllocID: serving.ID, AllocName: "shop.web[0]",
				Tags:    []string{"traefik.enable=true", "copy-0", "on name-n1:20001", "${UNKNOWN}"},
				Address: "10.0.0.1", Port: 20001, CreateIndex: serving.CreateIndex, ModifyIndex: serving.ModifyIndex,
			}}
			if diff := cmp.Diff(want, got); diff != "" {
				t.Errorf("%s (-want +got):\n%s", client, diff)
			}
		}
		_, body := h.raw("c1:4646", http.MethodGet, "/v1/service/web?filter=Tags+contains+%22copy-1%22", nil, nil)
		if strings.TrimSpace(string(body)) != "[]" {
			t.Errorf("no service has that tag, but got %s", body)
		}
	})
}

// TestServiceRoutes checks that unready allocations can be listed for debugging, and that blocking queries wake on a
// change.
func TestServiceRoutes(t *testing.T) {
	runCluster(t, func(t *testing.T, h *testCluster) {
		serving, c := placeShop(h), h.client("s2")
		s, err := c.FindService(t.Context(), "web", api.QueryOptions{})
		if err != nil || s.Serving != 1 || s.Allocations != 3 || s.Address == "" || !cmp.Equal(s.Ports, []int{80}) {
			t.Errorf("the service is %+v, %v", s, err)
		}
		if _, err := c.FindService(t.Context(), "we", api.QueryOptions{}); err == nil ||
			!strings.Contains(err.Error(), "service we not found in namespace default") {
			t.Errorf("no service: %v", err)
		}
		all, meta, err := c.Service(t.Context(), "web", true, api.QueryOptions{})
		var reasons []string
		for _, r := range all {
			reasons = append(reasons, r.AllocName+" "+r.Why)
		}
		if diff := cmp.Diff([]string{"shop.web[0] ", `shop.web[1] its check "up" is critical: refused`,
			"shop.web[2] it has not started yet"}, reasons); diff != "" || err != nil {
			t.Errorf("%v (-want +got):\n%s", err, diff)
		}
		item, _, err := c.AllocationServices(t.Context(), serving.ID, false, api.QueryOptions{})
		if err != nil || len(item) != 1 || item[0].AllocID != serving.ID {
			t.Errorf("services of %s: %+v, %v", serving.ID, item, err)
		}
		woken := make(chan []state.ServiceRegistration)
		go func() {
			now, _, _ := c.Service(t.Context(), "web", false, api.QueryOptions{Index: meta.Index})
			woken <- now
		}()
		h.advance(time.Second)
		h.must(state.RegisterJob{Job: testJob("other", 1)}) // an unrelated job
		h.advance(time.Second)
		select {
		case now := <-woken:
			t.Errorf("woken by an unrelated job: %+v", now)
		default:
		}
		h.must(state.SetNodeStatus{Term: testTerm, Changes: []state.NodeStatusChange{{NodeID: "n1", Boot: 1,
			Status: state.NodeStatusDown}}})
		if now := <-woken; len(now) != 0 {
			t.Errorf("on a node that is down: %+v", now)
		}
		for choose, want := range map[string]int{"2%7Ckey": 2, "9%7Ckey": 3} {
			_, body := h.raw("s1:4646", http.MethodGet, "/v1/service/web?all&choose="+choose, nil, nil)
			if got := strings.Count(string(body), `"AllocID"`); got != want {
				t.Errorf("choose %s: %d", choose, got)
			}
		}
		resp, _ := h.raw("s1:4646", http.MethodGet, "/v1/service/web?choose=many", nil, nil)
		if resp.StatusCode != http.StatusBadRequest {
			t.Errorf("choose=many: %d", resp.StatusCode)
		}
	})
}
