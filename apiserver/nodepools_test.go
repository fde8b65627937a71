package apiserver

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
)

// NodePools returns the fixtures of the node pool routes.
func (fixtureSets) NodePools() map[string]fixture {
	gpu := func(*matrix) string { return "gpu" }
	return map[string]fixture{
		"node-pool.put":    {body: func(*matrix) any { return state.NodePool{Name: "edge"} }},
		"node-pool.read":   {id: gpu, unknown: api.CodeNotFound},
		"node-pool.delete": {id: gpu, unknown: api.CodeNotFound},
		"node-pool.nodes":  {id: gpu, unknown: api.CodeNotFound},
		"node-pool.jobs":   {id: gpu, unknown: api.CodeNotFound},
	}
}

func TestNodePoolRoutes(t *testing.T) {
	runCluster(t, func(t *testing.T, h *testCluster) {
		ctx, c := t.Context(), h.client("c1")
		h.must(state.RaiseLevel{Term: testTerm, Level: state.MaxLevel})
		for id, pool := range map[string]string{"n1": "default", "n2": "gpu", "n3": "gpu"} {
			n := testNode(id)
			n.NodePool = pool
			h.must(state.RegisterNode{Node: n})
		}
		other := testJob("train", 1)
		other.NodePool, other.Namespace = "gpu", "research"
		h.must(state.RegisterJob{Job: other})
		h.must(state.RegisterJob{Job: testJob("web", 1)})
		if _, err := c.PutNodePool(ctx, &state.NodePool{Name: "allocations",
			Description: "a name that is also a node path"}, api.WriteOptions{}); err != nil {
			t.Fatal(err)
		}
		pools, _, err := c.NodePools(ctx, api.QueryOptions{})
		if err != nil {
			t.Fatal(err)
		}
		var got []string
		for _, p := range pools {
			got = append(got, strings.Join([]string{p.Name, strings.Repeat("n", p.Nodes), strings.Repeat("j", p.Jobs),
				map[bool]string{true: "built-in"}[p.BuiltIn]}, "|"))
		}
		if diff := cmp.Diff([]string{"all|nnn||built-in", "allocations|||", "default|n|j|built-in", "gpu|nn|j|"},
			got); diff != "" {
			t.Errorf("(-want +got):\n%s", diff)
		}
		if p, _, err := c.NodePool(ctx, "allocations", api.QueryOptions{}); err != nil || p.Description == "" {
			t.Errorf("the pool named allocations: %+v, %v", p, err)
		}
		nodes, _, err := c.NodePoolNodes(ctx, "gpu", api.QueryOptions{})
		if err != nil || len(nodes) != 2 || nodes[0].ID != "n2" {
			t.Errorf("nodes of gpu: %+v, %v", nodes, err)
		}
		if nodes, _, err := c.NodePoolNodes(ctx, "all", api.QueryOptions{}); err != nil || len(nodes) != 3 {
			t.Errorf("nodes of all: %d, %v", len(nodes), err)
		}
		jobs, _, err := c.NodePoolJobs(ctx, "gpu", api.QueryOptions{})
		if err != nil || len(jobs) != 1 || jobs[0].ID != "train" {
			t.Errorf("jobs of gpu: %+v, %v", jobs, err)
		}
		if jobs, _, err := c.NodePoolJobs(ctx, "gpu", api.QueryOptions{Namespace: "default"}); err != nil ||
			len(jobs) != 0 {
			t.Errorf("jobs of gpu in another namespace: %+v, %v", jobs, err)
		}
		wantCode(t, errOf(c.DeleteNodePool(ctx, "gpu", api.WriteOptions{})), api.CodeConflict)
		wantCode(t, errOf(c.DeleteNodePool(ctx, "default", api.WriteOptions{})), api.CodeConflict)
		wantCode(t, errOf(c.PutNodePool(ctx, &state.NodePool{Name: "all"}, api.WriteOptions{})), api.CodeConflict)
		wantCode(t, errOf(c.PutNodePool(ctx, &state.NodePool{Name: "a/b"}, api.WriteOptions{})), api.CodeInvalid)
		if _, err := c.DeleteNodePool(ctx, "allocations", api.WriteOptions{}); err != nil {
			t.Error(err)
		}
		if _, _, err := c.NodePool(ctx, "allocations", api.QueryOptions{}); err == nil {
			t.Error("the pool still exists")
		}
		if _, _, err := h.client("s1").NodeAllocations(ctx, "n1", api.QueryOptions{}); err != nil {
			t.Errorf("the allocations of a node: %v", err)
		}
	})
}
