package apiserver

import (
	"fmt"
	"sync"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
)

// cachedSelf returns a function that describes the agent. Only the region is read again at each call.
func cachedSelf(b *Backend) func() api.AgentSelf {
	cached, region := sync.OnceValue(b.Cluster.Self), b.Region
	if region == nil {
		return cached
	}

	return func() api.AgentSelf {
		self := cached()
		self.Region = region()
		return self
	}
}

// otherRegion returns the error for a request that names another region.
func otherRegion(own string, requested any) *api.Error {
	return api.NewError(api.CodeInvalid, "requests are not forwarded; log in to that region, or use one of its agents",
		"this agent is in region %q, not %q", own, requested)
}

// checkJobRegion rejects a job for another region. A job that was registered before a rename may keep the former name,
// because a change of its region replaces its allocations.
func (c *call) checkJobRegion(job *state.Job) (warnings []string, err error) {
	own := c.s.self().Region
	if job.Region == "" || job.Region == own || job.Region == "global" {
		return nil, nil
	}

	if old := c.s.b.State.Snapshot().Job(job.Namespace, job.ID); old != nil && old.Region == job.Region {
		return []string{fmt.Sprintf("the job is for region %q, but this cluster is now named %q; changing or "+
			"removing region replaces the job's allocations", job.Region, own)}, nil
	}
	return nil, api.NewError(api.CodeInvalid,
		"register the job with an agent in that region, or remove region from the job",
		"this agent is in region %q, but the job is for region %q", own, job.Region)
}
