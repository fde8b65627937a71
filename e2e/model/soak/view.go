package soak

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/e2e/model/soak/workload"
	"github.com/drover-io/drover/state"
)

// view is an approximate snapshot of the API's state and of the processes on the machines.
type view struct {
	jobs        map[*job]*state.Job // omits jobs that do not exist
	allocs      []api.AllocListItem
	nodes       []api.NodeListItem
	deployments []api.DeploymentView
	volume      *api.VolumeView
	keys        *api.KeysView

	processes []Process
	statuses  map[string]workload.Status // of the processes that responded, by ID
}

func namespaces() []string { return []string{api.DefaultNamespace, secondNamespace} }

func allNamespaces() api.QueryOptions { return api.QueryOptions{Namespace: "*"} }

// observe returns a new view.
func (m *model) observe(ctx context.Context) (*view, error) {
	v := &view{jobs: map[*job]*state.Job{}, statuses: map[string]workload.Status{}}
	if err := m.try(ctx, func(ctx context.Context, c *api.Client) error {
		var errs [5]error
		v.allocs, _, errs[0] = api.All(ctx, c.Allocations, allNamespaces())
		v.nodes, _, errs[1] = c.Nodes(ctx, api.QueryOptions{})
		v.deployments, _, errs[2] = api.All(ctx, c.Deployments, allNamespaces())
		v.volume, _, errs[3] = c.Volume(ctx, volumeName, api.QueryOptions{})
		v.keys, errs[4] = c.Keys(ctx)
		for _, j := range m.jobs {
			if stored, _, err := c.Job(ctx, j.id, j.query()); err == nil {
				v.jobs[j] = stored.Job
			} else if !errors.Is(err, api.ErrNotFound) {
				return err
			}
		}
		return errors.Join(errs[:]...)
	}); err != nil {
		return nil, fmt.Errorf("read the cluster's state: %w", err)
	}
	v.processes = m.cluster.Processes()
	for _, p := range v.processes {
		if p.task() != mainTask {
			continue
		}
		if s, err := p.status(ctx); err == nil {
			v.statuses[p.ID] = s
		}
	}
	return v, nil
}

// processesOf returns the processes of a job's main task.
func (v *view) processesOf(j *job) []Process {
	return slices.DeleteFunc(slices.Clone(v.processes), func(p Process) bool { return !j.isMainProcess(p) })
}

// ready returns the sorted IDs of a job's allocations whose process reports that it is ready.
func (v *view) ready(j *job) []string {
	var ids []string
	for _, p := range v.processesOf(j) {
		if v.statuses[p.ID].Ready {
			ids = append(ids, p.allocID())
		}
	}
	slices.Sort(ids)
	return ids
}

// active reports whether an allocation's client status is not terminal.
func active(a api.AllocListItem) bool {
	return !slices.Contains([]string{state.ClientComplete, state.ClientFailed, state.ClientLost}, a.ClientStatus)
}

// processesOf returns the current processes of a job's main task.
func (m *model) processesOf(j *job) []Process {
	return (&view{processes: m.cluster.Processes()}).processesOf(j)
}

// describe returns a description of a process for use in messages.
func (m *model) describe(p Process) string {
	return fmt.Sprintf("%s[%s] %.8s on %s", p.Env["NOMAD_JOB_ID"], p.Env["NOMAD_ALLOC_INDEX"], p.allocID(),
		m.nodes[p.Node].name)
}

// shortIDs abbreviates allocation IDs.
func shortIDs(ids []string) []string {
	out := make([]string, len(ids))
	for i, id := range ids {
		out[i] = fmt.Sprintf("%.8s", id)
	}
	return out
}
