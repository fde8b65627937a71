package refusals

import (
	"testing"

	st "github.com/drover-io/drover/internal/testing/statetest"
	"github.com/drover-io/drover/state"
)

func join(j *state.Job, network string) {
	g := &j.TaskGroups[0]
	j.NetworksClosed, g.Networks = network != "", []state.Network{{Mode: state.NetworkBridge}}
	g.Services = []state.Service{{Name: j.ID, Meta: map[string]string{}}}
	if network != "" {
		g.Services[0].Meta[state.MetaNetworkPrefix+network] = j.ID
	}
}

func TestExplain(t *testing.T) {
	var web *state.Job
	base := func(c *st.Cluster) {
		web = c.AddJob("web")
		join(c.Job, "back")
		join(web, "front")
	}
	meta := func(j **state.Job, key, value string) { (*j).TaskGroups[0].Services[0].Meta[key] = value }
	refusal := func(c *st.Cluster) (text string) {
		service := &state.ServiceName{Namespace: "default", Name: "db", Jobs: []string{"db"}}
		for _, r := range Explain(c.Snapshot(), service, func(string) bool { return true })[0].Refused {
			text += string(r.Cause) + ": " + r.Line
		}
		return text
	}
	compose := st.Row(&state.VersionSubmission{
		Namespace: "default", JobID: "db", Release: &state.Release{Origin: state.FromCompose},
	})

	st.Check(t, base, refusal, st.Cases[string]{
		"": {
			"shared network": func(*st.Cluster) { join(web, "back") },
			"admitted":       func(c *st.Cluster) { meta(&c.Job, state.MetaAllowJobs, "web") },
			"open project":   func(c *st.Cluster) { c.Job.NetworksClosed = false },
		},
		`no_shared_network: x-drover: {allow_jobs: [web]}`: {"Compose file": compose},
		`no_shared_network: "drover.allow_jobs" = "ops/dump web"`: {
			"job file": func(c *st.Cluster) { meta(&c.Job, state.MetaAllowJobs, "ops/dump") },
		},
		`internal_network: "drover.network.web_default" = ""`: {
			"internal": func(*st.Cluster) { meta(&web, state.MetaInternal, "front") },
		},
		`not_listed: allow_from = ["web"]`: {
			"policy": func(c *st.Cluster) { c.Job.TaskGroups[0].Networks[0].AllowFrom = []string{"none"} },
		},
	})
}
