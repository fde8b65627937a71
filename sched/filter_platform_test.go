package sched

import (
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"

	st "github.com/drover-io/drover/internal/testing/statetest"
	"github.com/drover-io/drover/state"
)

// withARMImage makes c the only arm64 node, and returns a job with an image for it.
func withARMImage(c *st.Cluster, jobType string) *state.Job {
	for id, arch := range map[string]string{"a": "amd64", "b": "amd64", "c": "arm64"} {
		c.Node(id).Attributes = map[string]string{"cpu.arch": arch}
		c.Node(id).Drivers = map[string]state.DriverInfo{"containerd": {Detected: true, Healthy: true}}
	}

	digest := "sha256:" + strings.Repeat("1", 64)
	j := c.AddJob("web")
	j.Type, j.ImagePlatforms = jobType, []state.ImagePlatforms{{Digest: digest, Platforms: []string{"linux/arm64"}}}
	j.TaskGroups[0].Tasks[0].Config = map[string]any{"image": "app:1@" + digest}
	return j
}

func TestPlacementFollowsPlatforms(t *testing.T) {
	for _, jobType := range []string{
		state.JobTypeService, state.JobTypeBatch, state.JobTypeSystem, state.JobTypeSysBatch,
	} {
		c := st.New(t, st.Stateless)
		j := withARMImage(c, jobType)

		snap := c.Snapshot()
		cmds, _, _ := Reconcile(snap, NewCursor(Options{}), c.Now)
		for _, cmd := range cmds {
			snap, _ = snap.With(snap.Index()+1, snap.LeadTerm(), cmd)
		}
		var nodes []string
		for a := range snap.AllocsByJob(j.Namespace, j.ID) {
			nodes = append(nodes, a.NodeID)
		}
		if !slices.Equal(nodes, []string{"c"}) {
			t.Errorf("a %s job is placed on %v, want only c", jobType, nodes)
		}
		if got := platformWarnings(snap, j); (got != nil) != state.OnEveryNode(jobType) {
			t.Errorf("a %s job has the warnings %q", jobType, got)
		}
	}
}

// imageFor returns a pinned image that is built only for an architecture.
func imageFor(arch string) (name string, platforms state.ImagePlatforms) {
	digest := "sha256:" + strings.Repeat(map[string]string{"amd64": "1", "arm64": "2"}[arch], 64)
	platforms = state.ImagePlatforms{Digest: digest, Platforms: []string{"linux/" + arch}, Indexed: true}
	return arch + "@" + digest, platforms
}

// randomPlatform sometimes gives a group an image that only some nodes can run.
func (h *history) randomPlatform(j *state.Job, g *state.TaskGroup) {
	arch := rapid.SampledFrom([]string{"", "", "", "amd64", "arm64"}).Draw(h.t, "platform")
	if arch == "" {
		return
	}

	name, platforms := imageFor(arch)
	g.Tasks[0].Config["image"] = name
	if j.PlatformsOf(platforms.Digest) == nil {
		j.ImagePlatforms = append(j.ImagePlatforms, platforms)
	}
}

// checkPlatforms fails if an allocation is on a node that cannot run its image.
func (h *history) checkPlatforms() {
	s := h.w.snap()
	for a := range s.Allocs() {
		j, n := s.JobVersion(a.Namespace, a.JobID, a.JobVersion), s.Node(a.NodeID)
		if !s.Live(a) || j == nil || n == nil || j.Group(a.TaskGroup) == nil {
			continue
		}

		image, _ := j.Group(a.TaskGroup).Tasks[0].TaskImage()
		if arch, _, pinned := strings.Cut(image, "@"); pinned && arch != n.Attributes["cpu.arch"] {
			h.t.Fatalf("%s has an image for %s, and is on %s", a.Name, arch, n.ID)
		}
	}
}
