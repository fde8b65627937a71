package imageshare

import (
	"context"
	"net/netip"

	"github.com/drover-io/drover/state"
)

// AlwaysPullLabel, followed by a task's name, is the key in state.Pod.Labels of a container that has imagePullPolicy:
// Always and the tag latest. Unlike force_pull, it can be added to a pod without replacing it.
const AlwaysPullLabel = "always-pull.drover.io/"

// AsksForNewest reports whether a task explicitly asks for the newest build of its tag.
func AsksForNewest(g *state.TaskGroup, t *state.Task) bool {
	forced := t.Config["force_pull"] == true || t.Config["force_pull"] == "true"
	return forced || (g.Pod != nil && g.Pod.Labels[AlwaysPullLabel+t.Name] != "")
}

// HasPinnedNewest reports whether a task of a job asks for the newest build, and has a digest. The job of a
// scheduled group keeps the build of its release.
func HasPinnedNewest(j *state.Job) bool {
	if j.ScheduleOf != "" {
		return false
	}

	for i := range j.TaskGroups {
		g := &j.TaskGroups[i]
		for k := range g.Tasks {
			if AsksForNewest(g, &g.Tasks[k]) && g.Tasks[k].ImageDigest() != "" {
				return true
			}
		}
	}
	return false
}

// Refresher registers a version of a job with the newest builds that its tasks ask for. It returns why a task keeps
// its build although there may be a newer one, or "". It is called concurrently.
type Refresher func(context.Context, state.JobKey) (warning string)

// FirstCopy makes a node pull an image that no node has, for a job without allocations.
type FirstCopy struct {
	Use              ImageUse
	Namespace, JobID string
	Version          uint64
	Group, Task      string

	Username, Password string `json:",omitempty"`
	IsLogin            bool   `json:",omitempty"` // the credentials are the namespace's, so the image may not need them

	// Confined and the next fields are those of api.NodeRegistryRequest.
	Confined       bool         `json:",omitempty"`
	Pods           netip.Prefix `json:",omitzero"`
	Nodes          []netip.Addr `json:",omitempty"`
	ProtectedPorts []uint16     `json:",omitempty"`
}

type replacementKey struct{}

// WithReplacement returns the context for pulling an image before a running task is stopped in its favor.
func WithReplacement(ctx context.Context) context.Context {
	return context.WithValue(ctx, replacementKey{}, true)
}

// IsReplacement reports whether ctx comes from WithReplacement.
func IsReplacement(ctx context.Context) bool { return ctx.Value(replacementKey{}) != nil }
