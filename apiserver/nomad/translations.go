package nomad

import (
	"encoding/json"
	"maps"
	"net/http"
	"net/url"
	"strings"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/apiserver/internal/evaluation"
)

// translations returns the translations of the regular routes that Nomad has too, by route name.
func translations() map[string]translation {
	all := workloadTranslations()
	maps.Copy(all, clusterTranslations())
	for _, name := range []string{
		"job.submission", "job.scale-status", "job.tag", "job.untag",
		"alloc.restart", "alloc.signal", "alloc.exec", "alloc.stats", "alloc.services",
		"alloc.fs.ls", "alloc.fs.stat", "alloc.fs.cat", "alloc.fs.stream",
		"service.list", "service.read", "identity.jwks", "identity.discovery", "search.fuzzy",
		"csi.volume.read", "csi.volume.create", "csi.volume.register", "csi.volume.deregister", "csi.volume.delete",
		"csi.volume.detach", "csi.snapshot.list", "csi.snapshot.create", "csi.snapshot.delete", "csi.plugin.list",
		"csi.plugin.read",
		"node.eligibility", "node.drain", "client.metadata.read",
		"node-pool.list", "node-pool.read", "node-pool.put", "node-pool.delete", "node-pool.jobs",
		"namespace.list", "namespace.read", "variable.list", "variable.read",
		"acl.policy.list", "acl.policy.put", "acl.policy.delete", "acl.role.delete", "acl.token.revoke",
		"agent.health", "agent.join", "agent.force-leave", "agent.pprof", "status.leader", "status.peers",
		"region.list", "system.gc", "operator.raft.configuration", "operator.raft.remove-peer",
		"operator.raft.transfer-leadership", "operator.scheduler.read", "operator.scheduler.set",
		"operator.snapshot.restore",
	} {
		all[name] = translation{} // the format is the same
	}
	return all
}

func workloadTranslations() map[string]translation {
	allocs := translate(forSlice(allocOf))
	deployments := translation{body: translate(forSlice(deploymentOf))}
	evals := translation{body: translate(forSlice(evalOf))}
	steer := translation{request: ignoreNamespace, serve: changeOf("deployment.read", evaluation.Deployment)}
	return map[string]translation{
		"job.list":           {request: translateJobFilter, body: translate(forSlice(jobItemOf))},
		"job.summary":        {body: translate(summaryOf)},
		"job.read":           {body: translate(jobOf)},
		"job.versions":       {body: translate(versionsOf)},
		"job.plan":           {serve: planJob},
		"job.parse":          {body: translate(parsedOf)},
		"job.register":       {serve: registerJob},
		"job.stop":           {serve: stopJob},
		"job.scale":          {body: translate(scaling)},
		"job.revert":         {body: translate(registration)},
		"job.start":          {body: translate(registration)},
		"job.dispatch":       {serve: dispatchJob},
		"job.periodic.force": {body: translate(dispatchOf)},

		"evaluation.list":        evals,
		"job.evaluations":        evals,
		"evaluation.read":        {request: ignoreNamespace, body: translate(evalOf)},
		"evaluation.allocations": {request: ignoreNamespace, body: allocs},

		"alloc.list":       {body: allocs},
		"job.allocations":  {body: allocs},
		"node.allocations": {request: withResources, body: allocs},
		"alloc.read":       {body: translate(allocOf)},
		"alloc.stop":       {serve: changeOf("alloc.read", evaluation.AllocStop)},
		"alloc.logs":       {request: requestFrames},
		"alloc.fs.readat":  {request: dropNegativeLimit},
		"alloc.checks":     {body: translate(checksOf)},

		"deployment.list":        deployments,
		"deployment.read":        {request: ignoreNamespace, serve: readDeployment},
		"deployment.allocations": {request: ignoreNamespace, body: allocs},
		"deployment.promote":     steer,
		"deployment.pause":       steer,
		"deployment.fail":        steer,
		"deployment.health":      steer,
		"job.deployments":        deployments,
		"job.deployment":         {serve: latestDeployment},

		"variable.put":    {serve: putVariable},
		"variable.delete": {serve: deleteVariable},
		"volume.list":     {serve: listVolumes},
		"event.stream":    {serve: streamEvents},
		"search.prefix":   {serve: searchPrefix},
	}
}

