package apiserver

import (
	"slices"
	"testing"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
)

// volumeNode registers a node with a host volume and the volumes that containers have created.
func (h *testCluster) volumeNode(named ...string) {
	n := testNode("n1")
	n.Level, n.NamedVolumes = state.MaxLevel, named
	n.HostVolumes = map[string]state.HostVolume{"certs": {Path: "/certs"}}
	h.must(state.RegisterNode{Node: n})
}

func (h *testCluster) current() *state.Snapshot { return h.agents["s1"].store.Snapshot() }

func jobWithVolume(namespace, source string, readOnly bool) *state.Job {
	j := testJob(source, 1)
	g := &j.TaskGroups[0]
	j.Namespace = namespace
	g.Tasks[0].VolumeMounts = []state.VolumeMount{{Volume: "v", Destination: "/v"}}
	g.Volumes = map[string]state.VolumeRequest{"v": {Name: "v", Type: "host", Source: source, ReadOnly: readOnly}}
	return j
}

func (h *testCluster) submit(token string, j *state.Job) error {
	return errOf(h.as("s1", token).RegisterJob(h.t.Context(), &api.JobRegisterRequest{Job: j}, api.WriteOptions{}))
}

// TestVolumesOfOtherNamespaces checks that a namespace's write policy covers only its own volumes, including through a
// volume block.
func TestVolumesOfOtherNamespaces(t *testing.T) {
	runSecure(t, func(t *testing.T, h *testCluster) {
		h.volumeNode("bank/data", "other/data")
		h.must(state.PutACLPolicy{Policy: &state.ACLPolicy{Name: "wide", Volume: state.AccessWrite,
			Node: state.AccessRead, Namespaces: []state.NamespaceRule{{Name: "other", Access: state.AccessWrite}}}})
		h.token("wide")
		ctx, root := t.Context(), h.as("s1", "management")
		bank := api.WriteOptions{Namespace: "bank"}
		own := api.WriteOptions{Namespace: "other"}
		create := api.VolumeCreateRequest{Name: "pg", NodeID: "n1"}
		if _, err := root.CreateVolume(ctx, create, bank); err != nil {
			t.Fatal(err)
		}
		dir := h.current().Volume("bank/pg").Copy.Dir
		h.must(state.TendVolume{Term: testTerm, Name: "bank/pg", Dir: dir, Path: "/pg"})
		for _, token := range []string{"elsewhere", "wide"} {
			c := h.as("s1", token)
			wantCode(t, errOf(c.CreateVolume(ctx, create, bank)), api.CodeForbidden)
			wantCode(t, errOf(c.CreateVolume(ctx, create, api.WriteOptions{})), api.CodeForbidden)
			for _, w := range []api.WriteOptions{bank, own, {}} {
				wantCode(t, errOf(c.DeleteVolume(ctx, "pg", true, w)), api.CodeNotFound)
				wantCode(t, errOf(c.MoveVolume(ctx, "pg", "n1", w)), api.CodeNotFound)
				wantCode(t, errOf(c.AssignVolume(ctx, "certs", "other", w)), api.CodeNotFound)
			}
			wantCode(t, errOf(c.AllowEmptyVolume(ctx, "pg", bank)), api.CodeForbidden)
			wantCode(t, errOf(c.AdoptVolume(ctx, "pg", api.VolumeAdoptRequest{}, own)), api.CodeForbidden)
			share := api.VolumeShareRequest{Namespaces: []string{"bank"}}
			wantCode(t, errOf(c.ShareVolume(ctx, "data", share, own)), api.CodeForbidden)
			wantVolumes(t, c, "other/data named")
		}
		if n, _, err := h.as("s1", "wide").Node(ctx, "n1", api.QueryOptions{}); err != nil || len(n.HostVolumes) != 1 {
			t.Errorf("the node shows %+v, %v", n, err)
		}
		if _, err := h.as("s1", "elsewhere").CreateVolume(ctx, create, own); err != nil {
			t.Error(err)
		}
		wantVolumes(t, root, "default/certs host", "bank/data named", "other/data named", "bank/pg created",
			"other/pg created")
		wantCode(t, errOf(root.DeleteVolume(ctx, "data", false, api.WriteOptions{})), api.CodeConflict)
	})
}

func wantVolumes(t *testing.T, c *api.Client, want ...string) {
	t.Helper()
	list, _, err := c.Volumes(t.Context(), api.QueryOptions{})
	var got []string
	for _, v := range list {
		got = append(got, v.Namespace+"/"+v.Name+" "+v.Type)
	}
	if err != nil || !slices.Equal(got, want) {
		t.Errorf("listed %q, %v; want %q", got, err, want)
	}
}

