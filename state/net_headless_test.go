package state

import (
	"fmt"
	"strings"
	"testing"
)

func headlessJob() *Job {
	j := served("shop", 2)
	n := &group(j).Networks[0]
	n.Mode, n.Hostname, n.Subdomain = NetworkBridge, "DB-${NOMAD_ALLOC_INDEX}", "shop"
	group(j).Services[0].Headless = true
	return j
}

func (h *testStore) shopService() NetService {
	v, _ := h.snap().NetService(h.snap().ServiceName("default", "shop"), nil)
	return v
}

func TestHeadlessServiceInTheTable(t *testing.T) {
	h := newTestStore(t).raise()
	h.must(RegisterNode{Node: podNode("n1")})
	h.job(served("shop", 2))
	before := h.shopService()

	j := h.job(headlessJob())
	if v := h.shopService(); v.Catalog == nil || !v.Catalog.Headless || v.Equal(&before) {
		t.Fatalf("without allocations, the catalog is %+v; want a headless one and a change", v.Catalog)
	}

	h.reportCheck(h.place(j, 0, "n1", 20001), 1, TaskRunning, CheckPassing)
	h.place(j, 1, "n1", 20002)
	v := h.shopService()
	if v.Endpoints[0].Hostname != "db-0" || v.Catalog.Unready[0].Hostname != "db-1" ||
		!v.Catalog.Details[0].InSubdomain {
		t.Errorf("endpoints %+v, catalog %+v", v.Endpoints, v.Catalog)
	}
	if rest := (&NetTable{Services: []NetService{v}}).Without([]int{1}); !rest.Services[0].Catalog.Headless {
		t.Error("the service is not headless without its node")
	}

	old := h.shopService()
	old.Endpoints[0].Hostname, old.Catalog.Headless = "", false
	if !old.Equal(&v) {
		t.Error("the digests that older agents compute cover fields that they ignore")
	}
}

func TestServiceOfPodsBecomesHeadless(t *testing.T) {
	h := newTestStore(t).raise()
	withPod := func(headless bool) NetService {
		j := headlessJob()
		group(j).Pod, group(j).Services[0].Headless = &Pod{}, headless
		h.job(j)
		return h.shopService()
	}

	if before, after := withPod(false), withPod(true); before.Equal(&after) {
		t.Error("the change does not reach the nodes, because the digests are equal")
	}
}

func TestPublishNotReady(t *testing.T) {
	for _, headless := range []bool{false, true} {
		h := newTestStore(t).raise()
		h.must(RegisterNode{Node: podNode("n1")})
		j := headlessJob()
		group(j).Services[0].Headless, group(j).Services[0].PublishNotReady = headless, true
		j = h.job(j)

		failing, pending := h.place(j, 0, "n1", 20001), h.place(j, 1, "n1", 20002)
		h.reportCheck(failing, 1, TaskRunning, CheckCritical)
		if v := h.shopService(); len(v.Endpoints) != 2 || len(v.Catalog.Unready) != 0 {
			t.Errorf("endpoints %+v, unready %+v; want two endpoints", v.Endpoints, v.Catalog.Unready)
		}

		s := h.snap()
		if s.Ready(s.Alloc(failing.ID)) || s.Ready(pending) || len(s.Endpoints("default", "shop")) > 0 {
			t.Error("a published allocation counts as ready")
		}

		o := s.Offers("default", "shop")[0]
		o.Alloc = new(*o.Alloc)
		o.DesiredStatus = DesiredStop
		if s.published(&o) {
			t.Error("an allocation that is about to stop is published")
		}
	}
}

func TestHeadlessValidation(t *testing.T) {
	for want, change := range map[string]func(*TaskGroup){
		"<nil>":                 func(g *TaskGroup) { g.Services[0].PortLabel, g.Services[0].Checks = "", nil },
		"not a valid DNS label": func(g *TaskGroup) { g.Networks[0].Subdomain = "a.b" },
		"runtime interpolation": func(g *TaskGroup) { g.Networks[0].Subdomain = "${meta.a}" },
		"their own address":     func(g *TaskGroup) { g.Networks[0].Mode = NetworkHost },
		"have no address":       func(g *TaskGroup) { g.Networks[0].Mode = NetworkNone },
		"with failover":         func(g *TaskGroup) { g.Services[0].Failover = []string{"west"} },
		"is not headless":       func(g *TaskGroup) { g.Services = append(g.Services, Service{Name: "shop"}) },
	} {
		j := headlessJob()
		change(group(j))
		if got := fmt.Sprint(j.Validate()); !strings.Contains(got, want) {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}
