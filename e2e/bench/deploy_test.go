package main

import (
	"testing"

	"github.com/drover-io/drover/e2e/testbed"
)

// TestDeployedJobWaitsOnlyForItsCheck guards against defaults that would dominate the time of the update.
func TestDeployedJobWaitsOnlyForItsCheck(t *testing.T) {
	file := testbed.Job{ID: "web", Count: 2, Image: "hello:1", Network: testbed.PodNetwork, Group: deployBlocks}
	job, err := testbed.ParseJob(file.String())
	if err != nil {
		t.Fatal(err)
	}

	g := job.TaskGroups[0]
	if wait := max(g.Update.MinHealthyTime, g.Migrate.MinHealthyTime); wait != 0 || len(g.Checks()) != 1 {
		t.Errorf("min_healthy_time is %s with %d checks, want 0s with one", wait, len(g.Checks()))
	}
}
