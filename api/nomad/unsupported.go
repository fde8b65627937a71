package nomad

import (
	"slices"
	"strings"

	"github.com/drover-io/drover/api"
)

// unsupportedReason explains a failed request for a Nomad endpoint that Drover does not have. It returns "" if the
// request failed for another reason. Because job IDs can contain slashes, an unknown path below a job fails as if it
// were part of the ID.
func unsupportedReason(path, code string) string {
	belowJob := strings.HasPrefix(path, "/v1/job/") &&
		slices.Contains([]string{api.CodeNotFound, api.CodeMethod, api.CodeInvalid}, code)
	if code != api.CodeNoRoute && !belowJob {
		return ""
	}
	for _, a := range []struct{ affix, reason string }{ // each affix is a path prefix or suffix
		{"/v1/validate/job", "jobs are validated when they are planned: call Plan"},
		{"/v1/evaluation", noEvaluations},
		{"/evaluations", noEvaluations},
		{"/evaluate", noEvaluations},
		{"/deployment",
			"no deployments found: the job does not exist, or all its allocations are replaced at the same time"},
		{"/purge", "dead nodes are removed by garbage collection"},
		{"/gc", "finished objects are removed by garbage collection: call System().GarbageCollect"},
		{"/v1/volume", "volumes are directories on nodes: see /v1/volumes in Drover's own API"},
		{"/v1/plugin", "volume plugins are not supported"},
		{"/v1/scaling/", "scaling policies are not supported: call Scale"},
		{"/v1/acl/bootstrap",
			"ACLs need no bootstrap: run `drover acl token create` as root on a server to create the first token"},
		{"/v1/acl/", "access control uses policies, roles and tokens: see `drover acl`"},
	} {
		if strings.HasPrefix(path, a.affix) || strings.HasSuffix(path, a.affix) {
			return a.reason
		}
	}
	return ""
}

const noEvaluations = "Drover has no evaluations: watch the allocations, or run `drover job why` to see why a job is " +
	"waiting"
