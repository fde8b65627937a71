package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/e2e/fleet"
	"github.com/drover-io/drover/internal/testing/waitfor"
	"github.com/drover-io/drover/state"
)

type growthOperation func(*growthCluster, context.Context) error

// growthSubject is something that a cluster can have more of.
type growthSubject struct {
	name   string
	usual  int
	fill   growthOperation
	change growthOperation // affects one object, and returns when the worker has applied it
	scan   growthOperation // has to read all objects
}

func growthSubjects() []growthSubject {
	type c = growthCluster
	return []growthSubject{
		{"jobs", 1000, (*c).fillJobs, (*c).runAndPurge, (*c).scanJobs},
		{"variables", 1000, (*c).fillVariables, (*c).changeVariable, (*c).changeListedVariable},
		{"allocations", 100, (*c).fillAllocs, (*c).runAndPurge, (*c).scanAllocs},
	}
}

const smallJobMB = 10

// smallJob returns a job whose allocations reserve as little as possible.
func smallJob(name string, i, count int) *state.Job {
	j := fleet.Job(name, "plain", i, count)
	j.TaskGroups[0].EphemeralDisk.SizeMB = 3
	j.TaskGroups[0].Tasks[0].Resources = state.Resources{CPU: 1, MemoryMB: smallJobMB}
	return j
}

// withService gives a job a port and a service of its own name.
func withService(j *state.Job) *state.Job {
	g := &j.TaskGroups[0]
	g.Networks = []state.Network{{Mode: state.NetworkHost, DynamicPorts: []state.Port{{Label: "http"}}}}
	g.Services = []state.Service{{Name: j.ID, Provider: "nomad", PortLabel: "http"}}
	return j
}

// renderedFile is the destination of the templates, in the task's directory.
const renderedFile = "local/out"

func withTemplate(j *state.Job, text string) *state.Job {
	j.TaskGroups[0].Tasks[0].Templates = []state.Template{
		{EmbeddedTmpl: text, DestPath: renderedFile, ChangeMode: state.ChangeNoop, Perms: "0644"},
	}
	return j
}

// concurrently calls do with the numbers below n.
func concurrently(ctx context.Context, n int, do func(ctx context.Context, i int) error) error {
	g, ctx := errgroup.WithContext(ctx)
	g.SetLimit(submitters)
	for i := range n {
		g.Go(func() error { return do(ctx, i) })
	}
	return g.Wait()
}

// run registers a job and waits until its allocations are running.
func (c *growthCluster) run(ctx context.Context, j *state.Job) error {
	if _, err := c.api.RegisterJob(ctx, &api.JobRegisterRequest{Job: j}, api.WriteOptions{}); err != nil {
		return err
	}
	if j.TaskGroups[0].Count == 0 {
		return nil
	}
	return c.await(ctx, j.ID, state.ClientRunning, j.TaskGroups[0].Count)
}

// await waits until count allocations of a job have a status. It uses blocking queries, whose cost does not depend on
// how long the wait is.
func (c *growthCluster) await(ctx context.Context, job, status string, count int) error {
	ctx, cancel := context.WithTimeout(ctx, growthTimeout)
	defer cancel()
	for index := uint64(0); ; {
		allocs, meta, err := c.api.JobAllocations(ctx, job, api.QueryOptions{Index: index})
		if err != nil {
			return fmt.Errorf("wait until %d allocations of job %s are %s: %w", count, job, status, err)
		}
		if len(slices.DeleteFunc(allocs, func(a api.AllocListItem) bool { return a.ClientStatus != status })) == count {
			return nil
		}
		index = meta.Index
	}
}

// fillJobs registers jobs without allocations. Every tenth is periodic, and the others have a service.
func (c *growthCluster) fillJobs(ctx context.Context) error {
	return concurrently(ctx, c.size, func(ctx context.Context, i int) error {
		j := smallJob("idle", i, 0)
		if i%10 != 0 {
			return c.run(ctx, withService(j))
		}
		j.Type, j.Periodic = state.JobTypeBatch, &state.Periodic{Spec: "0 0 29 2 *", Enabled: true}
		j.TaskGroups[0].Update = state.UpdateStrategy{}
		return c.run(ctx, j)
	})
}

// fillAllocs runs jobs of ten allocations, each with a port, a service and a template.
func (c *growthCluster) fillAllocs(ctx context.Context) error {
	const perJob = 10
	o, err := c.api.Overview(ctx)
	if err != nil {
		return err
	}
	if need := (c.size + perJob) * smallJobMB; o.Room.MemoryMB.Total < need {
		return fmt.Errorf("the worker offers %d MiB of memory, but %d allocations reserve %d; use a larger host",
			o.Room.MemoryMB.Total, c.size, need)
	}
	return concurrently(ctx, c.size/perJob, func(ctx context.Context, i int) error {
		return c.run(ctx, withTemplate(withService(smallJob("idle", i, perJob)), `{{ env "NOMAD_PORT_http" }}`))
	})
}

