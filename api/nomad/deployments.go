package nomad

import (
	"time"

	"github.com/drover-io/drover/api"
)

// deployment is a deployment in Nomad's format.
type deployment struct {
	api.DeploymentView
	TaskGroups map[string]deploymentGroup
}

// deploymentGroup encodes the progress deadline as a time, which is zero if no deadline is running.
type deploymentGroup struct {
	api.DeploymentGroup
	RequireProgressBy time.Time
}

func deploymentOf(v api.DeploymentView) deployment {
	out := deployment{DeploymentView: v, TaskGroups: map[string]deploymentGroup{}}
	for name, g := range v.TaskGroups {
		out.TaskGroups[name] = deploymentGroup{DeploymentGroup: g, RequireProgressBy: timeOf(g.RequireProgressBy)}
	}
	return out
}
