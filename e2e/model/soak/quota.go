package soak

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
)

// Limits of the second namespace. cartJob fills the quota at its highest count, and must still finish its deployments.
const (
	quotaAllocations = 3
	maxPriority      = 50
)

// limitSecondNamespace creates the second namespace with its quota.
func limitSecondNamespace(ctx context.Context, c *api.Client) error {
	quota := &state.Quota{Name: secondNamespace, Limits: []state.QuotaLimit{{
		RegionLimit: state.QuotaResources{Allocations: quotaAllocations},
	}}}
	if _, err := c.PutQuota(ctx, quota, api.WriteOptions{}); err != nil {
		return err
	}
	return errOf(c.PutNamespace(ctx, &state.Namespace{
		Name: secondNamespace, Quota: quota.Name, Capabilities: &state.NamespaceCapabilities{MaxPriority: maxPriority},
	}, api.WriteOptions{}))
}

// exceedPriority submits a version that the second namespace does not allow.
func exceedPriority(ctx context.Context, m *model, _ *rand.Rand) error {
	j := m.job("cart")
	file, err := m.render(j, j.spec, j.count)
	if err != nil {
		return err
	}
	file.Priority = maxPriority + 1
	m.log("job run %s with priority %d", j.id, file.Priority)
	err = m.write(ctx, j.namespace, func(ctx context.Context, c *api.Client, w api.WriteOptions) error {
		return errOf(c.RegisterJob(ctx, &api.JobRegisterRequest{Job: file}, w))
	})
	if err == nil {
		return errors.New("a job was registered above its namespace's maximum priority")
	}
	return m.tolerate(err, api.ErrConflict)
}

// withinQuota checks I10. It ignores disrupted nodes, whose allocations may have been replaced while still running.
// Sampling is not atomic, so only allocations that appear in two samples count.
func withinQuota(_ context.Context, m *model) error {
	sample := func() (allocs []string) {
		for _, p := range m.cluster.Processes() {
			if p.Env["NOMAD_NAMESPACE"] == secondNamespace && !m.isDisrupted(p.Node) {
				allocs = append(allocs, p.allocID())
			}
		}
		slices.Sort(allocs)
		return slices.Compact(allocs)
	}
	allocs := sample()
	if len(allocs) > quotaAllocations {
		again := sample()
		allocs = slices.DeleteFunc(allocs, func(id string) bool { return !slices.Contains(again, id) })
	}
	if len(allocs) > quotaAllocations {
		return fmt.Errorf("I10: namespace %s runs %v, its quota allows %d", secondNamespace, allocs, quotaAllocations)
	}
	return nil
}
