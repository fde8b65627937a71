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
