package poolleader_test

import (
	"fmt"
	"testing"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/volumes/pool/poolleader"
)

func (w *world) reportOrphan(node string, generation uint64) {
	w.seq++
	w.nodes[node].images["old"] = &image{key: "pg", generation: generation, live: true}
	w.tracker.Record(w.snap(), &api.PoolSyncRequest{NodeID: node, Boot: 1, Seq: w.seq, Volumes: []api.PoolVolumeStatus{
		{ID: "old", Key: "pg", Foreign: true, PoolStatus: state.PoolStatus{Generation: generation, Live: true}},
	}}, w.now)
	w.flush()
}

func (w *world) adopt(name, node string, capacityMB int64) {
	w.must(state.AdoptVolume{Namespace: "default", Name: name, NodeID: node, ID: "old", Generation: 1, Live: true,
		CapacityMB: capacityMB, Time: w.now})
}

func TestNewerImageJoinsAfterAnAdoption(t *testing.T) {
	w := newWorld(t, "a", "b")
	w.reportOrphan("a", 1)
	w.adopt("pg", "a", 100)
	w.reportOrphan("b", 2)
	w.settle()
	w.contains(w.snap().PrimaryFault(w.snap().Volume("pg")), "node b has newer data")
}

func TestOrphanWithTheNameOfAVolume(t *testing.T) {
	w := newWorld(t, "a", "b")
	w.run("db", singleton)
	w.reportOrphan("a", 1)
	w.contains(w.conflicts(), "drover volume allow-empty pg", "drover job stop db && drover volume delete pg && "+
		"drover volume adopt --id old --node a pg && drover job start db")

	w.adopt("old-pg", "a", 1000) // more than is free
	w.reportOrphan("a", 1)
	w.reportOrphan("b", 1)
	if left := w.tracker.Orphans(w.snap()); len(left) > 0 || w.conflicts() != "[]" {
		t.Errorf("orphans after the adoption: %+v", left)
	}
}

func TestAdoptionKeepsTheReplica(t *testing.T) {
	w := newWorld(t, "a", "b")
	w.must(state.AdoptVolume{Namespace: "default", Name: "pg", NodeID: "a", ID: "old", Generation: 1, Live: true,
		Replicated: true, CapacityMB: 100, Time: w.now})
	if got := w.snap().Volume("pg").Pool.Policy.Replicas; got != 1 {
		t.Errorf("the volume has %d replicas", got)
	}
}

func TestForcedDeletionOnALiveNode(t *testing.T) {
	for _, status := range []state.PoolStatus{{Missing: true}, {DiskFailed: true, Generation: 1}} {
		w := newWorld(t, "a")
		w.run("db", singleton)
		remove := state.DeleteVolume{Name: "pg", Force: true, Time: w.now}
		w.refused(remove, "is using the volume")

		p := w.snap().Volume("pg").Pool
		status.Epoch = p.Primary().Epoch
		w.must(state.ReportPoolVolumes{Term: w.term, NodeID: "a", Time: w.now,
			Reports: []state.PoolReport{{Key: "pg", ID: p.ID, Status: status}}}, remove)
		if v := w.snap().Volume("pg"); v != nil || !w.snap().AwaitsData("pg") {
			t.Errorf("%+v: the job does not wait for a new volume: %+v", status, v)
		}
		for a := range w.snap().AllocsByNode("a") {
			if a.IsToRun() {
				t.Errorf("%+v: an allocation could mount the next volume", status)
			}
		}
	}
}

func TestOrphanWhoseNameHasAnotherKey(t *testing.T) {
	w := newWorld(t, "a")
	w.tracker.Record(w.snap(), &api.PoolSyncRequest{NodeID: "a", Boot: 1, Volumes: []api.PoolVolumeStatus{
		{ID: "old", Key: "shop/pg", Foreign: true, PoolStatus: state.PoolStatus{Generation: 1}},
	}}, w.now)
	j := w.job("db", singleton)
	j.Namespace = "shop"
	w.must(state.ClaimVolumes{Namespace: "shop", Names: []string{"pg"}, Time: w.now},
		state.RegisterJob{Job: j, Time: w.now})
	w.schedule()

	if got := w.tracker.Response(w.snap(), "a").Volumes; len(got) > 0 {
		t.Errorf("the node would create an empty image: %+v", got)
	}
	w.flush()
	if !w.snap().AwaitsData("pg") {
		t.Error("the job does not wait")
	}
}

func (w *world) conflicts() string {
	visible := func(string) bool { return true }
	return fmt.Sprint(poolleader.NameConflicts(w.snap(), w.tracker.Orphans(w.snap()), visible))
}

func TestLateImageIsAProblemUntilDeclined(t *testing.T) {
	w := newWorld(t, "a")
	w.run("db", plain)
	w.join("b")
	w.reportOrphan("b", 1)
	w.kill("b")
	w.elect()
	w.settle()
	w.want("pg:a db0@a")
	w.contains(w.conflicts(), "start the node that has it")

	w.must(state.ResumeVolume{Key: "pg", Time: w.now})
	w.join("b")
	w.reportOrphan("b", 1)
	if got := w.conflicts(); got != "[]" {
		t.Errorf("problems after the choice: %s", got)
	}
}

func TestKnownImageBlocksEveryNewVolume(t *testing.T) {
	w := newWorld(t, "a", "g")
	w.reportOrphan("a", 1)
	directory := state.CreateVolume{Volume: &state.Volume{Name: "pg", Copy: &state.VolumeCopy{NodeID: "a", Dir: "d"}}}
	w.refused(directory, "drover volume adopt pg")

	j := w.job("db", "")
	g := &j.TaskGroups[0]
	g.Tasks[0].Driver = "docker"
	g.Tasks[0].Config = map[string]any{"image": "db", "volumes": []any{"pg:/data", "p${node.unique.name}:/other"}}
	w.must(state.RegisterJob{Job: j, Time: w.now})
	key := state.JobKey{Namespace: "default", ID: "db"}
	for _, r := range j.VolumeRequests(g) {
		trouble := w.snap().VolumeTrouble(w.snap().Node("g"), key, "g", 0, &r)
		w.contains(fmt.Sprint(trouble), "drover volume adopt pg", "drover volume allow-empty pg")
	}

	w.must(state.ResumeVolume{Key: "pg", Time: w.now})
	w.reportOrphan("a", 1)
	w.must(directory)
}
