package nomad

import (
	"encoding/json"
	"net/http"
	"net/url"

	"github.com/drover-io/drover/api"
)

// translations returns the translations by route name.
func translations() map[string]translation {
	registered := translation{body: translate(registration)}
	allocs := translation{body: translate(forSlice(allocOf))}
	nodes := translation{body: translate(forSlice(nodeOf))}
	deployments := translation{body: translate(forSlice(deploymentOf))}
	frames := translation{request: requestFrames}
	return map[string]translation{
		"job.read":     {body: translate(jobOf)},
		"job.versions": {body: translate(versionsOf)},
		"job.plan":     {body: translate(planOf)},
		"job.parse":    {body: translate(parsedOf)},
		"job.register": registered,
		"job.scale":    registered,
		"job.revert":   registered,

		"alloc.list":       allocs,
		"job.allocations":  allocs,
		"node.allocations": {request: withResources, body: allocs.body},
		"alloc.read":       {body: translate(allocOf)},
		"alloc.logs":       frames,
		"alloc.checks":     {body: translate(checksOf)},

		"deployment.list":        deployments,
		"deployment.read":        {body: translate(deploymentOf)},
		"deployment.allocations": allocs,
		"job.deployments":        deployments,
		"job.deployment":         {body: translate(deploymentOf)},

		"node.list":       nodes,
		"node-pool.nodes": nodes,
		"node.read":       {body: translate(nodeOf)},
		"client.stats":    {body: translate(hostStatsOf)},

		"agent.self":    {body: translate(selfOf)},
		"agent.members": {body: translate(membersOf)},
		"agent.monitor": frames,

		"event.stream":           {line: eventsOf},
		"operator.snapshot.save": {request: withDigest},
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

// withResources requests the resources of each task, which Nomad always includes on this route.
func withResources(_ http.Header, q url.Values) { q.Set("resources", "true") }

// withDigest requests the checksum that Nomad's clients require for a snapshot.
func withDigest(h http.Header, _ url.Values) { h.Set(api.HeaderWantDigest, "sha-256") }