// runAndPurge takes a job with one allocation and a service through its life: it is run, stopped and purged.
func (c *growthCluster) runAndPurge(ctx context.Context) error {
	j := withService(smallJob("change", c.serial, 1))
	if err := c.run(ctx, j); err != nil {
		return err
	}
	if _, err := c.api.StopJob(ctx, j.ID, false, api.WriteOptions{NoShutdownDelay: true}); err != nil {
		return err
	}
	if err := c.await(ctx, j.ID, state.ClientComplete, 1); err != nil {
		return err
	}
	_, err := c.api.StopJob(ctx, j.ID, true, api.WriteOptions{})
	return err
}

// scanJobs reads the overview, the server's metrics and the list of all jobs.
func (c *growthCluster) scanJobs(ctx context.Context) error {
	if _, err := c.api.Overview(ctx); err != nil {
		return err
	}
	for q := (api.QueryOptions{}); ; {
		_, meta, err := c.api.Jobs(ctx, q)
		if err != nil || meta.NextToken == "" {
			return errors.Join(err, scrape(ctx, c.api))
		}
		q.NextToken = meta.NextToken
	}
}

// scanAllocs reads the overview, the worker's metrics and the list of allocations.
func (c *growthCluster) scanAllocs(ctx context.Context) error {
	if _, err := c.api.Overview(ctx); err != nil {
		return err
	}
	_, _, err := c.api.Allocations(ctx, api.QueryOptions{})
	return errors.Join(err, scrape(ctx, c.worker.API))
}

func scrape(ctx context.Context, c *api.Client) error {
	body, err := c.PrometheusMetrics(ctx)
	if err != nil {
		return err
	}
	_, err = io.Copy(io.Discard, body)
	return errors.Join(err, body.Close())
}

// The variables that are changed. Only the second has the prefix that a template lists.
const singleVariable, listedVariable = "single", "listed/0"

func singleReader() *state.Job {
	return withTemplate(smallJob("single", 0, 1), `{{ with nomadVar "single" }}{{ .value }}{{ end }}`)
}

func listReader() *state.Job {
	return withTemplate(smallJob("list", 0, 1),
		`{{ range nomadVarList "listed" }}{{ with nomadVar .Path }}{{ .value }}{{ end }}{{ end }}`)
}

func (c *growthCluster) put(ctx context.Context, path, value string) error {
	_, err := c.api.PutVariable(ctx, path, map[string]string{"value": value}, nil, api.WriteOptions{})
	return err
}

// fillVariables writes variables, and runs one job that reads one of them and another that reads all the others.
func (c *growthCluster) fillVariables(ctx context.Context) error {
	if err := c.put(ctx, singleVariable, "first"); err != nil {
		return err
	}
	err := concurrently(ctx, c.size-1, func(ctx context.Context, i int) error {
		return c.put(ctx, fmt.Sprintf("listed/%d", i), fmt.Sprintf("value-%d", i))
	})
	if err != nil {
		return err
	}
	return errors.Join(c.run(ctx, singleReader()), c.run(ctx, listReader()))
}

func (c *growthCluster) changeVariable(ctx context.Context) error {
	return c.putAndAwait(ctx, singleVariable, singleReader())
}

func (c *growthCluster) changeListedVariable(ctx context.Context) error {
	return c.putAndAwait(ctx, listedVariable, listReader())
}

// putAndAwait writes a variable and waits until the template of a job contains the new value.
func (c *growthCluster) putAndAwait(ctx context.Context, path string, reader *state.Job) error {
	allocs, _, err := c.api.JobAllocations(ctx, reader.ID, api.QueryOptions{})
	if err != nil || len(allocs) != 1 {
		return errors.Join(err, fmt.Errorf("job %s has %d allocations, want 1", reader.ID, len(allocs)))
	}
	file := c.worker.Path(filepath.Join(c.worker.Dir, "data", "client", "allocs", allocs[0].ID,
		reader.TaskGroups[0].Tasks[0].Name, renderedFile))
	value := fmt.Sprintf("change-%d.", c.serial)
	if err := c.put(ctx, path, value); err != nil {
		return err
	}
	_, err = waitfor.Poll(ctx, growthTimeout, 5*time.Millisecond, func(context.Context) error {
		text, err := os.ReadFile(file)
		if err == nil && !strings.Contains(string(text), value) {
			err = fmt.Errorf("%s does not contain the new value of %s", file, path)
		}
		return err
	})
	return err
}
