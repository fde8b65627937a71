package operator

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/internal/wording"
)

const (
	// debugConcurrency is the number of agents that are queried concurrently. The agent that forwards the requests
	// serves only this many profiles at a time.
	debugConcurrency = 4
	// maxDebugJobs limits the number of job specifications in a bundle.
	maxDebugJobs = 500
)

// bundleCollector collects the contents of a bundle.
type bundleCollector struct {
	debugOptions
	app     *cli.App
	client  *api.Client
	bundle  *bundle
	started time.Time

	mu      sync.Mutex
	reached int
}

// collect collects all data. It records errors in the bundle.
func (g *bundleCollector) collect(ctx context.Context) {
	members := g.collectCluster(ctx)
	var group errgroup.Group
	group.SetLimit(debugConcurrency)
	for _, m := range members {
		group.Go(func() error {
			g.collectAgent(ctx, m)
			return nil
		})
	}
	_ = group.Wait() // each goroutine records its own errors
}

// collectCluster collects the cluster state and returns the agents to query.
func (g *bundleCollector) collectCluster(ctx context.Context) []api.Member {
	g.logProgress("cluster state")
	reqCtx, cancel := context.WithTimeout(ctx, 4*debugRequestTimeout)
	defer cancel()
	c, stale := g.client, api.QueryOptions{Stale: true}
	members, err := c.AgentMembers(reqCtx)
	g.putJSON("cluster/members.json", members, err)
	leader, err := c.StatusLeader(reqCtx)
	g.putJSON("cluster/leader.json", leader, err)
	raft, _, err := c.RaftConfiguration(reqCtx, stale)
	g.putJSON("cluster/raft.json", raft, err)
	guard, err := c.Evictions(reqCtx)
	g.putJSON("cluster/evictions.json", guard, err)
	nodes, err := listAll(reqCtx, c.Nodes, "")
	g.putJSON("cluster/nodes.json", nodes, err)
	allocs, err := listAll(reqCtx, c.Allocations, api.AllNamespaces)
	g.putJSON("cluster/allocations.json", allocs, err)
	jobs, err := listAll(reqCtx, c.Jobs, api.AllNamespaces)
	g.putJSON("cluster/jobs.json", jobs, err)
	if g.jobs {
		g.collectJobSpecs(reqCtx, jobs)
	}
	name, _ := cli.BuildVersion()
	g.putJSON("version.json", name, nil)
	if members == nil {
		return nil
	}
	return g.selectMembers(members.Members)
}

// selectMembers returns the members that --agent selects.
func (g *bundleCollector) selectMembers(members []api.Member) []api.Member {
	if len(g.agents) == 0 {
		return members
	}

	selected := map[string]bool{}
	for _, word := range g.agents {
		found := wording.Matches(word, members, func(m api.Member) (string, string) { return m.ID, m.Name })
		switch len(found) {
		case 0:
			g.bundle.recordError("agents/"+word, fmt.Errorf("no agent matches %q", word))
		case 1:
			selected[found[0].ID] = true
		default:
			g.bundle.recordError("agents/"+word, fmt.Errorf("%d agents match %q; use the full ID", len(found), word))
		}
	}
	return slices.DeleteFunc(slices.Clone(members), func(m api.Member) bool { return !selected[m.ID] })
}

// collectJobSpecs collects up to maxDebugJobs job specifications.
func (g *bundleCollector) collectJobSpecs(ctx context.Context, jobs []api.JobListItem) {
	var out []*api.JobView
	for i, j := range jobs {
		if i == maxDebugJobs {
			g.bundle.recordError("cluster/specifications.json", fmt.Errorf("omitted %d of %d jobs", len(jobs)-i,
				len(jobs)))
			break
		}
		view, _, err := g.client.Job(ctx, j.ID, api.QueryOptions{Namespace: j.Namespace, Stale: true})
		if err != nil {
			g.bundle.recordError("cluster/specifications.json: "+j.ID, err)
			continue
		}
		out = append(out, view)
	}
	g.putJSON("cluster/specifications.json", out, nil)
}

// collectAgent collects the data of one agent.
func (g *bundleCollector) collectAgent(ctx context.Context, m api.Member) {
	dir := "agents/" + fileName(m.Name) + "-" + fileName(cli.ShortID(m.ID, false)) + "/"
	if m.Status != api.MemberAlive && m.Status != api.MemberSuspect {
		g.logProgress("skipped agent %s: %s", m.Name, m.Status)
		g.bundle.recordError(dir, fmt.Errorf("agent %s (%s) at %s is %s", m.Name, m.ID, m.HTTPAddr, m.Status))
		return
	}
	ref := api.AgentRef{Node: m.ID}
	ctx, cancel := context.WithTimeout(ctx, 4*debugRequestTimeout+g.duration)
	defer cancel()
	self, err := g.client.SelfOf(ctx, ref)
	g.putJSON(dir+"self.json", self, err)
	if err != nil {
		g.logProgress("agent %s is unreachable", m.Name)
		return
	}
	health, err := g.client.HealthOf(ctx, ref)
	g.putJSON(dir+"health.json", health, err)
	host, err := g.client.HostStats(ctx, ref)
	g.putJSON(dir+"host.json", host, err)
	r, err := g.client.MetricsOf(ctx, ref, "prometheus")
	g.putStream(dir+"metrics.prom", r, err)
	var wg sync.WaitGroup
	wg.Go(func() { g.collectLog(ctx, dir, ref) })
	if g.profiles {
		g.collectProfiles(ctx, dir, ref)
	}
	wg.Wait()
	r, err = g.client.MetricsOf(ctx, ref, "prometheus")
	g.putStream(dir+"metrics-later.prom", r, err)
	g.mu.Lock()
	g.reached++
	g.mu.Unlock()
	g.logProgress("agent %s", m.Name)
}

// collectLog records an agent's log for --duration.
func (g *bundleCollector) collectLog(ctx context.Context, dir string, ref api.AgentRef) {
	ctx, cancel := context.WithTimeout(ctx, g.duration)
	defer cancel()
	r, err := g.client.Monitor(ctx, ref, api.MonitorRequest{Level: g.level, Follow: true})
	g.putStream(dir+"agent.log", r, err)
}

// collectProfiles collects the goroutine, heap and CPU profiles of an agent.
func (g *bundleCollector) collectProfiles(ctx context.Context, dir string, ref api.AgentRef) {
	r, err := g.client.Profile(ctx, ref, "goroutine", 0, 2)
	g.putStream(dir+"goroutines.txt", r, err)
	r, err = g.client.Profile(ctx, ref, "heap", 0, 0)
	g.putStream(dir+"heap.pprof", r, err)
	r, err = g.client.Profile(ctx, ref, "profile", g.duration, 0)
	g.putStream(dir+"cpu.pprof", r, err)
}
