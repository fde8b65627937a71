package agenttest

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/runtime"
	"github.com/drover-io/drover/runtime/fake"
	"github.com/drover-io/drover/state"
)

// directoryJob returns a version of the journal's job that writes to pg, and also mounts the other volumes.
func directoryJob(version string, others ...string) *state.Job {
	job := rollingJob("db", 1, version)
	g := &job.TaskGroups[0]
	g.Volumes = map[string]state.VolumeRequest{}
	for _, name := range append([]string{"pg"}, others...) {
		g.Volumes[name] = state.VolumeRequest{Name: name, Type: state.VolumeTypeHost, Source: name}
		g.Tasks[0].VolumeMounts = append(g.Tasks[0].VolumeMounts,
			state.VolumeMount{Volume: name, Destination: "/" + name})
	}
	return job
}

// withDirectories runs the journal on the directory pg of the first of two workers, next to the unused directory wal.
func withDirectories(t *testing.T, servers int, f func(t *testing.T, j *journal, home *Node)) {
	inBubble(t, Options{Servers: servers, Clients: 2, Config: serversOnly(servers)}, func(t *testing.T, c *Cluster) {
		j, home := &journal{t: t, c: c}, c.Nodes[servers]
		for _, n := range c.Nodes {
			n.Machine.Launch(func(spec runtime.TaskSpec) (fake.Program, error) { return j.launch(n, spec) })
			defer n.Machine.Reboot() // ends the writes
		}

		for _, name := range []string{"pg", "wal"} {
			req := api.VolumeCreateRequest{Name: name, NodeID: home.ID(), Type: api.VolumeTypeCreated}
			c.Eventually(time.Minute, func() error { // retry until the feature level is raised
				_, err := home.API.CreateVolume(t.Context(), req, api.WriteOptions{})
				return err
			})
			c.waitVolume(home, name)
		}

		c.submit(home, directoryJob("1"))
		c.waitDeployment(home, "db", time.Minute)
		time.Sleep(2 * time.Minute)
		j.wantRestart(1, home, api.VolumeTypeCreated)
		f(t, j, home)
	})
}

// wantRestart checks that the nth run is on a node, has all rows, and has a type of volume.
func (j *journal) wantRestart(n int, on *Node, volumeType string) *api.VolumeView {
	j.t.Helper()
	run, _, lost := j.await(n, 2*time.Minute)
	v := j.c.waitVolume(on, "pg")
	if run.node != on || len(lost) > 0 || v.Type != volumeType {
		j.t.Fatalf("run %d is on %s, lacks %d rows, and has the volume %+v", n, run.node.Name, len(lost), v.Volume)
	}
	return v
}

// enlarge makes a directory too large for an automatic conversion, without taking space.
func (j *journal) enlarge(via *Node, name string) {
	file := filepath.Join(j.c.waitVolume(via, name).Path, "sparse")
	if err := os.WriteFile(file, nil, 0o600); err != nil || os.Truncate(file, 1<<40) != nil {
		j.t.Fatalf("cannot create %s: %v", file, err)
	}
}

// breakConversion makes the copy of the directory pg fail.
func (j *journal) breakConversion(via *Node) {
	root, err := os.OpenRoot(j.c.waitVolume(via, "pg").Path)
	if err != nil {
		j.t.Fatal(err)
	}
	defer root.Close()

	tooLongToCopy := strings.Repeat(strings.Repeat("x", 250)+"/", 40)
	if err := root.MkdirAll(tooLongToCopy, 0o700); err != nil {
		j.t.Fatal(err)
	}
}

func (j *journal) drain(n *Node) {
	drain := api.DrainRequest{DrainSpec: &api.DrainSpec{Deadline: time.Hour}}
	if _, err := n.API.DrainNode(j.t.Context(), n.ID(), drain, api.WriteOptions{}); err != nil {
		j.t.Fatal(err)
	}
}

