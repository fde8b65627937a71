package apiserver

import (
	"fmt"
	"net/netip"
	"slices"
	"testing"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/runtime/netguard"
	"github.com/drover-io/drover/state"
)

// inContainer changes a job from testJob to run an unprivileged container.
func inContainer(j *state.Job) *state.Job {
	g := &j.TaskGroups[0]
	g.Networks = []state.Network{{Mode: "bridge"}}
	g.Tasks[0].Driver, g.Tasks[0].Config = "docker", map[string]any{"image": "web:1"}
	return j
}

func (h *testCluster) admitAsCI(cmd state.Command, more ...*state.ACLPolicy) error {
	return h.callWith("job.register", append(more, granting("*", api.CapDeployContainers))...).admit(cmd)
}

func TestConfinedCallerStoresOnlyUnprivilegedJobs(t *testing.T) {
	port := func(n int) func(*state.TaskGroup) {
		return func(g *state.TaskGroup) { g.Networks[0].ReservedPorts = []state.Port{{Label: "p", Value: n}} }
	}
	tag := func(text string) func(*state.TaskGroup) {
		return func(g *state.TaskGroup) { g.Services = []state.Service{{Name: "web", Tags: []string{text}}} }
	}
	artifacts := []state.Artifact{{GetterSource: "https://example.test/a", RelativeDest: "local/"}}
	const middleware = "traefik.http.middlewares.m."
	canary := []state.Service{{Name: "web", CanaryTags: []string{middleware + "forwardauth.address=http://auth"}}}

	runSecure(t, func(t *testing.T, h *testCluster) {
		h.must(state.PutACLPolicy{Policy: &state.ACLPolicy{Name: "attached", Node: state.AccessWrite,
			JobACL: &state.JobACL{Namespace: "default", JobID: "web", Group: "admin"}}})

		for name, tt := range map[string]struct {
			change func(*state.TaskGroup)
			want   bool
		}{
			"container":       {func(*state.TaskGroup) {}, true},
			"privileged":      {func(g *state.TaskGroup) { g.Tasks[0].Config["privileged"] = true }, false},
			"host network":    {func(g *state.TaskGroup) { g.Networks[0].Mode = state.NetworkHost }, false},
			"artifact":        {func(g *state.TaskGroup) { g.Tasks[0].Artifacts = artifacts }, false},
			"attached policy": {func(g *state.TaskGroup) { g.Name = "admin" }, false},
			"high port":       {port(8080), true},
			"SSH port":        {port(22), false},

			"forwardauth":               {tag(middleware + "forwardAuth.address=http://auth"), false},
			"forwardauth of canaries":   {func(g *state.TaskGroup) { g.Services = canary }, false},
			"own error pages":           {tag(middleware + "errors.service=pages"), true},
			"stored error pages":        {tag(middleware + "errors.service=pages@file"), false},
			"variable error pages":      {tag(middleware + "errors.service=${meta.x}"), false},
			"variable tag":              {tag("${meta.x}"), false},
			"variable middleware":       {tag(middleware + "${meta.x}=1"), false},
			"variable after other text": {tag("rack-${meta.x}"), true},
		} {
			job := inContainer(testJob("web", 1))
			tt.change(&job.TaskGroups[0])
			cmd, apply := state.RegisterJob{Job: job}, state.ApplyJobs{Jobs: []state.AppliedJob{{Job: job}}}
			wantAllowed(t, name, h.admitAsCI(cmd), tt.want)
			wantAllowed(t, name+", applied", h.admitAsCI(apply), tt.want)
			wantAllowed(t, name+", with submit-job", h.admitAsCI(cmd, granting("*", api.CapSubmitJob)), tt.want)
			wantAllowed(t, name+", with host-access", h.admitAsCI(cmd, granting("*", api.CapHostAccess)), true)
		}
	})
}

func TestConfinedCallerControlsOnlyUnprivilegedJobs(t *testing.T) {
	runSecure(t, func(t *testing.T, h *testCluster) {
		const ns = api.DefaultNamespace
		for job, want := range map[*state.Job]bool{inContainer(testJob("web", 1)): true, testJob("host", 1): false} {
			id := job.ID
			h.must(state.ApplyJobs{Namespace: ns, Stack: id, Jobs: []state.AppliedJob{{Job: job}}})

			for _, cmd := range []state.Command{
				state.RegisterJob{Job: inContainer(testJob(id, 1))},
				state.StopJob{Namespace: ns, JobID: id},
				state.RunAgain{Namespace: ns, JobID: id},
				state.DispatchJob{Namespace: ns, JobID: id},
				state.ScaleGroup{Namespace: ns, JobID: id},
				state.SteerRollout{Namespace: ns, JobID: id},
				state.TagVersion{Namespace: ns, JobID: id},
				state.UntagVersion{Namespace: ns, JobID: id},
				state.RevertStack{Namespace: ns, Name: id},
				state.ApplyJobs{Stops: []state.JobAt{{Namespace: ns, ID: id}}},
			} {
				wantAllowed(t, fmt.Sprintf("%T of %s", cmd, id), h.admitAsCI(cmd), want)
			}
		}

		h.must(state.PutACLPolicy{Policy: granting("*", api.CapDeployContainers)})
		h.token("custom")
		wantAllowed(t, "a container through the API", h.submit("custom", inContainer(testJob("new", 1))), true)
		wantAllowed(t, "a host job through the API", h.submit("custom", testJob("new", 1)), false)
	})
}

