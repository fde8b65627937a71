package agenttest

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/config"
	"github.com/drover-io/drover/state"
)

func TestVolumesStayInTheNodePoolsOfTheirNamespace(t *testing.T) {
	pools := func(i int, c *config.Config) { c.Client.NodePool = []string{"default", "team", "team"}[i] }
	inBubble(t, Options{Servers: 1, Clients: 2, Config: pools}, func(t *testing.T, c *Cluster) {
		server, ctx, w := c.Nodes[0], t.Context(), api.WriteOptions{}
		v := newArchiveVolume(c, server, api.VolumeCreateRequest{NodeID: server.ID(), CapacityMaxMB: 64,
			Policy: &state.VolumePolicy{Replicas: 1}})
		v.must(server.API.PutNamespace(ctx, &state.Namespace{Name: "default",
			NodePoolConfiguration: &state.NamespaceNodePools{Default: "team", Allowed: []string{}}}, w))
		refused := func(_ any, err error) {
			t.Helper()
			if !errors.Is(err, api.ErrConflict) || !strings.Contains(err.Error(), `not allow node pool "default"`) {
				t.Errorf("got %v", err)
			}
		}

		for _, req := range []api.VolumeCreateRequest{{Name: "a"}, {Name: "b", CapacityMinMB: 64}} {
			byNode, byPool := req, req
			byNode.NodeID, byPool.NodePool = server.ID(), "default"
			refused(server.API.CreateVolume(ctx, byNode, w))
			refused(server.API.CreateVolume(ctx, byPool, w))

			v.must(server.API.CreateVolume(ctx, req, w))
			if got := c.waitVolume(server, req.Name); got.NodeID == server.ID() {
				t.Errorf("volume %s is on the server", req.Name)
			}
			refused(server.API.MoveVolume(ctx, req.Name, server.ID(), w))
		}

		refused(server.API.UpdateVolume(ctx, "pg", api.VolumeUpdateRequest{CapacityMB: 128}, w))
		job := Job("db", 0)
		job.TaskGroups[0].Volumes = map[string]state.VolumeRequest{
			"v": {Name: "v", Type: "host", Source: "pg", CapacityMB: 128},
		}
		refused(nil, c.Run(server, job))

		v.must(server.API.MoveVolume(ctx, "pg", c.Nodes[1].ID(), w))
		time.Sleep(time.Minute)
		if got := c.waitVolume(server, "pg").Pool; got.Member(server.ID()) != nil || len(got.Members) != 2 {
			t.Errorf("the replica has not left the server: %+v", got.Members)
		}
	})
}

func TestSnapshotsHaveAShare(t *testing.T) {
	inBubble(t, Options{Servers: 1}, func(t *testing.T, c *Cluster) {
		n, ctx, w := c.Nodes[0], t.Context(), api.WriteOptions{}
		v := newArchiveVolume(c, n, api.VolumeCreateRequest{NodeID: n.ID(), CapacityMaxMB: 64})
		warns := func(text string, want bool) {
			t.Helper()
			time.Sleep(15 * time.Second)
			if o, err := n.API.Overview(ctx); err != nil || strings.Contains(fmt.Sprint(o.Warnings), text) != want {
				t.Errorf("want %q: %v; got %+v, %v", text, want, o, err)
			}
		}

		v.must(n.API.PutNamespace(ctx, &state.Namespace{Name: "default", Quota: "small"}, w))
		warns("quota does not exist", true)
		limit := state.QuotaLimit{}
		limit.RegionLimit.Storage.HostVolumesMB = 1
		v.must(n.API.PutQuota(ctx, &state.Quota{Name: "small", Limits: []state.QuotaLimit{limit}}, w))

		data := make([]byte, 2<<20)
		_, _ = rand.NewChaCha8([32]byte{}).Read(data)
		v.must(v.load(archiveWith(string(data))))
		v.must(n.API.CreateVolumeSnapshot(ctx, "pg", "first", w))
		if _, err := n.API.CreateVolumeSnapshot(ctx, "pg", "second", w); !errors.Is(err, api.ErrConflict) {
			t.Errorf("a snapshot beyond the share: %v", err)
		}
		warns("share of snapshot space", true)

		v.must(n.API.DeleteVolumeSnapshot(ctx, "pg", api.VolumeSnapshotRequest{Name: "first"}, w))
		warns("namespace", false)
	})
}

func TestOnlyServersSetTheParentOfAJob(t *testing.T) {
	inBubble(t, Options{Servers: 1}, func(t *testing.T, c *Cluster) {
		for _, id := range []string{"other", "reporter/dispatch-1-a"} {
			job := Job(id, 0)
			job.ParentID, job.DispatchIdempotencyToken = "reporter", "once"
			c.submit(c.Nodes[0], job)

			got, _, err := c.Nodes[0].API.Job(t.Context(), id, api.QueryOptions{})
			if err != nil || got.ParentID+got.DispatchIdempotencyToken != "" {
				t.Errorf("stored %+v, %v", got, err)
			}
		}
	})
}