func TestUpdateConvertsADirectory(t *testing.T) {
	withDirectories(t, 1, func(t *testing.T, j *journal, home *Node) {
		j.c.submit(home, directoryJob("2"))
		if v := j.wantRestart(2, home, api.VolumeTypePool); !v.Pool.Grows {
			t.Errorf("the volume does not grow: %+v", v.Pool)
		}
		if d := j.c.waitDeployment(home, "db", time.Minute); d.Status != state.RolloutSuccessful {
			t.Errorf("the deployment is %s: %s", d.Status, d.StatusDescription)
		}
		if v := j.c.waitVolume(home, "wal"); v.Pool != nil {
			t.Error("an unused directory was converted")
		}
	})
}

func TestUpdateLeavesADirectoryThatHasJustGrown(t *testing.T) {
	withDirectories(t, 1, func(_ *testing.T, j *journal, home *Node) {
		j.enlarge(home, "pg")
		j.c.submit(home, directoryJob("2"))
		j.wantRestart(2, home, api.VolumeTypeCreated)
	})
}

func TestFailedConversionIsNotRepeated(t *testing.T) {
	withDirectories(t, 1, func(t *testing.T, j *journal, home *Node) {
		j.breakConversion(home)
		j.c.submit(home, directoryJob("2"))
		failed := j.wantRestart(2, home, api.VolumeTypeCreated)
		if !failed.ConversionFailed || failed.Problem == "" {
			t.Fatalf("the failure is not recorded: %+v", failed.Volume)
		}

		j.c.waitDeployment(home, "db", time.Minute)
		j.c.submit(home, directoryJob("3"))
		if v := j.wantRestart(3, home, api.VolumeTypeCreated); v.ModifyIndex != failed.ModifyIndex {
			t.Errorf("the volume has changed again: %+v", v.Volume)
		}
	})
}

func TestWaitForAConversionHasNoDeadline(t *testing.T) {
	withDirectories(t, 1, func(t *testing.T, j *journal, home *Node) {
		// A reader that takes long to stop delays the copy.
		reader := directoryJob("1")
		reader.ID, reader.Name = "reader", "reader"
		g := &reader.TaskGroups[0]
		g.Volumes["pg"] = state.VolumeRequest{Name: "pg", Type: state.VolumeTypeHost, Source: "pg", ReadOnly: true}
		g.Tasks[0].ShutdownDelay = 5 * time.Minute
		j.c.submit(home, reader)
		j.c.waitDeployment(home, "reader", time.Minute)

		next := directoryJob("2")
		next.TaskGroups[0].Update.HealthyDeadline = 30 * time.Second
		next.TaskGroups[0].Update.ProgressDeadline = time.Minute
		j.c.submit(home, next)
		time.Sleep(4 * time.Minute)

		why, _, err := home.API.ExplainJob(t.Context(), "db", api.QueryOptions{})
		if text := fmt.Sprintf("%+v", why); err != nil || !strings.Contains(text, `"pg" to be converted`) {
			t.Errorf("the explanation is %s; error: %v", text, err)
		}

		j.wantRestart(2, home, api.VolumeTypePool)
		if d := j.c.waitDeployment(home, "db", time.Minute); d.Status != state.RolloutSuccessful {
			t.Errorf("the deployment is %s: %s", d.Status, d.StatusDescription)
		}
		j.c.WaitRunning(home, "reader", 1, time.Minute)
	})
}

func TestDrainTakesDirectoriesAlong(t *testing.T) {
	withDirectories(t, 1, func(t *testing.T, j *journal, home *Node) {
		other := j.c.Nodes[2]
		j.drain(home)
		j.wantRestart(2, other, api.VolumeTypePool)

		j.c.Eventually(time.Minute, func() error {
			if v := j.c.waitVolume(other, "wal"); v.NodeID != other.ID() {
				return fmt.Errorf("the unused volume is on %s", v.NodeName)
			}
			return nil
		})
	})
}

