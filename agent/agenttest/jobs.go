package agenttest

import (
	"context"
	"fmt"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
)

// Job returns a service job for the fake driver whose allocations run until they are stopped.
func Job(id string, count int) *state.Job {
	return &state.Job{
		Namespace: "default", ID: id, Name: id, Type: state.JobTypeService, Region: "global",
		Datacenters: []string{"*"},
		NodePool:    "default", Priority: 50,
		TaskGroups: []state.TaskGroup{{
			Name: "g", Count: count,
			RestartPolicy: state.RestartPolicy{Attempts: 2, Interval: 30 * time.Minute, Delay: 15 * time.Second,
				Mode: state.RestartModeFail},
			ReschedulePolicy: state.ReschedulePolicy{Delay: 30 * time.Second, DelayFunction: state.DelayExponential,
				MaxDelay: time.Hour, Unlimited: true},
			Update:        state.UpdateStrategy{MaxParallel: 1},
			EphemeralDisk: state.EphemeralDisk{SizeMB: 300},
			Tasks: []state.Task{{
				Name: "t", Driver: "fake", Resources: state.Resources{CPU: 20, MemoryMB: 32},
				KillTimeout: 5 * time.Second,
				RestartPolicy: state.RestartPolicy{Attempts: 2, Interval: 30 * time.Minute, Delay: 15 * time.Second,
					Mode: state.RestartModeFail},
				LogConfig: state.LogConfig{MaxFiles: 10, MaxFileSizeMB: 10},
			}},
		}},
	}
}

// Run registers a job through an agent.
func (c *Cluster) Run(via *Node, job *state.Job) error {
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
	defer cancel()
	_, err := via.API.RegisterJob(ctx, &api.JobRegisterRequest{Job: job}, api.WriteOptions{})
	return err
}

// Allocs queries an agent for the allocations of a job.
func (c *Cluster) Allocs(via *Node, job string) ([]api.AllocListItem, error) {
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
	defer cancel()
	allocs, _, err := via.API.JobAllocations(ctx, job, api.QueryOptions{})
	return allocs, err
}

// WaitRunning waits until the cluster reports exactly count running allocations of the job, and returns them.
func (c *Cluster) WaitRunning(via *Node, job string, count int, limit time.Duration) []api.AllocListItem {
	c.t.Helper()
	var running []api.AllocListItem
	c.Eventually(limit, func() error {
		allocs, err := c.Allocs(via, job)
		if err != nil {
			return err
		}
		running = nil
		for _, a := range allocs {
			if a.DesiredStatus == state.DesiredRun && a.ClientStatus == state.ClientRunning {
				running = append(running, a)
			}
		}
		if len(running) != count {
			return fmt.Errorf("%d of %d allocations of %s are running", len(running), count, job)
		}
		return nil
	})
	return running
}

// Starts returns the total number of starts of the tasks that exist on all nodes. Tests compare it over time to detect
// restarts.
func (c *Cluster) Starts() int {
	total := 0
	for _, n := range c.Nodes {
		for _, id := range n.Machine.Tasks() {
			total += n.Machine.Starts(id)
		}
	}
	return total
}

// Tasks returns the number of running tasks on all nodes.
func (c *Cluster) Tasks() int {
	total := 0
	for _, n := range c.Nodes {
		total += len(n.Machine.Running())
	}
	return total
}