func clusterTranslations() map[string]translation {
	nodes := translation{body: translate(forSlice(nodeOf))}
	return map[string]translation{
		"node.list":             nodes,
		"node-pool.nodes":       nodes,
		"node.read":             {body: translate(nodeOf)},
		"client.stats":          {body: translate(hostStatsOf)},
		"client.metadata.apply": {serve: applyNodeMetadata},

		"namespace.put":    {serve: putNamespace},
		"namespace.delete": {serve: deleteNamespace},
		"acl.policy.read":  {request: withRules},
		"acl.role.list":    {body: translate(forSlice(roleOf))},
		"acl.role.read":    {serve: readRole},
		"acl.role.put":     {serve: putRole},
		"acl.token.list":   {body: translate(forSlice(tokenOf))},
		"acl.token.read":   {serve: readToken},
		"acl.token.create": {serve: createToken},
		"acl.token.update": {serve: updateToken},
		"acl.self":         {serve: readOwnToken},

		"agent.self":    {body: translate(selfOf)},
		"agent.members": {body: translate(membersOf)},
		"agent.monitor": {request: requestFrames},

		"operator.snapshot.save": {request: withDigest},
	}
}

// refusals returns the regular routes whose response would crash the Nomad client that uses the same path.
func refusals() map[string]translation {
	return map[string]translation{
		"operator.keyring.rotate": {serve: refuse("Nomad's root keyring: use `drover operator keyring rotate`")},
		"acl.token.link":          {serve: refuse("one-time tokens: `drover ui` logs in to the web UI")},
	}
}

// nomadOnlyRoutes returns the routes that the regular API does not have. The manual lists those that have a Doc.
func nomadOnlyRoutes() []route {
	add := func(method, path string, serve func(*exchange) (any, error), doc string) route {
		return route{Route: api.Route{Method: method, Path: path, Doc: doc}, translation: translation{serve: serve},
			nomadOnly: true}
	}
	readVolume := add(http.MethodGet, "/v1/volume/host/{id}", readHostVolume, "read a host volume")
	readVolume.Blocking = true
	return []route{
		add(http.MethodPut, "/v1/job/{id}", registerJob, "create or update a job"),
		add(http.MethodPut, "/v1/job/{id}/evaluate", evaluateJob, "get the evaluation of a job's last change"),
		add(http.MethodPut, "/v1/validate/job", validateJob, "validate a job"),
		add(http.MethodPut, "/v1/namespace", putNamespace, "create or update a namespace"),
		add(http.MethodPut, "/v1/acl/role", putRole, "create a role"),
		add(http.MethodGet, "/v1/acl/role/name/{id}", readRole, "read a role by its name"),
		add(http.MethodPut, "/v1/volume/host/create", createHostVolume, "create a host volume"),
		readVolume,
		add(http.MethodDelete, "/v1/volume/host/{id}", deleteHostVolume, "delete a host volume and its data"),
		add(http.MethodPut, "/v1/job/{id}/stable",
			refuse("marking a version as stable: it becomes stable when all its allocations are healthy"), ""),
		add(http.MethodGet, "/v1/evaluations/count", refuse("counting evaluations: list them instead"), ""),
	}
}

// translate returns a translator that decodes a From and converts it with f.
func translate[From, To any](f func(From) To) translator {
	return func(data []byte) (any, error) {
		var from From
		if err := json.Unmarshal(data, &from); err != nil {
			return nil, err
		}
		return f(from), nil
	}
}

func forSlice[From, To any](f func(From) To) func([]From) []To {
	return func(from []From) []To {
		to := make([]To, len(from))
		for i := range from {
			to[i] = f(from[i])
		}
		return to
	}
}

// requestFrames requests a stream in JSON frames, which is Nomad's default.
func requestFrames(_ http.Header, q url.Values) {
	if !q.Has("plain") {
		q.Set("plain", "false")
	}
}

// dropNegativeLimit removes a limit of -1, with which Nomad's clients read to the end of a file.
func dropNegativeLimit(_ http.Header, q url.Values) {
	if strings.HasPrefix(q.Get("limit"), "-") {
		q.Del("limit")
	}
}

// withResources requests the resources of each task, which Nomad always includes on this route.
func withResources(_ http.Header, q url.Values) { q.Set("resources", "true") }

// withDigest requests the checksum that Nomad's clients require for a snapshot.
func withDigest(h http.Header, _ url.Values) { h.Set(api.HeaderWantDigest, "sha-256") }
