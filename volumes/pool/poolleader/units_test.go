package poolleader_test

import (
	"strings"
	"testing"
	"time"

	"github.com/drover-io/drover/state"
)

func TestWaitingServiceDoesNotTakeTheVolumeOfASingleton(t *testing.T) {
	const writer = `volume "pg" { source = "pg" }`
	for _, other := range []string{writer, "singleton = true;" + writer} {
		w := newWorld(t, "a", "b")
		w.run("db", singleton)
		urgent := w.job("aux", other)
		urgent.Priority++
		w.must(state.RegisterJob{Job: urgent, Time: w.now})

		w.run("db", `meta { edited = "yes" };`+singleton)
		w.want("pg:a+b db0@a")
		w.must(w.move("pg", "b"))
		w.settle()
		w.want("pg:b+a db0@b")
		w.contains(w.why("aux"), "allows only one writer")
		w.kill("b")
		w.wait(time.Minute)
		w.want("pg:a+b(behind) db0@a")

		w.must(state.StopJob{Namespace: "default", JobID: "db", Time: w.now})
		w.settle()
		w.want("pg:a+b(behind) aux0@a")
	}
}

func TestReaderDoesNotAddToTheLoss(t *testing.T) {
	slow := strings.Replace(singleton, "30s", "5m", 1)
	w := newWorld(t, "a", "b")
	w.run("db", slow)
	w.run("web", `volume "pg" {;source = "pg";read_only = true;}`)
	w.kill("a")
	w.run("db", `meta { edited = "yes" };`+slow)
	w.wait(6 * time.Minute)
	w.contains(w.describe(), "db0@b")
}

func TestJobDoesNotStartAfterAPartialFailover(t *testing.T) {
	w := newWorld(t, "a", "b")
	w.run("db", singleton+`;volume "wal" {;source = "wal";capacity = 100;}`)
	w.kill("a")
	w.settle()
	w.contains(w.health(), `Node b has a replica of it, but not of volume "wal"`)

	w.must(state.FailoverVolume{Name: "pg", Time: w.now})
	w.settle()
	w.join("a")
	w.wait(time.Minute)
	w.want("pg:b+a wal:a")
	w.contains(w.health(), "pg: volume failed over without the others")

	w.drain("a")
	w.wait(time.Minute)
	w.contains(w.health(), "wal: volume cannot leave a draining node", "may be of a different time")
}

func TestSurplusReplicaIsReleasedAfterThatOfTheOtherVolume(t *testing.T) {
	w := newWorld(t, "a", "b", "c")
	w.run("db", twoVolumes)
	w.kill("a")
	w.wait(2 * time.Minute)
	w.join("a")
	w.must(state.SetEligibility{NodeID: "a", Eligibility: state.NodeIneligible, Time: w.now})
	w.wait(time.Minute)
	w.must(state.SetEligibility{NodeID: "a", Eligibility: state.NodeEligible, Time: w.now})

	pg := w.snap().Volume("pg")
	w.must(state.ChangePoolVolumes{Term: w.snap().LeadTerm(), Op: state.PoolAddReplica, NodeID: "a", Time: w.now,
		Volumes: []state.VolumeRef{{Key: pg.Key(), ModifyIndex: pg.ModifyIndex}}})
	w.wait(time.Minute)
	w.want("pg:b+a(retained)+c wal:b+a(retained)+c db0@b")
}