// TestHostVolumeRules checks that a host_volume rule applies to every way of starting a job, and that only an operator
// or a rule can assign an unowned volume to a namespace.
func TestHostVolumeRules(t *testing.T) {
	runSecure(t, func(t *testing.T, h *testCluster) {
		h.volumeNode()
		h.must(state.PutACLPolicy{Policy: &state.ACLPolicy{Name: "ruled",
			Namespaces:  []state.NamespaceRule{writesWithHostAccess("other")},
			HostVolumes: []state.HostVolumeRule{{Name: "cert*", Access: "read"}, {Name: "pg", Access: "deny"}}}})
		h.token("ruled")
		for _, step := range [][2]string{{"elsewhere", "other/certs"}, {"ruled", "certs"}} {
			if err := h.submit(step[0], jobWithVolume("other", "certs", true)); err != nil {
				t.Fatal(err)
			}
			if key := h.current().VolumeKey("other", "certs", false); key != step[1] {
				t.Errorf("after %s has submitted the job, it mounts %q, want %q", step[0], key, step[1])
			}
		}
		wantCode(t, h.submit("ruled", jobWithVolume("other", "certs", false)), api.CodeForbidden)
		for _, entry := range []string{"pg:/x:ro", "p${meta.rest}:/x", "${NOMAD_JOB_ID}:/x"} {
			j := testJob("pg", 1)
			task := &j.TaskGroups[0].Tasks[0]
			j.Namespace, task.Driver = "other", "docker"
			task.Config = map[string]any{"image": "app", "volumes": []string{entry}}
			wantCode(t, h.submit("ruled", j), api.CodeForbidden)
		}
		h.must(state.RegisterJob{Job: jobWithVolume("other", "pg", true)})
		lists := testJob("lists", 1)
		lists.Namespace, lists.TaskGroups[0].Update = "other", state.UpdateStrategy{
			MaxParallel: 1, HealthCheck: state.HealthChecks, HealthyDeadline: time.Minute, Snapshot: &[]string{"pg"},
		}
		wantCode(t, h.submit("ruled", lists), api.CodeForbidden)

		c := h.as("s1", "ruled")
		w := api.WriteOptions{Namespace: "other"}
		wantCode(t, errOf(c.ScaleJob(t.Context(), "pg", "", 2, w)), api.CodeForbidden)
		wantCode(t, errOf(c.StartJob(t.Context(), "pg", w)), api.CodeForbidden)
	})
}

// TestLeftoverData checks that the data of a job purged before volumes had owners is assigned to a namespace only at an
// operator's request, and only if no other namespace can have written it.
func TestLeftoverData(t *testing.T) {
	runSecure(t, func(t *testing.T, h *testCluster) {
		submit := func(token, namespace, volume, want string) {
			t.Helper()
			if err := h.submit(token, jobWithVolume(namespace, volume, false)); err != nil {
				t.Fatal(err)
			}
			if key := h.current().VolumeKey(namespace, volume, true); key != want {
				t.Errorf("%s in namespace %s gets %q, want %q", token, namespace, key, want)
			}
		}
		h.must(state.PutNamespace{Namespace: &state.Namespace{Name: "other"}})
		h.volumeNode("data")
		submit("elsewhere", "other", "data", "other/data")
		submit("management", "new", "data", "new/data")
		submit("management", "other", "data", "data")

		h.volumeNode("data", "ambiguous")
		submit("management", "other", "ambiguous", "other/ambiguous")
		if _, err := h.as("s1", "management").AssignVolume(t.Context(), "ambiguous", "other",
			api.WriteOptions{}); err != nil {
			t.Fatal(err)
		}
		submit("elsewhere", "other", "ambiguous", "ambiguous")
	})
}

func TestRestrictedTeamGetsNoUnlimitedDirectory(t *testing.T) {
	runSecure(t, func(t *testing.T, h *testCluster) {
		n := testNode("n1")
		n.Level, n.Resources.PoolMB = state.MaxLevel, 4096
		h.must(state.RegisterNode{Node: n})
		limit := state.QuotaLimit{}
		limit.RegionLimit.Storage.HostVolumesMB = 4096
		h.must(state.PutQuota{Quota: &state.Quota{Name: "other", Limits: []state.QuotaLimit{limit}}})
		h.must(state.PutNamespace{Namespace: &state.Namespace{Name: "other", Quota: "other",
			Capabilities: state.RestrictedCapabilities()}})

		team, w := h.as("s1", "elsewhere"), api.WriteOptions{Namespace: "other"}
		req := api.VolumeCreateRequest{Name: "pg", NodeID: "n1", Type: api.VolumeTypeCreated}
		wantCode(t, errOf(team.CreateVolume(t.Context(), req, w)), api.CodeConflict)

		req.Type = ""
		_, err := team.CreateVolume(t.Context(), req, w)
		if v := h.current().Volume("other/pg"); err != nil || v.Pool == nil || !v.Pool.Grows {
			t.Errorf("created %+v, %v", v, err)
		}
	})
}
