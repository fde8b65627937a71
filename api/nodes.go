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

// RelayRequest approves a node as a relay between sites, or withdraws the approval.
type RelayRequest struct {
	Approved bool
}

// DrainRequest starts or cancels the drain of a node.
type DrainRequest struct {
	NodeID       string            `json:",omitempty"` // if set, must match the path
	DrainSpec    *DrainSpec        // nil cancels the drain
	MarkEligible bool              // when canceling, make the node eligible for scheduling
	Meta         map[string]string `json:",omitempty"` // stored with the drain; "message" is displayed
	DryRun       bool              `json:",omitempty"` // only report what the drain would do

	// AllowMoves is the consent to state.DrainPlan.Moves. Without it, such a drain is refused with the cause "moves".
	AllowMoves bool `json:",omitempty"`
}

// DrainResponse is the response to a DrainRequest.
type DrainResponse struct {
	WriteResponse
	Plan *state.DrainPlan `json:",omitempty"` // set for a dry run
}

// DrainSpec configures the drain of a node.
type DrainSpec struct {
	Deadline         time.Duration // when to stop remaining allocations; 0 for never, negative for immediately
	IgnoreSystemJobs bool          // leave the allocations of system jobs running
}

// NodeListItem is an entry in a list of nodes.
type NodeListItem struct {
	ID                    string
	Name                  string
	Datacenter            string
	NodePool              string
	NodeClass             string
	Region                string
	Address               string // the address that host-mode ports are bound to
	HTTPAddr              string
	Version               string `json:",omitempty"`
	OS                    string `json:",omitempty"` // operating system and version
	Status                string
	StatusDescription     string
	StatusUpdatedAt       int64 // nanoseconds since the Unix epoch
	SchedulingEligibility string
	Drain                 bool // the node is draining
	Drivers               map[string]state.DriverInfo
	Resources             state.NodeResources
	Allocated             state.AllocResources // reserved by its allocations
	Allocs                int                  // number of allocations that reserve resources
	FreeCPU               int                  // unreserved CPU in MHz
	FreeMB                int                  // unreserved memory in MiB
	CreateIndex           uint64
	ModifyIndex           uint64

	Site          string `json:",omitempty"` // empty for the default site
	PublicAddress string `json:",omitempty"`
}

// NodeView is a node with its allocated resources.
type NodeView struct {
	*state.Node
	Drain     bool                 // the node is draining; see DrainStrategy
	Allocated state.AllocResources // reserved by its allocations
	Allocs    int                  // number of allocations that reserve resources
}

// NodeMetadata is the metadata of a node, which constraints refer to as ${meta.KEY}.
type NodeMetadata struct {
	Meta    map[string]string  // the effective values
	Dynamic map[string]*string // set through the API; nil hides a static key
	Static  map[string]string  // from the agent's configuration
}

// NodeMetadataRequest changes the dynamic metadata of a node. Keys that it omits are unchanged.
type NodeMetadataRequest struct {
	Meta map[string]*string // nil removes the key
}

// nodeMetadataRoutes returns the routes of the metadata that an agent stores for its own node.
func nodeMetadataRoutes() []Route {
	return []Route{
		{
			Name: "client.metadata.read", Method: get, Path: "/v1/client/metadata",
			Capability: CapNodeRead, Where: AtAgent,
			Response: reflect.TypeFor[NodeMetadata](), Doc: "read the static and dynamic metadata of a node",
		},
		{
			Name: "client.metadata.apply", Method: put, Path: "/v1/client/metadata",
			Capability: CapNodeWrite, Where: AtAgent, Retry: true,
			Request: reflect.TypeFor[NodeMetadataRequest](), Response: reflect.TypeFor[NodeMetadata](),
			Doc: "set or remove metadata of a node without restarting its agent",
		},
	}
}

