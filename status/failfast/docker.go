package failfast

import (
	"slices"

	"github.com/drover-io/drover/state"
)

// FollowsDocker reports whether a check is the readiness probe of a task with docker_defaults. Nobody waits for such a
// task once the probe has reached its failure threshold.
func FollowsDocker(g *state.TaskGroup, c *state.GroupCheck) bool {
	return c.IsProbe(state.ProbeReadiness) && slices.ContainsFunc(g.Tasks, func(t state.Task) bool {
		return t.Name == c.Task && (t.Config["docker_defaults"] == true || t.Config["docker_defaults"] == "true")
	})
}

// IsUnhealthyInDocker reports whether a check that follows Docker has reached its failure threshold.
func IsUnhealthyInDocker(g *state.TaskGroup, tasks map[string]state.TaskState) bool {
	return slices.ContainsFunc(g.Checks(), func(c state.GroupCheck) bool {
		s := c.StateIn(tasks[c.Home].Checks)
		return s != nil && s.Status == state.CheckCritical && FollowsDocker(g, &c)
	})
}

// ImageSetsDeadline reports whether a task may take as long to pass a check as its image allows. Each restart begins
// that time again, so a crash loop does not get it.
func ImageSetsDeadline(c *state.GroupCheck, t state.TaskState) bool {
	return c.IsProbe(state.ProbeReadiness) && c.Probe.FromImage && t.Restarts < crashLoopRestarts
}

// AwaitsImageCheck reports whether an image's HEALTHCHECK fails, but still gives its task time to start. Only the node
// knows how much, so the group's deadlines do not apply meanwhile.
func AwaitsImageCheck(g *state.TaskGroup, tasks map[string]state.TaskState) bool {
	return slices.ContainsFunc(g.Checks(), func(c state.GroupCheck) bool { return isStarting(&c, tasks[c.Home]) })
}

func isStarting(c *state.GroupCheck, t state.TaskState) bool {
	s := c.StateIn(t.Checks)
	return s != nil && s.Status == state.CheckPending && IsFailing(*s) && ImageSetsDeadline(c, t)
}
