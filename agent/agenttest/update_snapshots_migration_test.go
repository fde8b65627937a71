package agenttest

import (
	"fmt"
	"testing"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
)

func TestUpdateSnapshotWaitsForAMigration(t *testing.T) {
	withReleaseLog(t, 1, func(t *testing.T, l *releaseLog) {
		migrating := func(release string) *state.Job {
			job := releaseJob("db", release, "data")
			job.TaskGroups[0].Tasks[0].BeforeDeploy = &state.BeforeDeploy{Command: "migrate", Timeout: time.Hour}
			return job
		}
		isTaken := func(want bool) func() error {
			return func() error {
				job, _, err := l.via.API.Job(t.Context(), "db", api.QueryOptions{})
				if err == nil && job.Rollout.Snapshots[0].Taken() != want {
					err = fmt.Errorf("the snapshots are %+v", job.Rollout.Snapshots)
				}
				return err
			}
		}

		l.deploy(releaseJob("db", "1", "data"))
		l.submit(l.via, migrating("2"))
		l.WaitRunning(l.via, "db/before-1", 1, time.Minute)
		l.submit(l.via, migrating("3"))
		l.Always(time.Minute, isTaken(false))

		if _, err := l.via.API.StopJob(t.Context(), "db/before-1", false, api.WriteOptions{}); err != nil {
			t.Fatal(err)
		}
		l.Eventually(time.Minute, isTaken(true))
	})
}
