package job

import (
	"context"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
)

// followScaling reports whether the job's version differs from the monitored one only in its counts, so that it
// continues the same deployment. If so, it switches to that version. The outcome of `job scale` is the count itself.
func (m *versionMonitor) followScaling(ctx context.Context) bool {
	if m.job.Stop || m.job.AutoReverted() || m.scale != nil {
		return false
	}
	resp, _, err := m.client.JobVersions(ctx, m.id, api.QueryOptions{Namespace: m.namespace})
	if err != nil {
		return false
	}

	versions := map[uint64]*state.Job{}
	for _, j := range resp.Versions {
		versions[j.Version] = j
	}
	from, to := versions[m.version], versions[m.job.Version]
	if from == nil || to == nil || !withoutCounts(from).SpecEqual(withoutCounts(to)) {
		return false
	}

	_ = m.printf("The job was scaled, and the deployment continues as version %d.\n", to.Version)
	m.version = to.Version
	return true
}