func nodeRoutes() []Route {
	return []Route{
		{
			Name: "node.list", Method: get, Path: "/v1/nodes",
			Capability: CapNodeRead, Where: AtLeader, Stale: true, Blocking: true, List: true,
			Response: reflect.TypeFor[[]NodeListItem](), Doc: "list nodes with their total and allocated resources",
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
			Name: "node.relay", Method: put, Path: "/v1/node/{id}/relay",
			Capability: CapOperatorWrite, Where: AtLeader, Write: true, Retry: true,
			Request: reflect.TypeFor[RelayRequest](), Response: reflect.TypeFor[WriteResponse](),
			Doc: "approve a public worker as a relay between sites, or withdraw the approval",
		},
		{
			Name: "node.drain", Method: put, Path: "/v1/node/{id}/drain",
			Capability: CapNodeWrite, Where: AtLeader, Write: true, Retry: true,
			Request: reflect.TypeFor[DrainRequest](), Response: reflect.TypeFor[DrainResponse](),
			Doc: "start or cancel the drain of a node; DryRun reports where allocations would move",
		},
		{
			Name: "node.lost", Method: put, Path: "/v1/node/{id}/lost",
			Capability: CapNodeWrite, Where: AtLeader, Write: true, Retry: true,
			Response: reflect.TypeFor[WriteResponse](),
			Doc:      "declare a node lost, which replaces its allocations immediately",
		},
		{
			Name: "node.why", Method: get, Path: "/v1/node/{id}/why",
			Capability: CapNodeRead, Scope: ScopeFilter, Where: AtLeader, Stale: true, Concurrency: 16,
			Response: reflect.TypeFor[state.NodeExplanation](),
			Doc:      "explain what still fits on a node: free resources, blocked jobs and capacity per task group",
		},
	}
}

// Nodes returns one page of nodes.
func (c *Client) Nodes(ctx context.Context, q QueryOptions) ([]NodeListItem, QueryMeta, error) {
	return readInto[[]NodeListItem](ctx, c, "node.list", "", q, nil)
}

// Node reads a node.
func (c *Client) Node(ctx context.Context, id string, q QueryOptions) (*NodeView, QueryMeta, error) {
	return readInto[*NodeView](ctx, c, "node.read", id, q, nil)
}

// NodeAllocations returns one page of a node's allocations. It covers all namespaces unless q specifies one.
func (c *Client) NodeAllocations(ctx context.Context, id string, q QueryOptions) ([]AllocListItem, QueryMeta, error) {
	q.Namespace = cmp.Or(q.Namespace, AllNamespaces)
	return readInto[[]AllocListItem](ctx, c, "node.allocations", id, q, nil)
}

// SetEligibility enables scheduling on a node (state.NodeEligible) or disables it (state.NodeIneligible).
func (c *Client) SetEligibility(ctx context.Context, id, eligibility string, w WriteOptions) (*WriteResponse, error) {
	return writeInto[WriteResponse](ctx, c, "node.eligibility", id, w, nil,
		EligibilityRequest{NodeID: id, Eligibility: eligibility})
}

// ApproveRelay sets whether a public worker may relay pod traffic between sites, which lets it read that traffic.
func (c *Client) ApproveRelay(ctx context.Context, id string, approved bool, w WriteOptions) (*WriteResponse, error) {
	return writeInto[WriteResponse](ctx, c, "node.relay", id, w, nil, RelayRequest{Approved: approved})
}

// DrainNode migrates all allocations off a node. NodeView.Drain is true until they have stopped. A request without a
// DrainSpec cancels the drain.
func (c *Client) DrainNode(ctx context.Context, id string, req DrainRequest, w WriteOptions) (*WriteResponse, error) {
	return writeInto[WriteResponse](ctx, c, "node.drain", id, w, nil, req)
}

// PlanDrain reports what a drain would do to a node's allocations, without changing anything.
func (c *Client) PlanDrain(ctx context.Context, id string, spec DrainSpec) (*state.DrainPlan, error) {
	out, err := writeInto[DrainResponse](ctx, c, "node.drain", id, WriteOptions{}, nil,
		DrainRequest{DrainSpec: &spec, DryRun: true})
	if err != nil {
		return nil, err
	}
	return out.Plan, nil
}

// DeclareNodeLost declares a node lost, which replaces its allocations immediately.
func (c *Client) DeclareNodeLost(ctx context.Context, id string, w WriteOptions) (*WriteResponse, error) {
	return writeInto[WriteResponse](ctx, c, "node.lost", id, w, nil, nil)
}

// FindNode returns the node whose ID equals prefix, else the node with that name, else the only node whose ID starts
// with prefix.
func (c *Client) FindNode(ctx context.Context, prefix string, q QueryOptions) (NodeListItem, error) {
	q.Prefix, q.PerPage = prefix, 50
	items, meta, err := c.Nodes(ctx, q)
	if err != nil {
		return NodeListItem{}, err
	}
	if len(items) == 0 || items[0].ID != prefix { // a name such as db1 can also be a prefix of another node's ID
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
	return uniqueMatch("node", prefix, meta.NextToken != "", items, func(n NodeListItem) string { return n.ID })
}

// ExplainNode explains what still fits on a node.
func (c *Client) ExplainNode(
	ctx context.Context, id string, q QueryOptions,
) (*state.NodeExplanation, QueryMeta, error) {
	return readInto[*state.NodeExplanation](ctx, c, "node.why", id, q, nil)
}
