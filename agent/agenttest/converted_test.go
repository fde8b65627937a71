package agenttest

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/config"
	"github.com/drover-io/drover/state"
)

func TestDisableRemoteExec(t *testing.T) {
	disable := func(_ int, c *config.Config) { c.Client.DisableRemoteExec = true }
	inBubble(t, Options{Servers: 1, Config: disable}, func(t *testing.T, c *Cluster) {
		n := c.Nodes[0]
		c.succeed(nil, c.Run(n, Job("web", 1)))
		a := c.WaitRunning(n, "web", 1, time.Minute)[0]

		_, err := n.API.Exec(t.Context(), api.ExecRequest{AllocID: a.ID, Command: []string{"true"}}, api.ExecIO{})
		if !errors.Is(err, api.ErrForbidden) {
			t.Errorf("got %v, want the node to refuse the command", err)
		}
	})
}

// TestDuplicateVolumeName declares a host_volume on the node of a created volume, or on another one.
func TestDuplicateVolumeName(t *testing.T) {
	for holder := range 2 {
		t.Run(fmt.Sprint(holder), func(t *testing.T) { testDuplicateVolumeName(t, holder) })
	}
}

func testDuplicateVolumeName(t *testing.T, holder int) {
	var declared map[string]state.HostVolume
	declare := func(i int, c *config.Config) {
		if i == holder {
			c.Client.HostVolumes = declared
		}
	}
	inBubble(t, Options{Servers: 1, Clients: 1, Config: declare}, func(t *testing.T, c *Cluster) {
		n, ctx, w := c.Nodes[0], t.Context(), api.WriteOptions{}
		time.Sleep(time.Minute)
		c.succeed(n.API.CreateVolume(ctx, api.VolumeCreateRequest{Name: "store", NodeID: n.ID()}, w))
		c.waitVolume(n, "store")
		j := Job("db", 1)
		j.TaskGroups[0].Volumes = map[string]state.VolumeRequest{"v": {Name: "v", Type: "host", Source: "store"}}
		c.succeed(n.API.RegisterJob(ctx, &api.JobRegisterRequest{Job: j, Stopped: true}, w))

		declared = map[string]state.HostVolume{"store": {Path: t.TempDir()}}
		c.Nodes[holder].Stop()
		c.Nodes[holder].Restart()
		time.Sleep(time.Minute)
		if o, err := n.API.Overview(ctx); !strings.Contains(fmt.Sprint(o), "hides a host volume") {
			t.Errorf("got %+v and error %v, want a warning", o, err)
		}
		if _, err := n.API.StartJob(ctx, "db", w); !errors.Is(err, api.ErrConflict) {
			t.Errorf("got %v, want a conflict", err)
		}
		if res, err := n.API.RunJobAgain(ctx, "db", w); err != nil || len(res.Warnings) != 1 {
			t.Errorf("got %+v and error %v, want a forced start with a warning", res, err)
		}
	})
}

func TestNodeNamesMissingHostVolumes(t *testing.T) {
	dir := t.TempDir()
	declare := func(_ int, c *config.Config) {
		c.Client.HostVolumes = map[string]state.HostVolume{"present": {Path: dir}, "a/b": {Path: dir + "/missing"}}
	}
	inBubble(t, Options{Servers: 1, Config: declare}, func(t *testing.T, c *Cluster) {
		time.Sleep(time.Minute)
		node, _, err := c.Nodes[0].API.Node(t.Context(), c.Nodes[0].ID(), api.QueryOptions{})
		if err != nil {
			t.Fatal(err)
		}

		for key, want := range map[string]bool{"present": false, state.BareVolumeKey("a/b"): true} {
			_, offered := node.HostVolumes[key]
			if _, missing := node.Attributes[state.AttrMissingHostVolume(key)]; missing != want || offered == want {
				t.Errorf("%s: missing %t, offered %t", key, missing, offered)
			}
		}
	})
}
