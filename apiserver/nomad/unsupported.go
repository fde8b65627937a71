package nomad

import (
	"slices"
	"strings"

	"github.com/drover-io/drover/api"
)

// Codes of errors that only this layer returns.
const (
	codeNotSupported = "not_supported" // 501, because clients take 404 to mean that an object was deleted
	codeLocked       = "locked"        // 423
)

// notSupported returns the error for a feature of Nomad that Drover does not have.
func notSupported(format string, args ...any) *api.Error {
	return api.NewError(codeNotSupported, "", "not supported by Drover: "+format, args...)
}

// refuse returns a handler that explains why a route is not supported.
func refuse(reason string) func(*exchange) (any, error) {
	return func(*exchange) (any, error) { return nil, notSupported("%s", reason) }
}

// unsupportedReason explains a failed request for a Nomad endpoint that Drover does not have. It returns "" if the
// request failed for another reason. Because job IDs can contain slashes, an unknown path below a job fails as if it
// were part of the ID.
func unsupportedReason(path, code string) string {
	noRoute := code == api.CodeNoRoute || code == api.CodeMethod
	belowJob := strings.HasPrefix(path, "/v1/job/") && strings.Count(path, "/") > 3 &&
		slices.Contains([]string{api.CodeNotFound, api.CodeInvalid}, code)
	if !noRoute && !belowJob {
		return ""
	}
	for _, a := range []struct{ affix, reason string }{ // each affix is a path prefix or suffix
		{"/v1/evaluations", "deleting evaluations: they are derived from jobs and are not stored"},
		{"/v1/deployment/unblock/", "multi-region deployments"},
		{"/services", "listing services by job: list them at /v1/services"},
		{"/actions", "listing actions: they are part of the job"},
		{"/action", "running actions: use `drover action`"},
		{"/purge", "purging nodes: use `drover node remove`"},
		{"/gc", "garbage collection on a node: use `nomad system gc`"},
		{"/v1/volume/host/register", "registering a directory: add a host_volume block to the agent's configuration"},
		{"/v1/volumes/external", "listing the volumes of a storage system"},
		{"/v1/scaling/", "reading scaling policies by ID: they are part of their jobs"},
		{"/v1/sentinel/", "Sentinel policies"},
		{"/v1/acl/bootstrap", "bootstrapping ACLs: run `drover acl token create` as root on a server"},
		{"/v1/acl/", "this ACL endpoint: access control uses policies, roles and tokens"},
	} {
		if strings.HasPrefix(path, a.affix) || strings.HasSuffix(path, a.affix) {
			return a.reason
		}
	}
	if noRoute {
		return "this method of the endpoint " + path
	}
	return ""
}
