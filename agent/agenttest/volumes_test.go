package agenttest

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
)

// waitVolume waits until a volume is ready and has no old copies, and returns it.
func (c *Cluster) waitVolume(via *Node, name string) (v *api.VolumeView) {
	c.t.Helper()
	c.Eventually(5*time.Minute, func() (err error) {
		if v, _, err = via.API.Volume(c.t.Context(), name, api.QueryOptions{}); err != nil {
			return err
		}
		if v.Status != api.VolumeReady || len(v.Old) > 0 {
			return fmt.Errorf("volume %s is %s, %+v", name, v.Status, v.Volume)
		}
		return nil
	})
	return v
}

// TestVolumeMoveIsAtomic moves a volume back and forth while the leader, the source agent or the destination agent
// crashes. The volume must always end up intact on exactly one node, where a job that uses it then starts.
func TestVolumeMoveIsAtomic(t *testing.T) {
	inBubble(t, Options{Servers: 3, Clients: 2}, func(t *testing.T, c *Cluster) {
		via, homes := c.Nodes[3], c.Nodes[3:]
		create := api.VolumeCreateRequest{Name: "pg", NodeID: homes[0].ID(), Type: api.VolumeTypeCreated}
		c.Eventually(time.Minute, func() error { // retry until the feature level is raised
			_, err := via.API.CreateVolume(t.Context(), create, api.WriteOptions{RequestID: "once"})
			return err
		})
		if _, err := c.Leader().API.TransferLeadership(t.Context(), "", api.WriteOptions{}); err != nil {
			t.Fatal(err)
		}
		v := c.waitVolume(via, "pg")
		data := make([]byte, 3<<20)
		for i := range data {
			data[i] = byte(rand.Uint32())
		}
		if err := os.WriteFile(filepath.Join(v.Path, "data"), data, 0o600); err != nil {
			t.Fatal(err)
		}
		moved := 0
		for round := range 12 {
			from, to := homes[0], homes[1]
			if v.NodeID == to.ID() {
				from, to = to, from
			}
			target := to.ID()
			if _, err := c.Follower().API.MoveVolume(t.Context(), "pg", target, api.WriteOptions{}); err != nil {
				t.Fatal(err)
			}
			time.Sleep(time.Duration(round) * 7 * time.Millisecond)
			if victim := []*Node{c.Leader(), to, from, nil}[round%4]; victim != nil {
				victim.Crash()
				time.Sleep(time.Second)
				victim.Restart()
			}
			if v = c.waitVolume(via, "pg"); v.NodeID == target {
				moved++
			}
			found, err := filepath.Glob(filepath.Join(filepath.Dir(homes[0].Dir), "*", "volumes", "data", "*"))
			hidden, more := filepath.Glob(filepath.Join(filepath.Dir(homes[0].Dir), "*", "volumes", "data", ".*"))
			if err = errors.Join(err, more); err != nil || len(found) != 1 || len(hidden) > 0 || found[0] != v.Path {
				t.Fatalf("round %d: the volume is at %s, but found %q and %q, %v", round, v.Path, found, hidden, err)
			}
			if got, err := os.ReadFile(filepath.Join(v.Path, "data")); err != nil || !bytes.Equal(got, data) {
				t.Fatalf("round %d: read %d of %d bytes, %v", round, len(got), len(data), err)
			}
		}
		if moved < 8 {
			t.Errorf("moved %d times of 12", moved)
		}
		c.wantJobOnVolumeNode(via, v)
	})
}

// wantJobOnVolumeNode runs a job that uses a volume. It checks that the job is placed on the volume's node, and that
// the volume cannot be moved while it is in use.
func (c *Cluster) wantJobOnVolumeNode(via *Node, v *api.VolumeView) {
	c.t.Helper()
	job := Job("db", 1)
	job.TaskGroups[0].Volumes = map[string]state.VolumeRequest{"data": {Name: "data", Type: "host", Source: v.Name}}
	job.TaskGroups[0].Tasks[0].VolumeMounts = []state.VolumeMount{{Volume: "data", Destination: "/data"}}
	if err := c.Run(via, job); err != nil {
		c.t.Fatal(err)
	}
	if a := c.WaitRunning(via, "db", 1, time.Minute)[0]; a.NodeID != v.NodeID {
		c.t.Errorf("the job runs on %s, the volume is on %s", a.NodeName, v.NodeName)
	}
	_, err := via.API.MoveVolume(c.t.Context(), v.Name, via.ID(), api.WriteOptions{})
	if !errors.Is(err, api.ErrConflict) {
		c.t.Errorf("moving a volume in use: got %v, want a conflict", err)
	}
}

func TestMissingDirectoryIsReported(t *testing.T) {
	inBubble(t, Options{Servers: 1}, func(t *testing.T, c *Cluster) {
		n, ctx := c.Nodes[0], t.Context()
		v := newArchiveVolume(c, n, directoryOn(n))
		created := c.waitVolume(n, "pg")
		c.wantJobOnVolumeNode(n, created)
		want := func(status string) {
			t.Helper()
			time.Sleep(20 * time.Second)
			got, _, err := n.API.Volume(ctx, "pg", api.QueryOptions{})
			v.must(got, err)
			o, err := n.API.Overview(ctx)
			v.must(o, err)
			if got.Status != status || (len(o.Problems) == 0) != (status == api.VolumeReady) {
				t.Errorf("status %s, want %s; problems: %v", got.Status, status, o.Problems)
			}
		}

		v.must(nil, os.Rename(created.Path, created.Path+".away"))
		want(api.VolumeUnavailable)
		v.must(nil, os.Rename(created.Path+".away", created.Path))
		want(api.VolumeReady)

		v.must(nil, os.RemoveAll(created.Path))
		want(api.VolumeUnavailable)
		v.must(n.API.DeleteVolume(ctx, "pg", true, api.WriteOptions{}))
		time.Sleep(20 * time.Second)
		if o, err := n.API.Overview(ctx); err != nil || !strings.Contains(fmt.Sprint(o.Problems), "was lost") {
			t.Errorf("the job does not wait for its data: %+v, %v", o, err)
		}
	})
}
