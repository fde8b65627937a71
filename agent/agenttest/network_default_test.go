package agenttest

import (
	"encoding/json"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/jobspecs"
	"github.com/drover-io/drover/state"
)

// containerJob returns a job with one container. group and config are inserted into the blocks of those names.
func containerJob(t *testing.T, id, group, config string) *state.Job {
	t.Helper()
	return parsedJob(t, []byte(`job "`+id+`" {
  group "g" {
    `+group+`
    task "t" {
      driver = "docker"
      config {
        image = "app:1"
        `+config+`
      }
    }
  }
}`))
}

func parsedJob(t *testing.T, text []byte) *state.Job {
	t.Helper()
	job, diags := jobspecs.Parse(jobspecs.Source{Name: "job", Data: text}, jobspecs.Inputs{})
	if diags.HasErrors() {
		t.Fatal(diags)
	}
	return job
}

// networkUser registers jobs and checks their network modes.
type networkUser struct {
	t *testing.T
	c *api.Client
}

func (u networkUser) setDefault(mode string) {
	u.t.Helper()
	cfg := api.NetworkConfig{DefaultMode: mode}
	if _, err := u.c.SetNetworkConfig(u.t.Context(), cfg, api.WriteOptions{}); err != nil {
		u.t.Fatal(err)
	}
}

func (u networkUser) run(job *state.Job, changed, warns bool, mode string) {
	u.t.Helper()
	resp, err := u.c.RegisterJob(u.t.Context(), &api.JobRegisterRequest{Job: job}, api.WriteOptions{})
	if err != nil {
		u.t.Fatal(err)
	}
	warned := slices.ContainsFunc(resp.Warnings, func(w string) bool { return strings.Contains(w, "node's address") })
	if resp.Changed != changed || warned != warns {
		u.t.Errorf("job %s: changed %v, warnings %q; want %v, %v", job.ID, resp.Changed, resp.Warnings, changed, warns)
	}
	u.wantMode(job.ID, mode)
}

// inspect reads a job back as `job inspect | job run -` does.
func (u networkUser) inspect(id string) *state.Job {
	u.t.Helper()
	view, _, err := u.c.Job(u.t.Context(), id, api.QueryOptions{})
	if err != nil {
		u.t.Fatal(err)
	}
	text, err := json.Marshal(map[string]any{"Job": view.Job})
	if err != nil {
		u.t.Fatal(err)
	}
	return parsedJob(u.t, text)
}

func (u networkUser) wantMode(id, mode string) {
	u.t.Helper()
	if got := u.inspect(id).TaskGroups[0].NetworkModes(); !slices.Equal(got, []string{mode}) {
		u.t.Errorf("job %s has the network modes %v, want %s", id, got, mode)
	}
}

// TestFirstJobIsPrivate registers a job as soon as there is a leader, which is before the feature level is raised.
func TestFirstJobIsPrivate(t *testing.T) {
	inBubble(t, Options{Servers: 3, Idle: true}, func(t *testing.T, c *Cluster) {
		for _, n := range c.Nodes {
			n.Start()
		}
		for c.Leader() == nil {
			time.Sleep(time.Millisecond)
		}
		u := networkUser{t, c.Leader().API}
		u.run(containerJob(t, "first", "", ""), true, false, state.NetworkBridge)

		// Simulated nodes have no pod network, and the job must not fall back to the host network.
		c.WaitReady(time.Minute)
		if allocs, err := c.Allocs(c.Leader(), "first"); err != nil || len(allocs) > 0 {
			t.Errorf("allocations: %+v, %v; want none", allocs, err)
		}
	})
}

func TestNetworkDefaultDoesNotChangeStoredJobs(t *testing.T) {
	const port, sysctl = "network {\n port \"http\" {}\n}", `sysctl = { "net.core.somaxconn" = "1024" }`
	inBubble(t, Options{Servers: 1, Drivers: []string{"containerd"}}, func(t *testing.T, c *Cluster) {
		ctx, u := t.Context(), networkUser{t, c.Nodes[0].API}
		u.run(containerJob(t, "tuned", "", sysctl), true, false, state.NetworkBridge)
		u.run(containerJob(t, "explicit", `network { mode = "host" }`, ""), true, false, state.NetworkHost)

		u.setDefault(state.NetworkHost)
		u.run(u.inspect("tuned"), false, false, state.NetworkBridge)
		if err := c.Run(c.Nodes[0], containerJob(t, "other", "", sysctl)); err == nil {
			t.Error("a container on the host network was allowed to set a net.* sysctl")
		}
		files := []*state.Job{containerJob(t, "bare", "", ""), containerJob(t, "ports", port, "")}
		for _, file := range files {
			u.run(file, true, true, state.NetworkHost)
			u.run(file, false, true, state.NetworkHost)
		}

		u.setDefault(state.NetworkBridge)
		u.run(u.inspect("bare"), false, true, state.NetworkHost)
		u.run(u.inspect("ports"), false, false, state.NetworkHost)
		for _, file := range files {
			if _, err := u.c.ScaleJob(ctx, file.ID, "g", 2, api.WriteOptions{}); err != nil {
				t.Fatal(err)
			}
			u.wantMode(file.ID, state.NetworkHost)
			file.TaskGroups[0].Count = 2
			plan, err := u.c.PlanJob(ctx, file, api.QueryOptions{})
			if err != nil {
				t.Fatal(err)
			}
			if diff, _ := json.Marshal(plan.Diff); !strings.Contains(string(diff), state.NetworkBridge) {
				t.Errorf("the plan of %s does not show the new mode: %s", file.ID, diff)
			}
			u.run(file, true, false, state.NetworkBridge)
			u.run(file, false, false, state.NetworkBridge)
			if _, err := u.c.RevertJob(ctx, file.ID, 0, nil, api.WriteOptions{}); err != nil {
				t.Fatal(err)
			}
			u.wantMode(file.ID, state.NetworkHost)
		}
	})
}
