package api

import (
	"cmp"
	"context"
	"net/url"
	"reflect"

	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/state/cause"
)

// ServicesOfNamespace lists the services of one namespace. The field names match Nomad's.
type ServicesOfNamespace struct {
	Namespace string
	Services  []ServiceListItem
}

// ServiceListItem is an entry in a list of services.
type ServiceListItem struct {
	Namespace   string
	ServiceName string
	Tags        []string // union of the tags of its allocations
	Address     string   // virtual IP, which stays the same as allocations are replaced
	Ports       []int    // ports on the virtual IP
	Serving     int      // number of ready allocations
	Allocations int      // number of allocations that are ready or should be
	Missing     int      // number of allocations that should be ready but are not
	Jobs        []string // jobs that provide the service
	AllowFrom   []string `json:",omitempty"` // clients allowed by network.allow_from; empty allows all
	Sleeping    bool     `json:",omitempty"` // it has no ready allocation, because it is scaled to zero
	Isolated    bool     `json:",omitempty"` // an allocation without allow_from rejects other namespaces
	Unisolated  bool     `json:",omitempty"` // the namespace is isolated, but that cannot be enforced for an allocation
	// Stranded is the number of ready allocations on nodes that are disconnected or isolated.
	Stranded int `json:",omitempty"`
	// Failovers lists the ports that have a failover and no ready allocation in this region.
	Failovers []ServiceFailover `json:",omitempty"`
	// OnNetworks is set if the networks of a Compose project decide who may connect; see ServiceAccess.
	OnNetworks bool `json:",omitempty"`
}

// ServiceFailover tells where the traffic of a service port goes.
type ServiceFailover struct {
	Port        int
	Region      string // "" if no other region has a ready endpoint
	Unreachable bool   `json:",omitempty"` // the servers of Region do not respond
	Blocked     bool   `json:",omitempty"` // a node reports that it cannot send traffic to Region
	// Stranded is set if the port has ready endpoints, but only on nodes that are disconnected or isolated.
	Stranded bool `json:",omitempty"`
	// Doubtful is set if Region has only preview canaries, or endpoints on nodes that are disconnected or isolated.
	Doubtful bool `json:",omitempty"`
}

// ServiceAccess explains the connections of one group that provides a service.
type ServiceAccess struct {
	Job, Group string
	// Networks lists the Compose networks whose services may connect. It is empty outside a closed project.
	Networks  []string       `json:",omitempty"`
	AllowJobs []state.JobKey `json:",omitempty"` // other jobs that may connect
	Internal  bool           `json:",omitempty"` // it connects only to the services on its networks
	// NoOutbound is set if it cannot reach the outside, because the cluster is passive.
	NoOutbound bool `json:",omitempty"`

	// Refused lists the groups that cannot connect, among the running jobs that the caller may read.
	Refused []RefusedCaller `json:",omitempty"`
	More    int             `json:",omitempty"` // number of those that are omitted

	// Denied lists its published ports to which the firewall of a host has denied a connection in the last hour.
	Denied []DeniedPort `json:",omitempty"`
}

// DeniedPort is a published port to which a rule of the host's firewall has denied a connection.
type DeniedPort struct {
	Node     string // its name
	Port     int
	Protocol string // state.PortTCP or state.PortUDP
}

// RefusedCaller is a group whose connections to a service are refused.
type RefusedCaller struct {
	Namespace, Job, Group string
	Cause                 cause.Code // NoSharedNetwork, InternalNetwork, NotListed or OtherNamespace

	Line  string // the line that would allow it
	Where string // the place for that line
}