func TestServiceReturnsIfItsConversionFailsInADrain(t *testing.T) {
	withDirectories(t, 1, func(t *testing.T, j *journal, home *Node) {
		j.breakConversion(home)
		j.drain(home)
		j.wantRestart(2, home, api.VolumeTypeCreated)

		n, _, err := home.API.Node(t.Context(), home.ID(), api.QueryOptions{})
		if err != nil || n.Drain || !n.DrainAborted {
			t.Errorf("the node is %+v; error: %v", n, err)
		}
		plan, err := home.API.PlanDrain(t.Context(), home.ID(), api.DrainSpec{})
		if text := fmt.Sprintf("%+v", plan); err != nil || !strings.Contains(text, "conversion has failed") {
			t.Errorf("the plan is %s; error: %v", text, err)
		}
	})
}

func TestDrainTakesADirectoryAlongWithAPoolVolume(t *testing.T) {
	withDirectories(t, 1, func(t *testing.T, j *journal, home *Node) {
		next := directoryJob("2", "wal")
		next.TaskGroups[0].Tasks[0].VolumeMounts[1].ReadOnly = true
		j.c.submit(home, next)
		j.wantRestart(2, home, api.VolumeTypePool)
		j.c.waitDeployment(home, "db", time.Minute)
		if v := j.c.waitVolume(home, "wal"); v.Pool != nil {
			t.Fatal("an update has converted a read-only directory")
		}

		j.drain(home)
		j.wantRestart(3, j.c.Nodes[2], api.VolumeTypePool)
	})
}

func TestDrainDoesNotStopAJobForALargeDirectory(t *testing.T) {
	withDirectories(t, 1, func(_ *testing.T, j *journal, home *Node) {
		j.enlarge(home, "pg")
		j.drain(home)
		time.Sleep(5 * time.Minute)
		j.c.WaitRunning(home, "db", 1, time.Second)
		j.wantRestart(1, home, api.VolumeTypeCreated)
	})
}

func TestConversionSurvivesTheLeader(t *testing.T) {
	withDirectories(t, 3, func(t *testing.T, j *journal, home *Node) {
		leader := j.c.Leader()
		_, err := home.API.ConvertVolume(t.Context(), "pg", api.VolumeUpdateRequest{}, api.WriteOptions{})
		if err != nil {
			t.Fatal(err)
		}
		leader.Crash()
		j.wantRestart(2, home, api.VolumeTypePool)
	})
}

func TestConversionThatCannotSucceedStopsNothing(t *testing.T) {
	withDirectories(t, 1, func(t *testing.T, j *journal, home *Node) {
		file := filepath.Join(j.c.waitVolume(home, "pg").Path, "table")
		if err := os.WriteFile(file, make([]byte, 16<<20), 0o600); err != nil {
			t.Fatal(err)
		}

		req := api.VolumeUpdateRequest{CapacityMB: 16}
		if _, err := home.API.ConvertVolume(t.Context(), "pg", req, api.WriteOptions{}); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Minute)
		if v := j.wantRestart(1, home, api.VolumeTypeCreated); !strings.Contains(v.Problem, "need a capacity of") {
			t.Errorf("the problem is %q", v.Problem)
		}
	})
}

func TestCapacityInAJobConvertsItsDirectory(t *testing.T) {
	withDirectories(t, 1, func(t *testing.T, j *journal, home *Node) {
		next := directoryJob("1")
		g := &next.TaskGroups[0]
		g.Volumes["pg"] = state.VolumeRequest{Name: "pg", Type: state.VolumeTypeHost, Source: "pg", CapacityMB: 64,
			Replicas: 1}
		g.Update.Snapshot = &[]string{"pg"}
		j.c.submit(home, next)

		p := j.wantRestart(2, home, api.VolumeTypePool).Pool
		if p.CapacityMB != 64 || p.Grows || p.Policy.Replicas != 1 {
			t.Errorf("the volume is %+v", p)
		}
		if d := j.c.waitDeployment(home, "db", time.Minute); d.Status != state.RolloutSuccessful {
			t.Errorf("the deployment is %s: %s", d.Status, d.StatusDescription)
		}
	})
}
