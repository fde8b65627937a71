package apply

import (
	"slices"
	"strings"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/apply/plan"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/state/cause"
)

// checkDocker refuses a new project that would start with a new volume although a node's Docker has that project.
// A laptop, a Git source and the web UI cannot see that Docker.
func (p project) checkDocker(snap *state.Snapshot) error {
	volumes := plan.Volumes(snap, p.Job, nil)
	i := slices.IndexFunc(volumes, func(v api.PlannedVolume) bool {
		return v.Action == api.PlanCreate && !plan.IsCopy(p.Job, v.Name)
	})
	if i < 0 {
		return nil
	}

	for n := range snap.Nodes() {
		if slices.Contains(strings.Split(n.Attributes[state.AttrDockerProjects], ","), p.ID) {
			return refusal(cause.OnDocker, "to move the project with its data, run `drover apply --from-docker` in "+
				"its directory on that node, while Docker runs; to start without that data, or with only your "+
				"checkout's copy of a directory, add --start-empty or choose another name",
				"Docker on node %s has the project %q, and volume %q would start without its data", n.Name, p.ID,
				volumes[i].Name)
		}
	}
	return nil
}
