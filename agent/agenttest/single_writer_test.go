package agenttest

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
)

// writerJob returns a job that is the single writer of the volume pg and takes 30 s to stop.
func writerJob(id string) *state.Job {
	job := Job(id, 1)
	g := &job.TaskGroups[0]
	g.Volumes = map[string]state.VolumeRequest{
		"data": {Name: "data", Type: "host", Source: "pg", AccessMode: "single-node-single-writer"},
	}
	g.Tasks[0].VolumeMounts = []state.VolumeMount{{Volume: "data", Destination: "/data"}}
	g.Tasks[0].Config = map[string]any{"ignore_term": true}
	g.Tasks[0].KillTimeout = 30 * time.Second
	return job
}

// purgeOnDownNode runs a writer on a node, partitions that node until it is down, and purges the job. With force the
// node is then declared lost, so that the servers forget the writer.
func (c *Cluster) purgeOnDownNode(via, home *Node, force bool) (old api.AllocListItem) {
	c.t.Helper()
	ctx, w := c.t.Context(), api.WriteOptions{}
	create := directoryOn(home)
	create.Name = "pg"
	c.succeed(via.API.CreateVolume(ctx, create, w))
	c.waitVolume(via, "pg")
	if err := c.Run(via, writerJob("db")); err != nil {
		c.t.Fatal(err)
	}
	old = c.WaitRunning(via, "db", 1, time.Minute)[0]
	c.Split([]*Node{home}, c.Others(home))
	c.WaitStatus(via, state.NodeStatusDown, 5*time.Minute, home)
	_, err := via.API.StopJob(ctx, "db", true, w)
	if force && err == nil {
		_, err = via.API.DeclareNodeLost(ctx, home.ID(), w)
	}
	time.Sleep(time.Second)
	if _, gc := via.API.CollectGarbage(ctx); errors.Join(err, gc) != nil {
		c.t.Fatal(err, gc)
	}
	v, _, err := via.API.Volume(ctx, "pg", api.QueryOptions{})
	if err != nil {
		c.t.Fatal(err)
	}
	if claimed := len(v.Allocations) == 1 && v.Allocations[0].ClientStatus == state.ClientLost; claimed == force {
		c.t.Fatalf("the volume is used by %+v", v.Allocations)
	}
	return old
}

// TestSingleWriterAfterPurgeOnDownNode checks that the next writer starts only after the old one has exited. The
// servers enforce this while they hold the claim, and the node enforces it after an operator has released the claim by
// mistake.
func TestSingleWriterAfterPurgeOnDownNode(t *testing.T) {
	for _, force := range []bool{false, true} {
		for _, next := range []string{"db", "other"} {
			t.Run(fmt.Sprintf("force=%t/%s", force, next), func(t *testing.T) {
				inBubble(t, Options{Servers: 1, Clients: 3}, func(t *testing.T, c *Cluster) {
					via, home := c.Nodes[0], c.Nodes[1]
					old := c.purgeOnDownNode(via, home, force)
					if err := c.Run(via, writerJob(next)); err != nil {
						t.Fatal(err)
					}
					c.Net.Heal()
					c.Eventually(2*time.Minute, func() error {
						switch running := home.Machine.Running(); {
						case len(running) > 1:
							t.Fatalf("the volume has two writers: %v", running)
						case len(running) == 0 || running[0].AllocID == old.ID:
							return errors.New("the next writer has not started")
						}
						return nil
					})
				})
			})
		}
	}
}

// TestMoveWaitsForForgottenWriter checks that a moved volume contains the last write of a writer that the servers no
// longer track.
func TestMoveWaitsForForgottenWriter(t *testing.T) {
	inBubble(t, Options{Servers: 1, Clients: 3}, func(t *testing.T, c *Cluster) {
		via := c.Nodes[0]
		home := c.Nodes[1]
		to := c.Nodes[2]
		c.purgeOnDownNode(via, home, true)
		c.Net.Heal()
		log := filepath.Join(c.waitVolume(via, "pg").Path, "log")
		if _, err := via.API.MoveVolume(t.Context(), "pg", to.ID(), api.WriteOptions{}); err != nil {
			t.Fatal(err)
		}
		var last string
		for ; len(home.Machine.Running()) > 0; time.Sleep(time.Second) {
			last = time.Now().String()
			if err := os.WriteFile(log, []byte(last), 0o600); err != nil {
				t.Fatalf("the volume was removed while its writer was running: %v", err)
			}
		}
		v := c.waitVolume(via, "pg")
		got, err := os.ReadFile(filepath.Join(v.Path, "log"))
		if v.NodeID != to.ID() || err != nil || string(got) != last {
			t.Errorf("the volume is on %s with %q, want %q: %v %s", v.NodeName, got, last, err, v.Problem)
		}
	})
}
