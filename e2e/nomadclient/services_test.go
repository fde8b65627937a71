package nomadclient

import (
	"context"
	"slices"
	"testing"
	"time"

	"github.com/hashicorp/nomad/api"
)

// services discovers a service as other programs do, by listing services and then their registrations.
func (s *session) services(t *testing.T) {
	job := web(2)
	job.ID, job.Name = new("shop"), new("shop")
	job.TaskGroups[0].Networks = []*api.NetworkResource{{DynamicPorts: []api.Port{{Label: "http"}}}}
	job.TaskGroups[0].Services = []*api.Service{{Name: "shop", PortLabel: "http", Provider: "nomad",
		Tags: []string{"traefik.enable=true", "public"}}}
	job.TaskGroups[0].Services[0].Checks = []api.ServiceCheck{{Name: "up", Type: "script", TaskName: "server",
		Command: "/bin/true", Interval: time.Second, Timeout: time.Second}}
	ctx, cancel := context.WithTimeout(t.Context(), waitTimeout)
	defer cancel()
	// Watch events as Traefik's Nomad provider does.
	events, err := s.EventStream().Stream(ctx, map[api.Topic][]string{api.TopicService: {"*"}}, 0, nil)
	if err != nil {
		t.Fatal(err)
	}
	if _, _, err := s.Jobs().Register(job, nil); err != nil {
		t.Fatal(err)
	}
	get := func(q *api.QueryOptions) ([]*api.ServiceRegistration, *api.QueryMeta, error) {
		return s.Services().Get("shop", q)
	}
	registrations := until(t, "two registrations", get, func(list []*api.ServiceRegistration) bool {
		return len(list) == 2
	})
	for _, r := range registrations {
		a, _, err := s.Allocations().Info(r.AllocID, nil)
		if err != nil {
			t.Fatal(err)
		}
		port := a.AllocatedResources.Shared.Ports[0]
		if r.Address != port.HostIP || r.Port != port.Value || r.JobID != "shop" || r.NodeID != a.NodeID ||
			!slices.Contains(r.Tags, "public") {
			t.Errorf("got %+v of an allocation at %+v", r, port)
		}
	}
	waitEvents(t, events, "ServiceRegistration", registrations)
	own, _, err := s.Allocations().Services(registrations[0].AllocID, nil)
	if err != nil || len(own) != 1 || own[0].ID != registrations[0].ID {
		t.Errorf("an allocation's registrations: %+v, %v", own, err)
	}
	checks, err := s.Allocations().Checks(registrations[0].AllocID, nil)
	if c := checks["1"]; err != nil || len(checks) != 1 || c.Check != "up" || c.Service != "shop" ||
		c.Status != "success" || time.Since(time.Unix(c.Timestamp, 0)) > time.Minute {
		t.Errorf("checks: %+v, %v", checks, err)
	}
	lists, _, err := s.Services().List(&api.QueryOptions{Namespace: "*"})
	if err != nil || len(lists) != 1 || lists[0].Namespace != "default" || len(lists[0].Services) != 1 ||
		lists[0].Services[0].ServiceName != "shop" || len(lists[0].Services[0].Tags) != 2 {
		t.Errorf("got %+v, %v", lists, err)
	}
	one, _, err := s.Services().Get("shop", &api.QueryOptions{Filter: `AllocID == "` + registrations[0].AllocID + `"`})
	if err != nil || len(one) != 1 || one[0].ID != registrations[0].ID {
		t.Errorf("with a filter: %+v, %v", one, err)
	}
	if _, _, err := s.Jobs().Deregister("shop", true, nil); err != nil {
		t.Fatal(err)
	}
	until(t, "no registrations", get, func(list []*api.ServiceRegistration) bool { return len(list) == 0 })
	waitEvents(t, events, "ServiceDeregistration", registrations)
}

// waitEvents waits until an event of the given type has arrived for every registration.
func waitEvents(t *testing.T, events <-chan *api.Events, kind string, registrations []*api.ServiceRegistration) {
	t.Helper()
	missing := map[string]bool{}
	for _, r := range registrations {
		missing[r.ID] = true
	}
	for len(missing) > 0 {
		batch, open := <-events
		if !open || batch.Err != nil {
			t.Fatalf("the stream ended with %+v; no %s of %v", batch, kind, missing)
		}
		for _, e := range batch.Events {
			r := must(e.Service())
			if e.Type != kind || r == nil || r.ID != e.Key || r.ServiceName != "shop" || r.Port == 0 {
				t.Errorf("got %+v, want a %s", e, kind)
			}
			delete(missing, e.Key)
		}
	}
}
