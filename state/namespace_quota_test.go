package state

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

func testQuota(r QuotaResources) *Quota {
	return &Quota{Name: "team", Limits: []QuotaLimit{{RegionLimit: r}}}
}

// limit gives namespaces a shared quota.
func (h *testStore) limit(r QuotaResources, namespaces ...string) {
	h.must(PutQuota{Quota: testQuota(r)})
	for _, name := range namespaces {
		h.must(PutNamespace{Namespace: &Namespace{Name: name, Quota: "team"}})
	}
}

func TestQuotaNeedsLevel4(t *testing.T) {
	h := newTestStore(t)
	h.must(RaiseLevel{Term: testTerm, Level: 3})
	h.mustFail(PutQuota{Quota: testQuota(QuotaResources{})}, ErrLevel)
	h.mustFail(PutNamespace{Namespace: &Namespace{Name: "shop", Quota: "team"}}, ErrLevel)
	h.mustFail(PutNamespace{Namespace: &Namespace{Name: "shop", Capabilities: RestrictedCapabilities()}}, ErrLevel)
	h.must(PutNamespace{Namespace: &Namespace{Name: "shop", Capabilities: &NamespaceCapabilities{
		EnabledTaskDrivers: []string{"docker"},
	}}})
}

func TestQuotaInUseStays(t *testing.T) {
	h := newTestStore(t).raise()
	h.limit(QuotaResources{CPU: 1}, "shop")
	h.mustFail(DeleteQuota{Name: "team"}, ErrConflict)
	h.must(PutNamespace{Namespace: &Namespace{Name: "shop"}})
	h.must(DeleteQuota{Name: "team"})
	h.mustFail(DeleteQuota{Name: "team"}, ErrNotFound)
}

func TestQuotaValidate(t *testing.T) {
	for want, q := range map[string]*Quota{
		"exactly once":     {Name: "team"},
		"-1 for none":      testQuota(QuotaResources{CPU: -2}),
		"less than memory": testQuota(QuotaResources{MemoryMB: 100, MemoryMaxMB: 50}),
		"nvidia/gpu":       testQuota(QuotaResources{Devices: []QuotaDevice{{Name: "a/b/c/d"}}}),
	} {
		if err := q.Validate(); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q in it", err, want)
		}
	}
}

// TestVerifierEnforcesQuota checks plans that ignore a quota which two namespaces share.
func TestVerifierEnforcesQuota(t *testing.T) {
	for reason, r := range map[string]QuotaResources{
		"allocations: needs 1, 2 of 2 in use":                 {Allocations: 2},
		"cpu: needs 500 MHz, 1000 of 1499 MHz in use":         {CPU: 1499},
		"memory: needs 256 MiB, 512 of 512 MiB in use":        {MemoryMB: 512, MemoryMaxMB: 9000},
		"memory_max: needs 1000 MiB, 2000 of 2500 MiB in use": {MemoryMB: 2500},
		"disk: needs 300 MiB, 600 of 600 MiB in use":          {DiskMB: 600},
	} {
		t.Run(reason, func(t *testing.T) {
			h := newTestStore(t).raise()
			h.node("n1")
			h.must(SetSchedulerConfig{Config: SchedulerConfig{
				SchedulerAlgorithm: AlgorithmBinPack, MemoryOversubscriptionEnabled: true,
			}})
			h.limit(r, "default", "shop")
			job := func(namespace string) *Job {
				j := testJob("a", 3)
				j.Namespace = namespace
				j.TaskGroups[0].Tasks[0].Resources.MemoryMaxMB = 1000
				return h.job(j)
			}
			h.place(job("default-2"), 0, "n1") // has no quota
			first, j := h.place(job("shop"), 0, "n1"), job("default")

			// A record that is rejected as a whole releases its quota.
			c := h.planCommand(record(j, []int{0, 1}, []int{0, 0}), "n1")
			c.Records = append(c.Records, c.Records[0])
			c.Records[0].Atomic = true
			reason := `quota "team": ` + reason
			want := PlanResult{Placed: 1, Dropped: []PlanDrop{
				{Copy: -1, Reason: "allocation 1: " + reason}, {Record: 1, Copy: 1, Reason: reason},
			}}
			if diff := cmp.Diff(want, h.must(c)); diff != "" {
				t.Errorf("(-want +got):\n%s", diff)
			}
			h.report(first, 1, ClientComplete)
			h.place(j, 1, "n1")
		})
	}
}

func TestVolumeQuota(t *testing.T) {
	h := newTestStore(t).raise()
	h.node("n1")
	h.limit(QuotaResources{Storage: QuotaStorage{HostVolumesMB: 2000}}, "shop")
	create := func(namespace, name string, mb int64) CreateVolume {
		return CreateVolume{Volume: &Volume{
			Namespace: namespace, Name: name, CapacityMaxMB: mb, Copy: &VolumeCopy{NodeID: "n1", Dir: name},
		}}
	}
	h.must(create("default", "free", 9000))
	h.must(create("shop", "a", 1000))
	h.mustFail(create("shop", "b", 1001), ErrConflict)
	h.mustFail(create("shop", "b", 0), ErrConflict) // counts as 1 GiB
	h.must(create("shop", "b", 1000))
}

func TestVariableQuota(t *testing.T) {
	h := newTestStore(t).raise()
	h.must(TurnDataKey{ID: "k1", Key: make([]byte, 32)})
	h.limit(QuotaResources{Storage: QuotaStorage{VariablesMB: 1}}, "default")
	put := func(path string, version uint64) PutVariable {
		c := putVariable(path, version, nil)
		c.Variable.Sealed = make([]byte, 100_000)
		return c
	}
	for version := range uint64(MaxVariableVersions + 2) { // new versions evict old ones
		h.must(put("a", version+1))
	}
	h.mustFail(put("b", 1), ErrConflict)
}
