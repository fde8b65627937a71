package agenttest

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/internal/testing/tier"
)

func (j *journal) must(_ any, err error) {
	j.t.Helper()
	if err != nil {
		j.t.Fatal(err)
	}
}

// staysDown checks that the task does not start again, and that the overview has some advice.
func (j *journal) staysDown(starts int, advice string) {
	j.t.Helper()
	time.Sleep(40 * time.Second)
	j.await(starts, time.Second)

	o, err := j.c.Nodes[0].API.Overview(j.t.Context())
	j.must(o, err)
	if text := fmt.Sprint(o.Problems); !strings.Contains(text, advice) {
		j.t.Errorf("the problems lack %q: %s", advice, text)
	}
}

func TestLostPoolVolumeWaitsForItsData(t *testing.T) {
	tier.Slow(t, "takes more than 5 seconds")
	for _, remedy := range []string{"import", "allow-empty", "adopt"} {
		t.Run(remedy, func(t *testing.T) {
			withJournal(t, time.Hour, func(t *testing.T, j *journal, primary, replica *Node) {
				c, ctx, w := j.c.Nodes[0].API, t.Context(), api.WriteOptions{}
				archive, err := c.ExportVolume(ctx, "pg", api.VolumeExportRequest{}, api.QueryOptions{})
				j.must(archive, err)
				backup, err := io.ReadAll(archive)
				j.must(archive.Close(), err)

				id := primary.ID()
				primary.Die()
				replica.Die()
				time.Sleep(30 * time.Second)
				j.must(c.DeclareNodeLost(ctx, id, w))
				j.must(c.DeleteVolume(ctx, "pg", true, w))
				j.staysDown(1, "drover volume allow-empty pg")

				switch remedy {
				case "import":
					j.must(c.CreateVolume(ctx, api.VolumeCreateRequest{Name: "pg", CapacityMinMB: 64}, w))
					j.staysDown(1, "drover volume import pg FILE")
					_, err := c.ExportVolume(ctx, "pg", api.VolumeExportRequest{}, api.QueryOptions{})
					if !errors.Is(err, api.ErrConflict) {
						t.Errorf("exporting the empty volume: %v", err)
					}
					j.must(c.ImportVolume(ctx, "pg", bytes.NewReader(backup), w))
				case "allow-empty":
					j.must(c.AllowEmptyVolume(ctx, "pg", w))
				case "adopt":
					primary.Restart()
					j.staysDown(1, "was lost")
					j.must(c.AdoptVolume(ctx, "pg", api.VolumeAdoptRequest{}, w))
				}

				if run, _, _ := j.await(2, time.Minute); (len(run.found) == 0) != (remedy == "allow-empty") {
					t.Errorf("the task found %d rows", len(run.found))
				}
				j.volume("configured", func(v *api.VolumeView) bool { return v.Pool.Policy.Replicas == 1 })
			})
		})
	}
}

func TestNewClusterAdoptsAPool(t *testing.T) {
	tier.Slow(t, "restarts a cluster")
	withJournal(t, time.Hour, func(t *testing.T, j *journal, primary, _ *Node) {
		ctx, w := t.Context(), api.WriteOptions{}
		j.must(j.c.Nodes[0].API.CreateVolumeSnapshot(ctx, "pg", "kept", w))
		j.reinstall()

		c := j.c.Nodes[0].API
		j.c.submit(j.c.Nodes[0], journalJob(time.Hour))
		j.staysDown(1, "drover volume adopt pg")
		orphans, _, err := c.OrphanedImages(ctx, api.QueryOptions{})
		if len(orphans) != 2 || !orphans[0].Primary || orphans[1].Primary {
			t.Errorf("the orphans are %+v, %v", orphans, err)
		}

		j.must(c.AdoptVolume(ctx, "pg", api.VolumeAdoptRequest{}, w))
		if run, _, lost := j.await(2, time.Minute); run.node != primary || len(lost) > 0 {
			t.Errorf("started on %s, and lost %d rows", run.node.Name, len(lost))
		}
		j.protected()
		all, err := c.VolumeSnapshots(ctx, "pg", api.QueryOptions{})
		if err != nil || len(slices.DeleteFunc(all.Snapshots, isDaily)) != 1 {
			t.Errorf("the snapshots are %+v, %v", all, err)
		}
	})
}

func TestOldPrimaryWaitsForItsReplicaAfterARestore(t *testing.T) {
	tier.Slow(t, "restarts a cluster")
	withJournal(t, 0, func(t *testing.T, j *journal, primary, replica *Node) {
		server := j.c.Nodes[0]
		backup := j.c.backup(server)
		for _, n := range j.c.Others(server, replica) {
			n.Die()
		}
		j.await(2, 10*time.Minute)
		time.Sleep(time.Second)

		replica.Die()
		j.c.restore(server, backup)
		server.Stop() // the leader forgets the reports
		server.Start()
		j.must(nil, os.RemoveAll(filepath.Join(primary.Dir, "pool", "mounts"))) // simulated ones outlast a reboot
		primary.Restart()
		j.staysDown(2, "node "+replica.Name+" may have newer data")

		replica.Restart()
		j.volume("waiting for a failover", func(v *api.VolumeView) bool { return v.Pool.Successor() != nil })
		j.must(server.API.FailoverVolume(t.Context(), "pg", api.VolumeFailoverRequest{}, api.WriteOptions{}))
		if run, _, _ := j.await(3, 5*time.Minute); run.node != replica {
			t.Errorf("started on %s", run.node.Name)
		}
	})
}

// reinstall forms a new cluster of nodes that have kept only their pools.
func (j *journal) reinstall() {
	for _, n := range j.c.Nodes {
		n.Die()
		files, err := filepath.Glob(filepath.Join(n.Dir, "*"))
		j.must(files, err)
		for _, file := range files {
			if filepath.Base(file) != "pool" {
				j.must(nil, os.RemoveAll(file))
			}
		}
	}
	for _, n := range j.c.Nodes {
		n.Restart()
	}
	j.c.WaitReady(time.Minute)
	time.Sleep(5 * time.Second)
}

func TestAdoptingOneReplicaKeepsTheOther(t *testing.T) {
	tier.Slow(t, "restarts a cluster")
	withJournal(t, time.Hour, func(t *testing.T, j *journal, primary, replica *Node) {
		ctx, w := t.Context(), api.WriteOptions{}
		j.must(j.c.Nodes[0].API.UpdateVolume(ctx, "pg", api.VolumeUpdateRequest{Replicas: new(2)}, w))
		time.Sleep(20 * time.Second)
		replica.Die() // the other one gets newer data
		time.Sleep(20 * time.Second)
		j.reinstall()
		primary.Die()
		time.Sleep(time.Minute)

		c := j.c.Nodes[0].API
		j.must(c.AdoptVolume(ctx, "pg", api.VolumeAdoptRequest{NodeID: replica.ID()}, w))
		time.Sleep(time.Minute)
		all, err := c.VolumeSnapshots(ctx, "pg", api.QueryOptions{})
		if err != nil || !strings.Contains(fmt.Sprint(all.Snapshots), "lost-before-adoption-1") {
			t.Errorf("the snapshots are %+v, %v", all, err)
		}
	})
}
