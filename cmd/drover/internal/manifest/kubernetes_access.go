package manifest

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/internal/domain/kubernetes"
	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/internal/suggest"
	"github.com/drover-io/drover/state"
)

// awaitAccess waits until changed routes and policies are in effect. In Kubernetes they apply immediately, but an
// allocation keeps those of its job version, also if the deployment fails.
func (o *applyOptions) awaitAccess(ctx context.Context, a *cli.App, c *api.Client, s *jobSet,
	jobs []api.JobRegisterResponse) error {
	const interval, quietPolls = 250 * time.Millisecond, 4
	deadline := time.Now().Add(o.timeout)

	for _, j := range jobs {
		if !slices.Contains(s.accessChanges, state.JobKey{Namespace: j.Namespace, ID: j.ID}) {
			continue
		}

		outdated := api.QueryOptions{Namespace: j.Namespace, PerPage: 1, Filter: fmt.Sprintf(
			`JobVersion != %d and DesiredStatus == "run" and ClientStatus matches "pending|running|unknown"`,
			j.Version)}
		for poll := 0; ; poll++ {
			allocs, _, err := c.JobAllocations(ctx, j.ID, outdated)
			if err != nil {
				return fmt.Errorf("job %q was registered, but its allocations cannot be checked: %w", j.ID, err)
			}
			if len(allocs) == 0 {
				break
			}

			if o.timeout > 0 && time.Now().After(deadline) {
				return fmt.Errorf("job %q was registered, but some allocations still have their old routes or network "+
					"policy\n  Find out why with %s, or stop the job to close them", j.ID,
					suggest.Inline("job status", j.Namespace, j.ID))
			}
			if poll == quietPolls {
				fmt.Fprintf(a.Err, "Waiting until all allocations of job %q have its new routes and policy.\n", j.ID)
			}
			if err := pause.For(ctx, interval); err != nil {
				return err
			}
		}
	}
	return nil
}

// checkGateways refuses to share an entry point with the routes of another Gateway that has the same name, because one
// of them may be public and the other private.
func (s *jobSet) checkGateways(ctx context.Context, c *api.Client) error {
	own, replaced := map[string]string{}, map[state.JobKey]bool{}
	for _, j := range s.Stops {
		replaced[state.JobKey{Namespace: j.Namespace, ID: j.ID}] = true
	}
	for _, j := range s.Jobs {
		replaced[state.JobKey{Namespace: j.Job.Namespace, ID: j.Job.ID}] = true
		maps.Insert(own, kubernetes.Gateways(routesOf(j.Job.TaskGroups)))
	}

	if len(own) == 0 {
		return nil
	}

	all, _, err := api.All(ctx, c.Services, api.QueryOptions{Namespace: api.AllNamespaces})
	if err != nil {
		return err
	}

	for _, namespace := range all {
		for _, service := range namespace.Services {
			stays := func(id string) bool { return !replaced[state.JobKey{Namespace: service.Namespace, ID: id}] }
			if err := gatewayConflict(own, service); err != nil && slices.ContainsFunc(service.Jobs, stays) {
				return err
			}
		}
	}
	return nil
}

func gatewayConflict(own map[string]string, service api.ServiceListItem) error {
	for entryPoint, namespace := range kubernetes.Gateways(service.Tags) {
		if mine, used := own[entryPoint]; used && mine != namespace {
			return fmt.Errorf("nothing was applied because the entry point %q stands for a Gateway in namespace %q, "+
				"not %q, in service %s/%s\n  Use another name in parentRefs, or that namespace if both Gateways have "+
				"the same clients", entryPoint, namespace, mine, service.Namespace, service.ServiceName)
		}
	}
	return nil
}
