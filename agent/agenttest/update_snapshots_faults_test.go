package agenttest

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/internal/testing/tier"
	"github.com/drover-io/drover/state"
)

// Two jobs list each other's volumes and are updated together, while messages are delayed and lost.
func TestRecordedSnapshotsSurviveFaults(t *testing.T) {
	for seed := range uint64(4) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			if seed > 0 {
				tier.Slow(t, "updates two jobs six times for each seed")
			}
			withSteadyNetwork(t, 1, 2, func(t *testing.T, l *releaseLog) {
				random := rand.New(rand.NewPCG(seed, 0))
				l.deploy(releaseJob("db", "first", "pg"))
				l.deploy(releaseJob("web", "first", "uploads"))
				for round := range 6 {
					updateBothWithFaults(l, random, round)
				}
			})
		})
	}
}

func updateBothWithFaults(l *releaseLog, random *rand.Rand, round int) {
	volumes, ids := []string{"pg", "uploads"}, []string{"db", "web"}
	for i, id := range ids {
		job := releaseJob(id, fmt.Sprint(id, round), volumes[i])
		g := &job.TaskGroups[0]
		g.Update.Snapshot, g.Update.FailFast, g.Update.ProgressDeadline = &volumes, false, 10*time.Minute
		g.Tasks[0].ShutdownDelay = time.Duration(random.IntN(20)) * time.Millisecond
		l.submit(l.via, job)
	}

	for range round { // the first update is undisturbed
		time.Sleep(time.Duration(random.IntN(40)) * time.Millisecond)
		worker, pause := l.Nodes[1+random.IntN(2)], time.Duration(random.IntN(1500))*time.Millisecond
		switch random.IntN(6) {
		case 0:
			l.via.Crash()
			l.via.Restart()
		case 1:
			worker.Crash()
			worker.Restart()
		default:
			l.Split([]*Node{l.via}, []*Node{worker})
			time.Sleep(pause)
			l.Net.Heal()
		}
	}

	time.Sleep(time.Minute)
	for _, id := range ids {
		r := l.settle(id)
		if r.Failed() || len(r.Snapshots) != 2 {
			l.t.Fatalf("round %d: the deployment of %s is %+v", round, id, r)
		}
		for _, u := range r.Snapshots {
			l.wantRecorded(u, fmt.Sprint(id, round))
		}
	}
}

// wantRecorded checks that a node has the snapshot that a rollout records, and that it precedes a release.
func (l *releaseLog) wantRecorded(u state.UpdateSnapshot, release string) {
	l.t.Helper()
	isRecorded := func(s api.VolumeSnapshot) bool { return s.ID == u.ID && s.Name == u.Name }
	if all := l.snapshots(u.Volume); !u.Used || u.Retaking || !slices.ContainsFunc(all, isRecorded) {
		l.t.Fatalf("release %s records %+v, and the node has %+v", release, u, all)
	}
	if data := l.data(u.Volume, u.Name); strings.Contains(data, release) {
		l.t.Fatalf("the snapshot of %s before release %s has %q", u.Volume, release, data)
	}
}