func serviceRoutes() []Route {
	return []Route{
		{
			Name: "service.list", Method: get, Path: "/v1/services",
			Capability: CapReadJob, Scope: ScopeFilter, Where: AtLeader, Stale: true, Blocking: true, List: true,
			Response: reflect.TypeFor[[]ServicesOfNamespace](), Doc: "list services, by namespace",
		},
		{
			Name: "service.read", Method: get, Path: "/v1/service/{id}",
			Capability: CapReadJob, Scope: ScopeNamespace, Where: AtLeader, Stale: true, Blocking: true, List: true,
			Query:    []string{"all", "choose"},
			Response: reflect.TypeFor[[]state.ServiceRegistration](),
			Doc:      "list the ready allocations of a service; ?all includes the others and why they are not ready",
		},
		{
			Name: "service.access", Method: get, Path: "/v1/service/{id}/access",
			Capability: CapReadJob, Scope: ScopeNamespace, Where: AtLeader, Stale: true,
			Response: reflect.TypeFor[[]ServiceAccess](),
			Doc:      "list the jobs whose connections a service refuses, and the lines that would allow them",
		},
		{
			Name: "alloc.services", Method: get, Path: "/v1/allocation/{id}/services",
			Capability: CapReadJob, Scope: ScopeObject, Where: AtLeader, Stale: true, Blocking: true,
			Query:    []string{"all"},
			Response: reflect.TypeFor[[]state.ServiceRegistration](),
			Doc:      "list the ready services of an allocation; ?all includes the others and why they are not ready",
		},
		{
			Name: "name.read", Method: get, Path: "/v1/name/{id}",
			Capability: CapReadJob, Scope: ScopeNamespace, Where: AtLeader, Stale: true,
			Response: reflect.TypeFor[[]state.NameMeaning](),
			Doc:      "resolve a DNS name as allocations in the namespace would, and list the service's other names",
		},
	}
}

// Services returns one page of services.
func (c *Client) Services(ctx context.Context, q QueryOptions) ([]ServicesOfNamespace, QueryMeta, error) {
	return readInto[[]ServicesOfNamespace](ctx, c, "service.list", "", q, nil)
}

// Service returns one page of a service's ready allocations. If all is set, it includes the others and why they are not
// ready.
func (c *Client) Service(
	ctx context.Context, name string, all bool, q QueryOptions,
) ([]state.ServiceRegistration, QueryMeta, error) {
	return readInto[[]state.ServiceRegistration](ctx, c, "service.read", name, q, allQuery(all))
}

// ServiceAccess explains who can connect to the groups of a service.
func (c *Client) ServiceAccess(ctx context.Context, name string, q QueryOptions) ([]ServiceAccess, QueryMeta, error) {
	return readInto[[]ServiceAccess](ctx, c, "service.access", name, q, nil)
}

// AllocationServices returns the ready services of an allocation. If all is set, it includes the others and why they
// are not ready.
func (c *Client) AllocationServices(
	ctx context.Context, id string, all bool, q QueryOptions,
) ([]state.ServiceRegistration, QueryMeta, error) {
	return readInto[[]state.ServiceRegistration](ctx, c, "alloc.services", id, q, allQuery(all))
}

// Name resolves a DNS name as allocations in the namespace would. The result is followed by the other names of the same
// service.
func (c *Client) Name(ctx context.Context, name string, q QueryOptions) ([]state.NameMeaning, QueryMeta, error) {
	return readInto[[]state.NameMeaning](ctx, c, "name.read", name, q, nil)
}

func allQuery(all bool) url.Values {
	if !all {
		return nil
	}
	return url.Values{"all": {"true"}}
}

// FindService returns the service with the given name, in the client's namespace unless q specifies one.
func (c *Client) FindService(ctx context.Context, name string, q QueryOptions) (ServiceListItem, error) {
	q.Prefix = name
	lists, _, err := c.Services(ctx, q)
	if err != nil {
		return ServiceListItem{}, err
	}
	for _, list := range lists {
		for _, s := range list.Services {
			if s.ServiceName == name {
				return s, nil
			}
		}
	}
	return ServiceListItem{}, NewError(CodeNotFound, "list them with `drover service list`",
		"service %s not found in namespace %s", name, cmp.Or(q.Namespace, c.cfg.Namespace, DefaultNamespace))
}
