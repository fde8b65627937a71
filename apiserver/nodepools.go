package apiserver

import (
	"strings"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
)

func nodePoolHandlers() handlers {
	return handlers{
		"node-pool.list":   read(listNodePools, watchPools),
		"node-pool.put":    withBody(putNodePool),
		"node-pool.read":   read(readNodePool, watchPools),
		"node-pool.delete": respond(deleteNodePool),
		"node-pool.nodes":  read(listPoolNodes, watchNodes),
		"node-pool.jobs":   read(listPoolJobs, watchPoolJobs),
	}
}

func nodePoolView(snap *state.Snapshot, p *state.NodePool) api.NodePoolView {
	v := api.NodePoolView{
		Name: p.Name, Description: p.Description, Meta: p.Meta, SchedulerConfiguration: p.SchedulerConfiguration,
		BuiltIn:     p.BuiltIn(),
		CreateIndex: p.CreateIndex, ModifyIndex: p.ModifyIndex,
	}
	for n := range snap.PresentNodes() {
		if inPool(p.Name, n.NodePool) {
			v.Nodes++
		}
	}
	for j := range snap.Jobs() {
		if state.PoolOf(j.NodePool) == p.Name && snap.JobStatus(j) != state.JobStatusDead {
			v.Jobs++
		}
	}
	return v
}

// inPool reports whether a node in nodePool belongs to pool, which may be the "all" pool.
func inPool(pool, nodePool string) bool {
	return pool == state.NodePoolAll || state.PoolOf(nodePool) == pool
}

func errPoolNotFound(name string) *api.Error {
	return api.NewError(api.CodeNotFound, "list them with `drover node pool list` or GET /v1/node/pools",
		"node pool %s not found", name)
}

func poolKeyOf(p *state.NodePool) string { return p.Name }

func listNodePools(c *call, snap *state.Snapshot) ([]api.NodePoolView, error) {
	rows := filtered(snap.NodePools(), func(p *state.NodePool) bool { return strings.HasPrefix(p.Name, c.opts.prefix) })
	return page(c, rows, poolKeyOf, func(p *state.NodePool) api.NodePoolView { return nodePoolView(snap, p) })
}

func readNodePool(c *call, snap *state.Snapshot) (*api.NodePoolView, error) {
	p := snap.NodePool(c.id())
	if p == nil {
		return nil, errPoolNotFound(c.id())
	}
	v := nodePoolView(snap, p)
	return &v, nil
}

func listPoolNodes(c *call, snap *state.Snapshot) ([]api.NodeListItem, error) {
	if snap.NodePool(c.id()) == nil {
		return nil, errPoolNotFound(c.id())
	}
	rows := filtered(snap.PresentNodesByPrefix(c.opts.prefix),
		func(n *state.Node) bool { return inPool(c.id(), n.NodePool) })
	return page(c, rows, nodeKeyOf, func(n *state.Node) api.NodeListItem { return nodeListItem(snap, n) })
}

// listPoolJobs lists the jobs in a pool, across all namespaces unless the request specifies one.
func listPoolJobs(c *call, snap *state.Snapshot) ([]api.JobListItem, error) {
	if snap.NodePool(c.id()) == nil {
		return nil, errPoolNotFound(c.id())
	}
	namespace := api.AllNamespaces
	if c.query.Has("namespace") {
		namespace = c.opts.namespace
	}
	rows := filtered(snap.JobsByPrefix(namespace, c.opts.prefix),
		func(j *state.Job) bool { return state.PoolOf(j.NodePool) == c.id() && c.canSee(j.Namespace) })
	return page(c, rows, jobKeyOf, c.jobItem(snap))
}

func putNodePool(c *call, p *state.NodePool) (*api.WriteResponse, error) {
	if err := p.Validate(); err != nil {
		return nil, api.NewError(api.CodeInvalid, "", "node pool %q: %s", p.Name, err)
	}
	return c.commit(state.UpsertNodePool{RequestID: c.requestID, Pool: p, Time: c.s.b.Now()})
}

func deleteNodePool(c *call) (*api.WriteResponse, error) {
	return c.commit(state.DeleteNodePool{RequestID: c.requestID, Name: c.id(), Time: c.s.b.Now()})
}

// watchPools waits for a change to the pools or to their nodes and jobs.
func watchPools(*call) watchFor {
	return watchFor{
		keys: []state.Key{state.KeyNodePools(), state.KeyNodes(), state.KeyJobs(), state.KeyAllocs()},
		changed: func(snap *state.Snapshot, since uint64) bool {
			for range snap.NodesDirtySince(since) {
				return true
			}
			return snap.NodePoolsIndex() > since || anyJobChanged(snap, since, api.AllNamespaces)
		},
	}
}

// watchPoolJobs waits for a change to any job, because a job may have left the pool.
func watchPoolJobs(*call) watchFor {
	return watchFor{
		keys:    []state.Key{state.KeyJobs(), state.KeyAllocs(), state.KeyNodes()},
		changed: func(snap *state.Snapshot, since uint64) bool { return anyJobChanged(snap, since, api.AllNamespaces) },
	}
}
