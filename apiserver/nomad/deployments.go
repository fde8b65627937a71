package nomad

import (
	"errors"
	"net/http"
	"net/url"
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

// readDeployment reads a deployment. Nomad's command line follows a new one with stale reads and gives up at the first
// error, so only the leader may report that it does not exist.
func readDeployment(x *exchange) (any, error) {
	var v api.DeploymentView
	err := x.call("deployment.read", x.id(), x.query, nil, &v)
	if errors.Is(err, api.ErrNotFound) && x.query.Has("stale") {
		x.query.Del("stale")
		err = x.call("deployment.read", x.id(), x.query, nil, &v)
	}
	return deploymentOf(v), err
}

// latestDeployment reads the newest deployment of a job. Nomad responds with null if there is none.
func latestDeployment(x *exchange) (any, error) {
	var v api.DeploymentView
	err := x.call("job.deployment", x.id(), x.query, nil, &v)
	if errors.Is(err, api.ErrNotFound) {
		return nil, nil
	}
	return deploymentOf(v), err
}

// ignoreNamespace removes the namespace from a request for an object whose ID is unique in the cluster. Nomad's clients
// send their default namespace, even for an object in another one.
func ignoreNamespace(_ http.Header, q url.Values) { q.Del("namespace") }
