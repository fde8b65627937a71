package state

import (
	"fmt"
	"maps"
	"slices"
	"strings"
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
	edited := projectJob("shop", "db", MetaInternal, "shop_default")
	edited.NetworksClosed = true // a request cannot set it
	if j := h.raise().job(edited); !j.IsOpenProject() || h.netGroup("shop").Closed {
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

	// The first version does not record which networks are internal. Scaling copies the current one in the same way.
	for _, version := range []uint64{0, 2} {
		h.job(new(*h.snap().JobVersion(NamespaceDefault, "shop", version)))
		if g := h.netGroup("shop"); !g.Closed || !g.Internal {
			t.Errorf("after a revert to version %d: %+v", version, g)
		}
	}

	open := h.job(projectJob("shop", "db", "note", "a file decides"))
	h.job(edited)
	h.job(new(*open))
	if g := h.netGroup("shop"); !g.Closed || g.Internal {
		t.Errorf("after a revert to a later version: %+v", g)
	}
}

func TestInternalBelongsToTheNetwork(t *testing.T) {
	h := storeWithPods(t)
	join := func(namespace, id, internal string, networks ...string) {
		j := projectJob(id, id)
		j.Namespace = namespace
		meta := map[string]string{MetaInternal: internal}
		for _, name := range networks {
			meta[MetaNetworkPrefix+name] = ""
		}
		j.eachService(func(_ *TaskGroup, def *Service) { clear(def.Meta); maps.Copy(def.Meta, meta) })
		h.job(j)
	}
	join(NamespaceDefault, "blog", "", "private")
	join(NamespaceDefault, "shop", "private", "private", "front")
	join(NamespaceDefault, "wiki", "back", "private", "back")
	join("other", "mail", "", "private")

	i := h.snap().NetIsolation()
	var got []string
	for _, g := range i.Groups {
		got = append(got, fmt.Sprint(g.Job.ID, " ", i.IsInternal(&g)))
	}
	if want := []string{"blog true", "shop false", "wiki true", "mail false"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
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
	for networks, want := range map[string]string{
		"bridge": "bridge", "back bridge": "back", "front back": "back front", "host none": "",
	} {
		var services []Service
		for name := range strings.FieldsSeq(networks) {
			services = append(services, Service{Meta: map[string]string{MetaNetworkPrefix + name: ""}})
		}
		if got := strings.Join(joinedNetworks(services), " "); got != want {
			t.Errorf("%s: got %q, want %q", networks, got, want)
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

func TestRemovedPortIsNotDivertedToOutdatedPod(t *testing.T) {
	h := storeWithPods(t)
	h.must(PutNamespace{Namespace: &Namespace{Name: NamespaceDefault, Isolated: true}})
	web := func(ports ...Port) *Job {
		j := testJob("web", 1)
		group(j).Networks = []Network{{Mode: NetworkBridge, ReservedPorts: ports}}
		group(j).Update.ImmediateAccess = true
		return j
	}
	diverted := func() int { return len(h.snap().NetIsolation().Pods[NamespaceDefault][0].Ports) }

	h.place(h.job(web(Port{Label: "http", Value: 8099, To: 80})), 0, "n1")
	if diverted() == 0 {
		t.Fatal("the port is not diverted")
	}

	h.job(web())
	if diverted() != 0 {
		t.Error("the removed port is still diverted")
	}
}
