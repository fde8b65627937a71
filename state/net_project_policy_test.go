package state

import (
	"fmt"
	"slices"
	"testing"
)

func (h *testStore) netGroup(job string) *NetGroup {
	return h.snap().NetIsolation().Group(JobKey{NamespaceDefault, job}, group(projectJob(job, "db")).Name)
}

func TestEarlierProjectClosesOnlyOnRequest(t *testing.T) {
	h := newTestStore(t)
	h.must(RaiseLevel{Term: h.snap().LeadTerm(), Level: 7})
	h.must(RegisterNode{Node: podNode("n1")})
	first := h.job(projectJob("shop", "db"))
	a := h.place(first, 0, "n1", 20009)

	closing := CloseNetworks{Namespace: NamespaceDefault, JobID: "shop"}
	h.mustFail(closing, ErrLevel)
	edited := projectJob("shop", "db", MetaInternal, "true")
	edited.NetworksClosed = true // a request cannot set it
	if j := h.raise().job(edited); !j.IsOpenProject() || h.netGroup("shop") != nil {
		t.Fatal("a new version has closed the project")
	}

	before := h.snap().Alloc(a.ID)
	h.must(closing)
	if g := h.netGroup("shop"); g == nil || !g.Closed || !g.Internal || len(g.Pods) != 1 {
		t.Errorf("got %+v", g)
	}
	if h.snap().Alloc(a.ID).ModifyIndex != before.ModifyIndex || before.TerminalDesired() {
		t.Error("closing has changed the allocation")
	}

	h.job(first)
	if !h.netGroup("shop").Closed {
		t.Error("a revert has opened the project")
	}
}

func TestNewProjectIsClosed(t *testing.T) {
	h := storeWithPods(t)
	plain := h.job(dockerDNSJob("dump", 1))
	h.place(plain, 0, "n1", 20009)
	h.job(projectJob("shop", "db", MetaAllowJobs, "dump ops/none"))

	g := h.netGroup("shop/exec-1")
	if plain.NetworksClosed || g == nil || !g.Closed || g.Internal || len(g.Guests) != 1 {
		t.Fatalf("got %+v", g)
	}
	if got, want := fmt.Sprint(g.Networks, g.Admits), "[shop_default] [{default dump} {ops none}]"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
	if h.netGroup("shop2") != nil {
		t.Error("a job with a longer name belongs to the project")
	}
}

func TestNetworksOfSeveralServices(t *testing.T) {
	on := func(network, internal string) Service {
		return Service{Meta: map[string]string{MetaNetworkPrefix + network: "", MetaInternal: internal}}
	}
	for name, c := range map[string]struct {
		services []Service
		networks []string
		internal bool
	}{
		"default bridge":  {[]Service{on("bridge", "")}, []string{"bridge"}, false},
		"with a sidecar":  {[]Service{on("back", "true"), on("bridge", "")}, []string{"back"}, true},
		"partly internal": {[]Service{on("back", "true"), on("front", "")}, []string{"back", "front"}, false},
		"host and none":   {[]Service{on("host", ""), on("none", "")}, nil, false},
	} {
		if got := joinedNetworks(c.services); !slices.Equal(got, c.networks) || isInternal(c.services) != c.internal {
			t.Errorf("%s: got %v, internal %t", name, got, isInternal(c.services))
		}
	}
}

func TestOnlyNewNamespacesAreIsolated(t *testing.T) {
	for _, level := range []int{2, 7} {
		h := newTestStore(t)
		h.must(RaiseLevel{Term: h.snap().LeadTerm(), Level: level})
		register := func(namespace string) {
			j := testJob("web", 1)
			j.Namespace = namespace
			h.job(j)
		}

		register("old")
		h.raise()
		for namespace, want := range map[string]bool{"old": false, NamespaceDefault: false, "new": true} {
			register(namespace)
			if h.snap().IsIsolated(namespace) != want {
				t.Errorf("from level %d: %s is isolated: %t", level, namespace, !want)
			}
		}
	}
}