func TestConfinedCallerMountsOnlySafeVolumes(t *testing.T) {
	runSecure(t, func(t *testing.T, h *testCluster) {
		h.volumeNode()
		for _, name := range []string{"uploads", "scripts"} {
			req := api.VolumeCreateRequest{Name: name, NodeID: "n1"}
			h.check(errOf(h.as("s1", "management").CreateVolume(t.Context(), req, api.WriteOptions{})))
		}
		h.must(state.RegisterJob{Job: inContainer(jobWithVolume("default", "uploads", false))})
		h.must(state.RegisterJob{Job: jobWithVolume("default", "scripts", false)})

		for volume, want := range map[string]bool{"uploads": true, "scripts": false, "certs": false, "missing": false} {
			cmd := state.RegisterJob{Job: inContainer(jobWithVolume("default", volume, false))}
			cmd.Job.ID = "web"
			rule := &state.ACLPolicy{HostVolumes: []state.HostVolumeRule{{Name: volume, Access: state.AccessWrite}}}
			wantAllowed(t, volume, h.admitAsCI(cmd), want)
			wantAllowed(t, volume+", granted", h.admitAsCI(cmd, rule), true)
		}
	})
}

func TestRouteProposesOnlyWhatItDeclares(t *testing.T) {
	runSecure(t, func(t *testing.T, h *testCluster) {
		for _, cmd := range []state.Command{state.RegisterJob{Job: testJob("web", 1)}, state.MoveVolume{}} {
			if h.callWith("job.stop").admit(cmd) == nil {
				t.Errorf("job.stop may propose %T", cmd)
			}
		}
	})
}

func TestVolumesStayInAllowedNodePools(t *testing.T) {
	runSecure(t, func(t *testing.T, h *testCluster) {
		h.must(state.RegisterNode{Node: testNode("c1")})
		key := h.poolVolume("data", "n1")
		v := h.current().Volume(key)
		h.must(state.PutNamespace{Namespace: &state.Namespace{Name: "default",
			NodePoolConfiguration: &state.NamespaceNodePools{Default: "team", Allowed: []string{}}}})

		for name, cmd := range map[string]state.Command{
			"keep":      state.UpdateVolume{Name: key, CapacityMB: v.Pool.CapacityMB, Policy: &v.Pool.Policy},
			"grow":      state.UpdateVolume{Name: key, CapacityMB: v.Pool.CapacityMB + 1},
			"replicate": state.UpdateVolume{Name: key, Policy: &state.VolumePolicy{Replicas: 5}},
			"move":      state.MoveVolume{Name: key, To: state.VolumeDir{NodeID: "c1"}},
			"convert":   state.ConvertVolume{Name: key},
			"create":    state.CreateVolume{Volume: &state.Volume{Name: "new", Copy: &state.VolumeCopy{NodeID: "n1"}}},
		} {
			if err := h.callWith("volume.update").admit(cmd); (err == nil) != (name == "keep") {
				t.Errorf("%s: got %v", name, err)
			}
		}
	})
}

func TestDownloadsAreGuarded(t *testing.T) {
	runSecure(t, func(t *testing.T, h *testCluster) {
		h.must(state.PutNamespace{Namespace: &state.Namespace{Name: "team",
			Capabilities: &state.NamespaceCapabilities{DisableHostAccess: true}}})
		job := testJob("db", 1)
		job.TaskGroups[0].Networks = []state.Network{{Mode: state.NetworkHost,
			ReservedPorts: []state.Port{{Label: "db", Value: 5432}}}}
		h.placeJob(job, "c1")
		node := netip.MustParseAddr(testNode("c1").HostIP)

		guardOf := func(namespace string, capabilities ...api.Capability) *netguard.Guard {
			c := h.callWith("image.resolve?namespace="+namespace, granting("*", capabilities...))
			return netguard.FromContext(c.downloadContext())
		}
		withHostAccess := guardOf("default", api.CapSubmitJob, api.CapHostAccess)
		if withHostAccess != nil || guardOf("default", api.CapSubmitJob) == nil {
			t.Fatal("in an unrestricted namespace, exactly the confined callers must be guarded")
		}
		g := guardOf("team", api.CapSubmitJob, api.CapHostAccess)
		if g == nil || !slices.Contains(g.Nodes, node) || !g.Pods.IsValid() {
			t.Fatalf("a restricted namespace has the guard %+v", g)
		}

		for _, tt := range []struct {
			isolated bool
			from     string
			port     uint16
			want     bool
		}{
			{false, "team", 5432, true}, {true, "team", 5432, false},
			{true, "team", 5000, true}, {true, "default", 5432, true},
		} {
			h.must(state.PutNamespace{Namespace: &state.Namespace{Name: "default", Isolated: tt.isolated}})
			err := guardOf(tt.from, api.CapDeployContainers).CheckPort(netip.AddrPortFrom(node, tt.port))
			if (err == nil) != tt.want {
				t.Errorf("%+v: got %v", tt, err)
			}
		}
	})
}

func TestSubmittedJobCannotNameAParent(t *testing.T) {
	runSecure(t, func(t *testing.T, h *testCluster) {
		for _, name := range []string{"a new job", "an update"} {
			job := inContainer(testJob("web", 1))
			job.ParentID = "admin"
			if err := h.submit("developer", job); err != nil || h.current().Job("default", "web").ParentID != "" {
				t.Errorf("%s keeps its parent, or is rejected: %v", name, err)
			}
		}
	})
}
