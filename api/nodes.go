package api

import (
	"cmp"
	"context"
	"fmt"
	"reflect"
	"slices"
	"time"

	"github.com/drover-io/drover/state"
)

// EligibilityRequest enables or disables scheduling on a node.
type EligibilityRequest struct {
	NodeID      string `json:",omitempty"` // if set, must match the path
	Eligibility string // state.NodeEligible or state.NodeIneligible
}

// DrainRequest begins or ends the drain of a node.
type DrainRequest struct {
	NodeID       string            `json:",omitempty"` // if set, must match the path
	DrainSpec    *DrainSpec        // none ends the drain
	MarkEligible bool              // without a DrainSpec: let the node take new allocations
	Meta         map[string]string `json:",omitempty"` // kept with the drain; "message" is shown
	DryRun       bool              `json:",omitempty"` // change nothing, and answer what the DrainSpec would do
}

// DrainResponse is the answer to a DrainRequest.
type DrainResponse struct {
	WriteResponse
	Plan *state.DrainPlan `json:",omitempty"` // of a dry run
}

// DrainSpec says how a node is to be emptied.
type DrainSpec struct {
	Deadline         time.Duration // after which what is left is stopped; 0 for never, negative for at once
	IgnoreSystemJobs bool          // their allocations stay
}

// NodeListItem is one node of a list.
type NodeListItem struct {
	ID                    string
	Name                  string
	Datacenter            string
	NodePool              string
	NodeClass             string
	Region                string
	Address               string // that host-mode ports are bound to
	HTTPAddr              string
	Version               string `json:",omitempty"`
	OS                    string `json:",omitempty"` // operating system and version
	Status                string
	StatusDescription     string
	StatusUpdatedAt       int64 // nanoseconds since the Unix epoch
	SchedulingEligibility string
	Drain                 bool // it is being emptied
	Drivers               map[string]state.DriverInfo
	Resources             state.NodeResources
	Allocated             state.AllocResources // held by its allocations
	Allocs                int                  // that hold resources
	FreeCPU               int                  // MHz that nothing holds
	FreeMB                int                  // MiB of memory that nothing holds
	CreateIndex           uint64
	ModifyIndex           uint64
}

// NodeView is a node with what its allocations hold.
type NodeView struct {
	*state.Node
	Drain     bool                 // it is being emptied; DrainStrategy says how
	Allocated state.AllocResources // held by its allocations
	Allocs    int                  // that hold resources
}

func nodeRoutes() []Route {
	return []Route{
		{
			Name: "node.list", Method: get, Path: "/v1/nodes",
			Capability: CapNodeRead, Where: AtLeader, Stale: true, Blocking: true, List: true,
			Response: reflect.TypeFor[[]NodeListItem](), Doc: "list nodes with their resources and what is allocated",
		},
		{
			Name: "node.read", Method: get, Path: "/v1/node/{id}",
			Capability: CapNodeRead, Where: AtLeader, Stale: true, Blocking: true,
			Response: reflect.TypeFor[NodeView](), Doc: "read a node",
		},
		{
			Name: "node.allocations", Method: get, Path: "/v1/node/{id}/allocations",
			Capability: CapNodeRead, Scope: ScopeFilter, Where: AtLeader, Stale: true, Blocking: true, List: true,
			Query: []string{"resources"}, Response: reflect.TypeFor[[]AllocListItem](),
			Doc: "list the allocations of a node",
		},
		{
			Name: "node.eligibility", Method: put, Path: "/v1/node/{id}/eligibility",
			Capability: CapNodeWrite, Where: AtLeader, Write: true, Retry: true,
			Request: reflect.TypeFor[EligibilityRequest](), Response: reflect.TypeFor[WriteResponse](),
			Doc: "enable or disable scheduling on a node",
		},
		{
			Name: "node.drain", Method: put, Path: "/v1/node/{id}/drain",
			Capability: CapNodeWrite, Where: AtLeader, Write: true, Retry: true,
			Request: reflect.TypeFor[DrainRequest](), Response: reflect.TypeFor[DrainResponse](),
			Doc: "move all allocations away from a node, or end that; with DryRun say what would move where",
		},
		{
			Name: "node.lost", Method: put, Path: "/v1/node/{id}/lost",
			Capability: CapNodeWrite, Where: AtLeader, Write: true, Retry: true,
			Response: reflect.TypeFor[WriteResponse](),
			Doc:      "declare a node lost: its allocations are replaced at once",
		},
		{
			Name: "node.why", Method: get, Path: "/v1/node/{id}/why",
			Capability: CapNodeRead, Scope: ScopeFilter, Where: AtLeader, Stale: true, Concurrency: 16,
			Response: reflect.TypeFor[state.NodeExplanation](),
			Doc:      "explain what still fits on a node: free resources, blocked jobs, room for each task group",
		},
	}
}

