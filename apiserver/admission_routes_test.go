package apiserver

import (
	"errors"
	"fmt"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
)

func (h *testCluster) addTeams() {
	h.must(state.RaiseLevel{Term: testTerm, Level: state.MaxLevel})
	h.must(state.PutNamespace{Namespace: &state.Namespace{Name: "shop"}})
	h.must(state.PutNamespace{Namespace: &state.Namespace{Name: "bank", Isolated: true}})
}

func (h *testCluster) registerTagged(namespace, id string, tags ...string) error {
	j := testJob(id, 0)
	j.Namespace = namespace
	j.TaskGroups[0].Services = []state.Service{{Name: id, Provider: "nomad", PortLabel: "80", Tags: tags}}
	_, err := h.client("s1").RegisterJob(h.t.Context(), &api.JobRegisterRequest{Job: j},
		api.WriteOptions{Namespace: namespace})
	return err
}

func TestRouteBytesAreShared(t *testing.T) {
	runCluster(t, func(t *testing.T, h *testCluster) {
		h.addTeams()
		define := func(size int) error {
			return h.registerTagged("shop", "shared",
				"traefik.http.middlewares.m.headers.customrequestheaders.x="+strings.Repeat("x", size))
		}
		use := func(namespace string, i int) error {
			return h.registerTagged(namespace, fmt.Sprint("site", i),
				fmt.Sprintf("traefik.http.routers.r.rule=Host(`%s%d.test`)", namespace, i),
				"traefik.http.routers.r.middlewares=m"+strings.Repeat(",m", 39))
		}
		h.check(define(40_000))

		var accepted atomic.Int32
		var submissions sync.WaitGroup
		for i := range 12 {
			submissions.Go(func() {
				if use("shop", i) == nil {
					accepted.Add(1)
				}
			})
		}
		submissions.Wait()
		if accepted.Load() != 10 {
			t.Errorf("%d jobs with 1.6 MB of routes were accepted, want 10", accepted.Load())
		}

		if err := define(50_000); !errors.Is(err, api.ErrConflict) {
			t.Errorf("a larger middleware: got %v, want a conflict", err)
		}
		h.check(use("bank", 0))
	})
}

func TestRevertCannotTakePort(t *testing.T) {
	runCluster(t, func(t *testing.T, h *testCluster) {
		h.addTeams()
		catchAll := []string{"traefik.tcp.routers.r.rule=HostSNI(`*`)", "traefik.tcp.routers.r.entrypoints=web"}
		h.check(h.registerTagged("shop", "db", catchAll...))
		h.check(h.registerTagged("shop", "db"))
		h.check(h.registerTagged("bank", "db", catchAll...))

		_, body := h.raw("s1:4646", http.MethodPut, "/v1/job/db/revert?namespace=shop", nil,
			[]byte(`{"JobVersion":0}`))
		if !strings.Contains(string(body), "port 80 belongs to another namespace") {
			t.Errorf("got %s", body)
		}
	})
}

func TestDispatchCannotTakePort(t *testing.T) {
	runCluster(t, func(t *testing.T, h *testCluster) {
		h.addTeams()
		h.check(h.registerTagged("default", "db", "traefik.tcp.routers.r.rule=HostSNI(`*`)",
			"traefik.tcp.routers.r.entrypoints=web"))

		j := testJob("run", 0)
		j.Namespace, j.Type = "shop", state.JobTypeBatch
		j.ParameterizedJob = &state.ParameterizedJob{MetaRequired: []string{"tag"}}
		j.TaskGroups[0].Services = []state.Service{{Name: "run", PortLabel: "80", Tags: []string{"${NOMAD_META_tag}"}}}
		h.must(state.RegisterJob{Job: j})

		_, body := h.raw("s1:4646", http.MethodPut, "/v1/job/run/dispatch?namespace=shop", nil,
			[]byte(`{"Meta":{"tag":"urlprefix-shop.test/"}}`))
		if !strings.Contains(string(body), "port 80 belongs to another namespace") {
			t.Errorf("got %s", body)
		}
	})
}

func TestRequestWithoutIsolatedKeepsIsolation(t *testing.T) {
	runCluster(t, func(t *testing.T, h *testCluster) {
		h.addTeams()
		h.raw("s1:4646", http.MethodPut, "/v1/namespace/bank", nil, []byte(`{"Description":"money"}`))
		if n := h.current().Namespace("bank"); !n.Isolated || n.Description != "money" {
			t.Errorf("got %+v", n)
		}

		_, err := h.client("s1").PutOpenNamespace(t.Context(), &state.Namespace{Name: "bank"}, api.WriteOptions{})
		if err != nil || h.current().IsIsolated("bank") {
			t.Errorf("a current client cannot turn isolation off: %v", err)
		}

		for name, want := range map[string]bool{"bank": false, "default": false, "new": true} {
			_, err := h.client("s1").PutNamespace(t.Context(), &state.Namespace{Name: name}, api.WriteOptions{})
			if got := h.current().IsIsolated(name); err != nil || got != want {
				t.Errorf("%s: isolated is %t, %v", name, got, err)
			}
		}
	})
}
