package state

import (
	"fmt"
	"slices"
	"strings"
	"testing"
)

func TestRegionsReachOnlyExportedBlocks(t *testing.T) {
	var digests []uint64
	for _, region := range []string{"eu", "eu2"} {
		h := newTestStore(t).raise()
		h.must(RaiseLevel{Term: testTerm, Level: MaxLevel})
		h.node("n1")
		j := shopJob("one", "v1", Service{PortLabel: "da", Export: []string{"ap", region}}, Service{PortLabel: "db"})
		h.reportCheck(h.place(h.job(j), 0, "n1", 20001, 20002), 1, TaskRunning, "")

		v, _ := h.snap().NetService(h.snap().ServiceName("default", "shop"), nil)
		exported, private := v.Endpoints[0], v.Endpoints[1]
		if exported.ServesRegion("eu", 80) != (region == "eu") || private.ServesRegion(region, private.Listen) {
			t.Errorf("with an export to %s: got %+v", region, v.Endpoints)
		}
		digests = append(digests, v.RestartDigest())
	}

	if len(slices.Compact(digests)) != 2 {
		t.Error("nodes would not notice the change")
	}
}

func TestExportsOfOlderInstances(t *testing.T) {
	exported := func(s Service) Service {
		s.Export = []string{"eu"}
		return s
	}
	private, public := exported(Service{PortLabel: "da"}), exported(hostBlock("da", "a.test"))

	for name, tc := range map[string]struct {
		before, after Service
		want          bool
	}{
		"route added":      {private, public, true},
		"route changed":    {public, exported(hostBlock("da", "b.test")), true},
		"label changed":    {public, exported(hostBlock("db", "a.test")), true},
		"private replaced": {private, exported(hostBlock("db", "a.test")), false},
		"standby replaced": {private, exported(Service{PortLabel: "db"}), false},
		"export removed":   {public, hostBlock("da", "a.test"), false},
	} {
		h := newTestStore(t).raise()
		h.must(RaiseLevel{Term: testTerm, Level: MaxLevel})
		h.node("n1")
		h.reportCheck(h.place(h.job(shopJob("one", "v1", tc.before)), 0, "n1", 20001, 20002), 1, TaskRunning, "")
		h.job(shopJob("one", "v2", tc.after))

		v, _ := h.snap().NetService(h.snap().ServiceName("default", "shop"), nil)
		if got := v.Endpoints[0].ServesRegion("eu", 80); got != tc.want {
			t.Errorf("%s: exported is %t, want %t", name, got, tc.want)
		}
	}
}

func TestMayDeclareRoute(t *testing.T) {
	for tag, want := range map[string]bool{
		"traefik.enable = True ": true, "edge.http.routers.a.rule=Path(`/`)": true, "urlprefix-/": true,
		"traefik.enable=false": false, "primary": false,
	} {
		if got := mayDeclareRoute(tag); got != want {
			t.Errorf("%q: got %t, want %t", tag, got, want)
		}
	}
}

func TestExportedBlocksMustBeDistinct(t *testing.T) {
	eu := []string{"eu"}
	public := Service{PortLabel: "da", Export: eu, Ingress: &Ingress{Hosts: []string{"shop.example.com"}}}
	twoGroups := func(second Service) *Job {
		j, other := shopJob("one", "v1", public), *group(shopJob("one", "v1", second))
		other.Name = "other"
		j.TaskGroups = append(j.TaskGroups, other)
		return j
	}

	for name, tc := range map[string]struct {
		job      *Job
		rejected bool
	}{
		"two ports":      {shopJob("one", "v1", public, Service{PortLabel: "db", Export: eu}), true},
		"own listen":     {shopJob("one", "v1", public, Service{PortLabel: "db", Export: eu, Listen: 81}), false},
		"one export":     {shopJob("one", "v1", public, Service{PortLabel: "db"}), false},
		"equal groups":   {twoGroups(public), false},
		"internal group": {twoGroups(Service{PortLabel: "da", Export: eu}), true},
	} {
		err := tc.job.Validate()
		if strings.Contains(fmt.Sprint(err), "cannot tell them apart") != tc.rejected {
			t.Errorf("%s: got %v", name, err)
		}
	}
}
