package apiserver

import (
	"strings"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
)

func nodeHandlers() handlers {
	return handlers{
		"client.metadata.read":  respond(readNodeMetadata),
		"client.metadata.apply": withBody(applyNodeMetadata),

		"node.list":        read(listNodes, watchNodes),
		"node.read":        read(readNode, watchNode),
		"node.allocations": read(listNodeAllocs, watchNode),
		"node.eligibility": withBody(setEligibility),
		"node.relay":       withBody(approveRelay),
		"node.drain":       withBody(drainNode),
		"node.lost":        respond(declareLost),
		"node.why":         read(explainNode, nil),
	}
}

func listNodes(c *call, snap *state.Snapshot) ([]api.NodeListItem, error) {
	return page(c, snap.PresentNodesByPrefix(c.opts.prefix), nodeKeyOf,
		func(n *state.Node) api.NodeListItem { return nodeListItem(snap, n) })
}

func readNode(c *call, snap *state.Snapshot) (*api.NodeView, error) {
	n := snap.Node(c.id())
	if n == nil {
		return nil, errNodeNotFound(c.id())
	}
	return nodeView(snap, c.grant.visibleNode(snap, n)), nil
}

func errNodeNotFound(id string) *api.Error {
	return api.NewError(api.CodeNotFound, "list them with `drover node status` or GET /v1/nodes",
		"node %s not found", id)
}

func listNodeAllocs(c *call, snap *state.Snapshot) ([]api.AllocListItem, error) {
	if snap.Node(c.id()) == nil {
		return nil, errNodeNotFound(c.id())
	}
	rows := filtered(byAllocID(snap.AllocsByNode(c.id())), func(a *state.Alloc) bool {
		named := c.query.Has("namespace")
		return strings.HasPrefix(a.ID, c.opts.prefix) && (!named && c.canSeeAlloc(a) || c.inNamespace(a))
	})
	return page(c, rows, allocKeyOf, c.allocItem(snap))
}

func setEligibility(c *call, req *api.EligibilityRequest) (*api.WriteResponse, error) {
	if req.NodeID != "" && req.NodeID != c.id() {
		return nil, api.NewError(api.CodeInvalid, "", "node %s in the path does not match %s in the request body",
			c.id(), req.NodeID)
	}
	if req.Eligibility != state.NodeEligible && req.Eligibility != state.NodeIneligible {
		return nil, api.NewError(api.CodeInvalid, "",
			"invalid eligibility %q: expected %q or %q", req.Eligibility, state.NodeEligible, state.NodeIneligible)
	}
	return c.commit(state.SetEligibility{
		RequestID: c.requestID, NodeID: c.id(), Eligibility: req.Eligibility, Time: c.s.b.Now(),
	})
}

func approveRelay(c *call, req *api.RelayRequest) (*api.WriteResponse, error) {
	return c.commit(state.ApproveRelay{
		RequestID: c.requestID, NodeID: c.id(), Approved: req.Approved, Time: c.s.b.Now(),
	})
}

// maxDrainMeta limits the size of a drain's metadata, which is stored with the node.
const maxDrainMeta = 4 << 10

func drainNode(c *call, req *api.DrainRequest) (*api.DrainResponse, error) {
	if req.NodeID != "" && req.NodeID != c.id() {
		return nil, api.NewError(api.CodeInvalid, "", "node %s in the path does not match %s in the request body",
			c.id(), req.NodeID)
	}
	size := 0
	for k, v := range req.Meta {
		size += len(k) + len(v)
	}
	if size > maxDrainMeta {
		return nil, api.NewError(api.CodeInvalid, "", "Meta has %d bytes, the limit is %d", size, maxDrainMeta)
	}
	if err := c.checkDrainKeepsData(req.DrainSpec); err != nil {
		return nil, err
	}
	if req.DryRun {
		return planDrain(c, req.DrainSpec)
	}
	if err := c.checkDrainMoves(req); err != nil {
		return nil, err
	}

	cmd := state.SetDrain{RequestID: c.requestID, NodeID: c.id(), KeepIneligible: !req.MarkEligible, Time: c.s.b.Now()}
	if spec := req.DrainSpec; spec != nil {
		cmd.Drain = &state.Drain{IgnoreSystemJobs: spec.IgnoreSystemJobs, Meta: req.Meta}
		cmd.KeepIneligible = false
		if spec.Deadline != 0 {
			cmd.Drain.Deadline = c.clusterNow(c.s.b.State.Snapshot()) + int64(max(0, spec.Deadline))
		}
	}
	done, err := c.commit(cmd)
	if err != nil {
		return nil, err
	}
	return &api.DrainResponse{WriteResponse: *done}, nil
}

func planDrain(c *call, spec *api.DrainSpec) (*api.DrainResponse, error) {
	if spec == nil {
		return nil, api.NewError(api.CodeInvalid, `send {"DrainSpec": {}, "DryRun": true}`,
			"a dry run requires a DrainSpec")
	}
	snap := c.s.b.State.Snapshot()
	plan, err := c.drainPlan(snap, spec)
	if err != nil {
		return nil, err
	}

	c.index = snap.Index()
	return &api.DrainResponse{Plan: plan, WriteResponse: api.WriteResponse{Index: c.index, RequestID: c.requestID}}, nil
}

// drainPlan returns the plan of a drain as the caller may see it.
func (c *call) drainPlan(snap *state.Snapshot, spec *api.DrainSpec) (*state.DrainPlan, error) {
	drain := state.Drain{IgnoreSystemJobs: spec.IgnoreSystemJobs}
	plan := c.s.b.Decider.PlanDrain(snap, c.id(), drain, c.clusterNow(snap))
	if plan == nil {
		return nil, errNodeNotFound(c.id())
	}

	c.redactDrainPlan(plan)
	return plan, nil
}

func declareLost(c *call) (*api.WriteResponse, error) {
	return c.commit(state.DeclareNodeLost{RequestID: c.requestID, NodeID: c.id(), Time: c.s.b.Now()})
}

func explainNode(c *call, snap *state.Snapshot) (*state.NodeExplanation, error) {
	e := c.s.b.Decider.ExplainNode(snap, c.id(), c.clusterNow(snap))
	if e == nil {
		return nil, errNodeNotFound(c.id())
	}
	c.redactNodeExplanation(e)
	return e, nil
}

// MetadataOwner is an Owner whose node metadata can be changed while it runs.
type MetadataOwner interface {
	// Metadata returns the node's metadata.
	Metadata() *api.NodeMetadata
	// ApplyMetadata sets the given keys, and removes those whose value is nil.
	ApplyMetadata(changes map[string]*string) error
}

func (c *call) metadataOwner() (MetadataOwner, error) {
	owner, ok := c.s.b.Owner.(MetadataOwner)
	if !ok {
		return nil, api.NewError(api.CodeUnavailable, "select a node with node_id=",
			"this agent does not run allocations")
	}
	return owner, nil
}

func readNodeMetadata(c *call) (*api.NodeMetadata, error) {
	owner, err := c.metadataOwner()
	if err != nil {
		return nil, err
	}
	return owner.Metadata(), nil
}

func applyNodeMetadata(c *call, req *api.NodeMetadataRequest) (*api.NodeMetadata, error) {
	owner, err := c.metadataOwner()
	if err != nil {
		return nil, err
	}
	if len(req.Meta) == 0 {
		return nil, api.NewError(api.CodeInvalid, `send {"Meta": {"rack": "r1"}}`, "Meta is required")
	}
	if err := owner.ApplyMetadata(req.Meta); err != nil {
		return nil, err
	}
	return owner.Metadata(), nil
}
