package soak

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/drover-io/drover/api"
)

// metricsMatchProcesses checks I27.
func metricsMatchProcesses(ctx context.Context, m *model, v *view) error {
	sums, err := m.sumMetrics(ctx)
	if err != nil {
		return err
	}
	var errs []error
	for _, j := range m.jobs {
		if !isLongRunning(j) {
			continue
		}
		running := len(v.processesOf(j))
		want := map[string]int{
			"drover_group_desired_allocations": running, "drover_group_running_allocations": running,
			"drover_group_ready_allocations": len(v.ready(j)), "drover_task_running": running,
		}
		for _, name := range slices.Sorted(maps.Keys(want)) {
			if got := sums[jobMetric{name, cmp.Or(j.namespace, api.DefaultNamespace), j.id}]; got != want[name] {
				errs = append(errs, fmt.Errorf("job %s: the sum of %s is %d, want %d", j.id, name, got, want[name]))
			}
		}
	}
	return errors.Join(errs...)
}

// jobMetric identifies the series of one metric that belong to a job.
type jobMetric struct{ name, namespace, job string }

// sumMetrics adds up the gauges of all agents by job, as a dashboard does. Of a job's tasks, it counts the main one.
func (m *model) sumMetrics(ctx context.Context) (map[jobMetric]int, error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	sums := map[jobMetric]int{}
	for _, n := range m.nodes {
		metrics, err := m.cluster.API(n.index).Metrics(ctx)
		if err != nil {
			return nil, fmt.Errorf("read the metrics of %s: %w", n.name, err)
		}
		for _, g := range metrics.Gauges {
			if cmp.Or(g.Labels["task"], mainTask) == mainTask {
				sums[jobMetric{g.Name, g.Labels["namespace"], g.Labels["job_id"]}] += int(g.Value)
			}
		}
	}
	return sums, nil
}
