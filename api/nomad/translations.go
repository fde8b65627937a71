package nomad

import (
	"encoding/json"
	"net/http"
	"net/url"

	"github.com/drover-io/drover/api"
)

// translations are the routes that answer Nomad's clients differently, by name.
func translations() map[string]translation {
	registered := translation{whole: as(registration)}
	allocs := translation{whole: as(each(allocOf))}
	nodes := translation{whole: as(each(nodeOf))}
	deployments := translation{whole: as(each(deploymentOf))}
	frames := translation{ask: inFrames}
	return map[string]translation{
		"job.read":     {whole: as(jobOf)},
		"job.versions": {whole: as(versionsOf)},
		"job.plan":     {whole: as(planOf)},
		"job.parse":    {whole: as(parsedOf)},
		"job.register": registered,
		"job.scale":    registered,
		"job.revert":   registered,

		"alloc.list":       allocs,
		"job.allocations":  allocs,
		"node.allocations": {ask: withResources, whole: allocs.whole},
		"alloc.read":       {whole: as(allocOf)},
		"alloc.logs":       frames,
		"alloc.checks":     {whole: as(checksOf)},

		"deployment.list":        deployments,
		"deployment.read":        {whole: as(deploymentOf)},
		"deployment.allocations": allocs,
		"job.deployments":        deployments,
		"job.deployment":         {whole: as(deploymentOf)},

		"node.list":       nodes,
		"node-pool.nodes": nodes,
		"node.read":       {whole: as(nodeOf)},
		"client.stats":    {whole: as(hostStatsOf)},

		"agent.self":    {whole: as(selfOf)},
		"agent.members": {whole: as(membersOf)},
		"agent.monitor": frames,

		"event.stream":           {line: eventsOf},
		"operator.snapshot.save": {ask: withDigest},
	}
}

// as is the translator of a function between types.
func as[From, To any](f func(From) To) translator {
	return func(data []byte) (any, error) {
		var from From
		if err := json.Unmarshal(data, &from); err != nil {
			return nil, err
		}
		return f(from), nil
	}
}

func each[From, To any](f func(From) To) func([]From) []To {
	return func(from []From) []To {
		to := make([]To, len(from))
		for i := range from {
			to[i] = f(from[i])
		}
		return to
	}
}

// inFrames asks for a stream in JSON frames, which are Nomad's default.
func inFrames(_ http.Header, q url.Values) {
	if !q.Has("plain") {
		q.Set("plain", "false")
	}
}

// withResources asks for what each task holds, which Nomad always says here.
func withResources(_ http.Header, q url.Values) { q.Set("resources", "true") }

// withDigest asks for the checksum without which Nomad's clients refuse a snapshot.
func withDigest(h http.Header, _ url.Values) { h.Set(api.HeaderWantDigest, "sha-256") }
