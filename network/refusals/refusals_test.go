package refusals

import (
	"fmt"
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

func TestExplainNamesTheFirewall(t *testing.T) {
	base := func(c *st.Cluster) {
		join(c.Job, "back")
		c.Alloc.Ports = []state.AllocPort{{HostPort: 5432, Protocol: state.PortTCP}}
	}
	denies := func(node, ports string) st.Change {
		return func(c *st.Cluster) { c.Node(node).Attributes = map[string]string{state.AttrDeniedPorts: ports} }
	}
	denied := func(c *st.Cluster) string {
		service := &state.ServiceName{Namespace: "default", Name: "db", Jobs: []string{"db"}}
		return fmt.Sprint(Explain(c.Snapshot(), service, func(string) bool { return true })[0].Denied)
	}

	st.Check(t, base, denied, st.Cases[string]{
		"[{a 5432 tcp}]": {"its port": denies("a", "53/udp,5432/tcp")},
		"[]": {
			"no denial": nil, "other protocol": denies("a", "5432/udp"), "other node": denies("b", "5432/tcp"),
		},
	})
}
