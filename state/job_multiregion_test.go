package state

import (
	"testing"

	"github.com/google/go-cmp/cmp"
)

func multiregionJob() *Job {
	j := testJob("shop", 0)
	fixed := testJob("shop", 5).TaskGroups[0]
	fixed.Name = "fixed"
	j.TaskGroups = append(j.TaskGroups, fixed)

	j.Meta = map[string]string{"team": "a", "currency": "USD"}
	j.Multiregion = &Multiregion{Regions: []MultiregionRegion{
		{Name: "eu", Count: 3, Datacenters: []string{"fra"}, NodePool: "web",
			Meta: map[string]string{"currency": "EUR"}},
		{Name: "us"},
	}}
	return j
}

func expandRegions(t *testing.T, j *Job) []*Job {
	t.Helper()
	copies, err := j.ExpandRegions()
	if err != nil {
		t.Fatal(err)
	}
	return copies
}

func TestExpandRegions(t *testing.T) {
	j := multiregionJob()
	got := expandRegions(t, j)

	origin := &RegionalCopy{Regions: []string{"eu", "us"}, Digest: got[0].RegionalCopy.Digest}
	eu, us := multiregionJob(), multiregionJob()
	eu.Multiregion, eu.RegionalCopy, eu.Region = nil, origin, "eu"
	eu.Datacenters, eu.NodePool = []string{"fra"}, "web"
	eu.Meta["currency"], eu.TaskGroups[0].Count = "EUR", 3
	us.Multiregion, us.RegionalCopy, us.Region = nil, origin, "us"
	if diff := cmp.Diff([]*Job{eu, us}, got); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}

	task(got[0]).Config["pinned"] = true
	if !j.SpecEqual(multiregionJob()) || !got[1].SpecEqual(us) {
		t.Error("the copies share memory with the job or with each other")
	}
	if copies := expandRegions(t, us); copies != nil {
		t.Errorf("a copy expands to %d jobs", len(copies))
	}
}

func TestChangeInOneRegionKeepsTheWorkOfOthers(t *testing.T) {
	before := expandRegions(t, multiregionJob())[1]
	j := multiregionJob()
	j.Multiregion.Regions[0].Meta["currency"] = "CHF"
	after := expandRegions(t, j)[1]

	if before.RegionalCopy.Digest == after.RegionalCopy.Digest {
		t.Error("the digest is unchanged")
	}
	if !SameWork(before, after, "fixed") {
		t.Error("the allocations of the other region would be replaced")
	}
}