// Nodes lists nodes, one page.
func (c *Client) Nodes(ctx context.Context, q QueryOptions) ([]NodeListItem, QueryMeta, error) {
	return readInto[[]NodeListItem](ctx, c, "node.list", "", q, nil)
}

// Node reads a node.
func (c *Client) Node(ctx context.Context, id string, q QueryOptions) (*NodeView, QueryMeta, error) {
	return readInto[*NodeView](ctx, c, "node.read", id, q, nil)
}

// NodeAllocations lists the allocations of a node, one page, of all namespaces unless the options name one.
func (c *Client) NodeAllocations(ctx context.Context, id string, q QueryOptions) ([]AllocListItem, QueryMeta, error) {
	q.Namespace = cmp.Or(q.Namespace, AllNamespaces)
	return readInto[[]AllocListItem](ctx, c, "node.allocations", id, q, nil)
}

// SetEligibility enables scheduling on a node (state.NodeEligible) or disables it (state.NodeIneligible).
func (c *Client) SetEligibility(ctx context.Context, id, eligibility string, w WriteOptions) (*WriteResponse, error) {
	return writeInto[WriteResponse](ctx, c, "node.eligibility", id, w, nil,
		EligibilityRequest{NodeID: id, Eligibility: eligibility})
}

// DrainNode moves all allocations away from a node; its NodeView.Drain is true until they have ended. Without a
// DrainSpec it ends that.
func (c *Client) DrainNode(ctx context.Context, id string, req DrainRequest, w WriteOptions) (*WriteResponse, error) {
	return writeInto[WriteResponse](ctx, c, "node.drain", id, w, nil, req)
}

// PlanDrain says what a drain would do to the allocations of a node, and changes nothing.
func (c *Client) PlanDrain(ctx context.Context, id string, spec DrainSpec) (*state.DrainPlan, error) {
	out, err := writeInto[DrainResponse](ctx, c, "node.drain", id, WriteOptions{}, nil,
		DrainRequest{DrainSpec: &spec, DryRun: true})
	if err != nil {
		return nil, err
	}
	return out.Plan, nil
}

// DeclareNodeLost declares a node lost: its allocations are replaced at once.
func (c *Client) DeclareNodeLost(ctx context.Context, id string, w WriteOptions) (*WriteResponse, error) {
	return writeInto[WriteResponse](ctx, c, "node.lost", id, w, nil, nil)
}

// FindNode reads the node with the ID prefix, the one named prefix, or the only one whose ID begins with it.
func (c *Client) FindNode(ctx context.Context, prefix string, q QueryOptions) (NodeListItem, error) {
	q.Prefix, q.PerPage = prefix, 50
	items, meta, err := c.Nodes(ctx, q)
	if err != nil {
		return NodeListItem{}, err
	}
	if len(items) == 0 || items[0].ID != prefix { // a name like db1 may be the beginning of another node's ID
		q.Prefix, q.PerPage = "", 0
		if len(items) > 0 {
			q.Filter = fmt.Sprintf("Name == %q", prefix)
		}
		all, _, err := All(ctx, c.Nodes, q)
		if err != nil {
			return NodeListItem{}, err
		}
		all = slices.DeleteFunc(all, func(n NodeListItem) bool { return n.Name != prefix })
		if len(all) > 0 {
			items = all
		}
	}
	return unique("node", prefix, meta.NextToken != "", items, func(n NodeListItem) string { return n.ID })
}

// ExplainNode explains what still fits on a node.
func (c *Client) ExplainNode(
	ctx context.Context, id string, q QueryOptions,
) (*state.NodeExplanation, QueryMeta, error) {
	return readInto[*state.NodeExplanation](ctx, c, "node.why", id, q, nil)
}
