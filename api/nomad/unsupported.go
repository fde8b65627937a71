package nomad

import (
	"slices"
	"strings"

	"github.com/drover-io/drover/api"
)

// absent says what there is instead of what Nomad has at a path and Drover has not; "" if that is not why a request
// failed. What follows a job is taken for a part of its name, as names may have slashes.
func absent(path, code string) string {
	ofJob := strings.HasPrefix(path, "/v1/job/") &&
		slices.Contains([]string{api.CodeNotFound, api.CodeMethod, api.CodeInvalid}, code)
	if code != api.CodeNoRoute && !ofJob {
		return ""
	}
	for _, a := range []struct{ end, why string }{ // the beginning of a path, or its end
		{"/v1/validate/job", "a job is validated when it is planned: call Plan"},
		{"/v1/evaluation", noEvaluations},
		{"/evaluations", noEvaluations},
		{"/evaluate", noEvaluations},
		{"/deployment", "it has no deployments: there is no such job, or it is replaced all at once"},
		{"/purge", "nodes that are gone are removed by garbage collection"},
		{"/gc", "what has ended is removed by garbage collection: call System().GarbageCollect"},
		{"/v1/volume", "volumes are directories of nodes: see /v1/volumes of Drover's own API"},
		{"/v1/plugin", "there are no volume plugins"},
		{"/v1/scaling/", "there are no scaling policies yet: call Scale"},
		{"/v1/acl/bootstrap", "root of a server needs no token to make the first one: `drover acl token create`"},
		{"/v1/acl/", "access control has policies, roles and tokens: see `drover acl`"},
	} {
		if strings.HasPrefix(path, a.end) || strings.HasSuffix(path, a.end) {
			return a.why
		}
	}
	return ""
}

const noEvaluations = "there are no evaluations: watch the allocations; `drover job why` says why a job waits"
