package state

import (
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

// mounting returns a job whose container has the given entries in volumes.
func mounting(namespace, id string, volumes ...string) *Job {
	j := testJob(id, 1)
	j.Namespace = namespace
	task(j).Driver, task(j).Config = "docker", map[string]any{"image": "app", "volumes": volumes}
	return j
}

// withBlock returns a job that mounts a volume through a volume block.
func withBlock(namespace, id, source string) *Job {
	j := testJob(id, 1)
	j.Namespace = namespace
	group(j).Volumes = map[string]VolumeRequest{"v": {Name: "v", Type: VolumeTypeHost, Source: source}}
	task(j).VolumeMounts = []VolumeMount{{Volume: "v", Destination: "/v"}}
	return j
}

func (h *testStore) reportVolumes(id string, keys ...string) {
	h.t.Helper()
	n := testNode(id)
	n.Level, n.NamedVolumes = MaxLevel, keys
	h.must(RegisterNode{Node: n})
}

// wantKey checks the key that a name resolves to, on the servers and, through the scope, on a node.
func (h *testStore) wantKey(namespace, name, want string) {
	h.t.Helper()
	j := mounting(namespace, "any", "x:/x")
	onNode := h.snap().VolumeScope(j, group(j)).Key(namespace, name, true)
	if got := h.snap().VolumeKey(namespace, name, true); got != want || onNode != want {
		h.t.Errorf("%s in namespace %s is %q, on nodes %q; want %q", name, namespace, got, onNode, want)
	}
}

func TestInterpolatedVolumeNames(t *testing.T) {
	for entry, want := range map[string]string{
		"data:/x": "data", "data-${NOMAD_ALLOC_INDEX}:/x": "data-2", "${NOMAD_JOB_ID}-${ env.TIER }:/x": "db-gold",
		"${NOMAD_META_DISK}:/x": "fast", `${env["SPEC"]}`: "db", "data-${node.unique.name}:/x": "data-*",
		"${NOMAD_TASK_DIR}:/x": "", "${meta.root}/a:/x": "", "/srv:/x": "", "local/a:/x": "",
	} {
		j := mounting("bank", "db", entry)
		j.Meta = map[string]string{"disk": "fast"}
		task(j).Env = map[string]string{"TIER": "gold", "SPEC": "${NOMAD_JOB_ID}:/x"}
		got := ""
		for _, r := range j.VolumeRequests(group(j)) {
			got += r.SourceOf(2)
		}
		if got != want {
			t.Errorf("%s names %q, want %q", entry, got, want)
		}
	}
}

func TestNamespacesHaveTheirOwnVolumes(t *testing.T) {
	h := newTestStore(t).raise()
	h.reportVolumes("n1")
	for _, namespace := range []string{"bank", "shop", NamespaceDefault} {
		h.must(CreateVolume{Volume: &Volume{Name: "pg", Namespace: namespace, CapacityMinMB: 10, CapacityMaxMB: 30,
			Copy: &VolumeCopy{NodeID: "n1", Dir: "pg-" + namespace}}})
	}
	h.wantKey("bank", "pg", "bank/pg")
	h.wantKey("shop", "pg", "shop/pg")
	h.wantKey(NamespaceDefault, "pg", "pg")
	h.wantKey("other", "pg", "other/pg")
	counted := func(namespace string) int {
		h.limit(QuotaResources{}, namespace)
		defer h.must(PutNamespace{Namespace: &Namespace{Name: namespace}})
		return h.snap().volumeUsage(h.snap().Quota("team")).Used
	}
	if got := counted("bank"); got != 30 {
		t.Errorf("bank has requested %d MiB, want 30", got)
	}
	h.must(ClaimVolumes{Namespace: "other", Names: []string{"pg"}})
	h.wantKey("other", "pg", "other/pg")

	h.mustFail(ShareVolume{Key: "bank/pg", Namespaces: []string{"shop"}}, ErrConflict)
	h.mustFail(ShareVolume{Key: "bank/pg", Namespaces: []string{"nowhere"}}, ErrNotFound)
	h.mustFail(AssignVolume{Key: "bank/pg", Namespace: "other"}, ErrConflict)
	h.must(ShareVolume{Key: "bank/pg", Namespaces: []string{"other"}})
	h.wantKey("other", "pg", "bank/pg")
	h.mustFail(CreateVolume{Volume: &Volume{Name: "pg", Namespace: "other", Copy: &VolumeCopy{NodeID: "n1", Dir: "d"}}},
		ErrConflict)
	h.must(DeleteNamespace{Name: "other"})
	h.must(PutNamespace{Namespace: &Namespace{Name: "other"}})
	h.wantKey("other", "pg", "other/pg")

	h.must(AssignVolume{Key: "pg", Namespace: "other"})
	h.wantKey("other", "pg", "pg")
	h.wantKey(NamespaceDefault, "pg", "default/pg")
	if got := counted("other"); got != 30 {
		t.Errorf("the new owner has requested %d MiB, want 30", got)
	}
}

// TestSlashInVolumeName checks that the name "shop/uploads" never resolves to the volume "uploads" of namespace shop.
func TestSlashInVolumeName(t *testing.T) {
	const name, bare = "shop/uploads", `shop\uploads`
	h := newTestStore(t).raise()
	n := testNode("n1")
	n.Level, n.HostVolumes = MaxLevel, HostVolumesByKey(map[string]HostVolume{name: {Path: "/srv/uploads"}})
	h.must(RegisterNode{Node: n})
	h.must(CreateVolume{Volume: &Volume{Name: "uploads", Namespace: "shop", Copy: &VolumeCopy{NodeID: "n1", Dir: "d"}}})
	h.wantKey("shop", "uploads", "shop/uploads")
	h.wantKey(NamespaceDefault, name, bare)
	h.wantKey("bank", name, "bank/"+bare)
	if namespace, got := SplitVolumeKey("bank/" + bare); namespace != "bank" || got != name {
		t.Errorf("the key is split into %q and %q", namespace, got)
	}

	h.must(ClaimVolumes{Namespace: "bank", Names: []string{name}})
	h.wantKey("bank", name, bare)
	h.wantKey(NamespaceDefault, name, "default/"+bare)
	h.wantKey("shop", "uploads", "shop/uploads")
	h.must(AssignVolume{Key: bare, Namespace: "shop"})
	h.wantKey("shop", name, bare)

	if got := (RegisterJob{Job: withBlock("shop", "web", name)}).info().level; got != 4 {
		t.Errorf("the job requires level %d, want 4", got)
	}
	if withBlock("bank", "web", bare).Validate() == nil {
		t.Error("a job can use a key as a name")
	}
	n = testNode("n2")
	n.HostVolumes = map[string]HostVolume{"shop/uploads": {Path: "/srv"}}
	if n.Validate() == nil {
		t.Error("a node can offer a volume under the key of a namespace")
	}
}

// TestNamespaceWithDataIsNotDeleted checks that a namespace with volume data cannot be deleted, since a new one of the
// same name would inherit it.
func TestNamespaceWithDataIsNotDeleted(t *testing.T) {
	h := newTestStore(t).raise()
	h.reportVolumes("n1", "bank/data")
	h.reportVolumes("n2", "bank/data")
	h.mustFail(DeleteNamespace{Name: "bank"}, ErrConflict)
	h.down("n2")
	h.mustFail(DeleteVolume{Name: "bank/data"}, ErrConflict)
	h.must(DeleteVolume{Name: "bank/data", Force: true})
	h.mustFail(DeleteNamespace{Name: "bank"}, ErrConflict)
	h.must(TendVolume{Term: h.snap().LeadTerm(), Name: "bank/data", Dir: "named:n1", Gone: true})
	h.must(DeleteNamespace{Name: "bank"})
	if left := slices.Collect(h.snap().VolumeOwners()); len(left) > 0 || h.snap().Volume("bank/data") != nil {
		t.Errorf("left: %+v", left)
	}
}

// TestEveryMountIsChecked checks that the plan verifier counts a Docker volume with an interpolated name as a writer,
// denies other namespaces a host volume, and keeps their volumes off agents that cannot isolate them.
func TestEveryMountIsChecked(t *testing.T) {
	h := newTestStore(t).raise()
	for id, level := range map[string]int{"n1": MaxLevel, "old": 3} {
		n := testNode(id)
		n.Level = level
		n.HostVolumes = map[string]HostVolume{"certs": {Path: "/certs"}}
		h.must(RegisterNode{Node: n})
	}
	h.must(CreateVolume{Volume: &Volume{Name: "pg-0", Namespace: "bank", AccessModes: []string{exclusiveWriter},
		Copy: &VolumeCopy{NodeID: "n1", Dir: "d"}}})
	h.must(TendVolume{Term: h.snap().LeadTerm(), Name: "bank/pg-0", Dir: "d", Path: "/d"})
	for _, c := range []struct {
		job        *Job
		node, want string
	}{
		{mounting("bank", "first", "pg-${NOMAD_ALLOC_INDEX}:/x"), "n1", ""},
		{withBlock("bank", "second", "pg-0"), "n1", `volume "pg-0" is in use by first.`},
		{mounting("shop", "own", "pg-0:/x"), "n1", ""},
		{withBlock("shop", "certs", "certs"), "n1", `host volume "certs" is not shared with namespace "shop"`},
		{mounting("shop", "late", "data:/x"), "old", "the agent is too old"},
		{mounting("shop", "dynamic", "${meta.disk}:/x"), "old", "the agent is too old"},
		{mounting(NamespaceDefault, "plain", "data:/x"), "old", ""},
	} {
		got := append(reasons(h.plan(record(h.job(c.job), []int{0}, []int{0}), c.node)), "")[0]
		if (got == "") != (c.want == "") || !strings.HasPrefix(got, c.want) {
			t.Errorf("job %s: refused for %q, want %q", c.job.ID, got, c.want)
		}
	}
	h.must(ShareVolume{Key: "certs", Namespaces: []string{"shop"}})
	h.place(h.snap().Job("shop", "certs"), 0, "n1")
	h.mustFail(ShareVolume{Key: "certs", Namespaces: []string{"shop"}, Revoke: true}, ErrConflict)
}

func TestVolumesKeepTheirUsersOnUpgrade(t *testing.T) {
	h := newTestStore(t)
	h.must(RaiseLevel{Term: testTerm, Level: 3})
	n := testNode("n1")
	n.Name = "m1"
	n.HostVolumes = map[string]HostVolume{"disk[0]": {Path: "/0"}, "disk[7]": {Path: "/7"}}
	h.must(RegisterNode{Node: n})
	h.createVolume("pg", "n1")
	h.createVolume("unused", "n1")
	perAlloc := withBlock("bank", "disks", "disk")
	group(perAlloc).Volumes["v"] = VolumeRequest{Name: "v", Type: VolumeTypeHost, Source: "disk", PerAlloc: true}
	for _, j := range []*Job{
		withBlock("bank", "db", "pg"), perAlloc, mounting("bank", "stopped", "ledger:/x"),
		mounting("bank", "a", "both:/x", "part-${NOMAD_ALLOC_INDEX}:/y", "on-${node.unique.name}:/z"),
		mounting("shop", "b", "both:/x", "ledger:/y", "earlier:/z"), mounting("shop", "b", "both:/x"),
	} {
		h.must(RegisterJob{Job: j})
	}
	h.must(StopJob{Namespace: "bank", JobID: "stopped"})
	h.must(RaiseLevel{Term: testTerm, Level: 4})
	h.reportVolumes("n2", "part-9", "purged")

	got := map[string][]string{}
	for o := range h.snap().VolumeOwners() {
		got[o.Key] = append([]string{o.Namespace}, o.SharedWith...)
	}
	want := map[string][]string{
		"pg": {"bank"}, "disk[0]": {"bank"}, "disk[7]": {"bank"}, "ledger": {"bank"}, "both": {"bank", "shop"},
		"part-0": {"bank"}, "part-9": {"bank"}, "on-m1": {"bank"}, "earlier": {"shop"}, "purged": {""},
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Error(diff)
	}
	if s := h.snap(); s.Volume("pg").Namespace != "bank" || s.Volume("unused").Namespace != NamespaceDefault {
		t.Errorf("created volumes: %+v, %+v", s.Volume("pg"), s.Volume("unused"))
	}
	for namespace, want := range map[string][]string{"bank": {"app"}, "new": nil} {
		j := mounting(namespace, "any")
		if got := h.snap().ImageScope(j, group(j)).Inherited; !slices.Equal(got, want) {
			t.Errorf("namespace %s has inherited the images %q, want %q", namespace, got, want)
		}
	}
	h.wantKey("shop", "both", "both")
	h.wantKey("shop", "ledger", "shop/ledger")
	h.wantKey("bank", "part-5", "part-5")
	h.wantKey(NamespaceDefault, "part-5", "default/part-5")
	h.wantKey("shop", "purged", "shop/purged")
	h.wantKey(NamespaceDefault, "purged", "purged")
	h.must(ClaimVolumes{Namespace: "bank", Names: []string{"purged"}})
	h.wantKey("bank", "purged", "purged")
	h.wantKey(NamespaceDefault, "purged", "default/purged")
}
