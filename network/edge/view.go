package edge

import (
	"cmp"
	"net/netip"
	"reflect"
	"slices"
	"strings"

	"github.com/drover-io/drover/ingress/proxy"
	"github.com/drover-io/drover/regions"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/status/netview"
)

// View is the configuration that an edge serves from.
type View struct {
	Table   *state.NetTable       // nil until the node has received one
	Pods    map[netip.Addr]string // the namespace of each pod on the node
	Direct  bool                  // the node has no pod network; see NewZone
	Taken   []int                 // the ports that the node's allocations use
	Certs   []proxy.Pair          // the TLS certificates of the ingress
	Ordered *proxy.Ordered        // the ACME certificates; replaced, never modified
	Trust   []netip.Prefix        // the trusted proxies, which may report the client's address
	Old     bool                  // Table was saved by an earlier agent, so a running edge has a newer one
	Jobs    map[netip.Addr]string // the job ID of each pod on the node
	Agent   Agent

	NodeID      string
	Credentials *regions.Credentials // for traffic between regions; nil keeps those that the edge has

	MaxConnsPerClient int // at each port of the ingress; 0 means no limit

	// Unused means that nothing depends on the edge. If it has never run, it then starts with the first DNS query.
	Unused bool

	wantTraffic bool               // the update to this View requests the traffic counters
	pause       []state.ServiceKey // see update
	refusals    []proxy.Refusal
}

// hasRoutes reports whether any service has an ingress route.
func (v *View) hasRoutes() bool {
	return v != nil && v.Table != nil && slices.ContainsFunc(v.Table.Services,
		func(s state.NetService) bool { return len(s.Routes) > 0 })
}

// update is the difference between two Views, which the agent sends because the table is large and changes often but
// only slightly. Agents and edges of different versions exchange it as JSON, so the field names must not change.
type update struct {
	Rest      *state.NetTable       `json:",omitempty"` // the table without its services; nil if there is no table
	SameNodes bool                  `json:",omitempty"` // Rest omits the unchanged nodes
	Services  []state.NetService    `json:",omitempty"` // new and changed services
	Gone      []string              `json:",omitempty"` // removed services; see serviceKey
	Pods      map[netip.Addr]string `json:",omitempty"`
	Jobs      map[netip.Addr]string `json:",omitempty"`
	Direct    bool                  `json:",omitempty"`
	NewCerts  bool                  `json:",omitempty"`
	Certs     []proxy.Pair          `json:",omitempty"`
	Ordered   *proxy.Ordered        `json:",omitempty"` // nil if unchanged
	Trust     []netip.Prefix        `json:",omitempty"`
	MaxConns  int                   `json:",omitempty"` // View.MaxConnsPerClient
	Doors     []string              `json:",omitempty"` // the sockets that the edge should have
	Count     bool                  `json:",omitempty"` // requests the metrics
	Number    int                   `json:",omitempty"` // the sequence number, which the response echoes
	Files     int                   `json:",omitempty"` // the number of new sockets sent with this update

	SameOwners bool `json:",omitempty"` // Rest omits the unchanged owners
	Traffic    bool `json:",omitempty"` // requests the traffic counters

	SameRegions bool                 `json:",omitempty"` // Rest omits the unchanged regions
	Credentials *regions.Credentials `json:",omitempty"` // nil if unchanged

	Agent    Agent              `json:",omitzero"`
	Pause    []state.ServiceKey `json:",omitempty"` // services to pause before the counters are read
	Refusals []proxy.Refusal    `json:",omitempty"`
}

func serviceKey(s *state.NetService) string { return s.Namespace + "/" + s.Name }

// diff returns the update that turns prev into next.
func diff(prev, next View) update {
	u := update{Pods: next.Pods, Direct: next.Direct, Trust: next.Trust, NewCerts: !reflect.DeepEqual(prev.Certs,
		next.Certs),
		MaxConns: next.MaxConnsPerClient, Jobs: next.Jobs, Traffic: next.wantTraffic,
		Agent: next.Agent, Pause: next.pause, Refusals: next.refusals}
	if u.NewCerts {
		u.Certs = next.Certs
	}
	if prev.Ordered != next.Ordered {
		u.Ordered = next.Ordered
	}
	if prev.Credentials != next.Credentials {
		u.Credentials = next.Credentials
	}
	if next.Table == nil {
		return u
	}
	rest := netview.WithoutServices(next.Table)
	rest.Isolation, rest.Relays, rest.Access = nil, nil, nil // the edge does not use them
	if i := next.Table.Isolation; i != nil && len(i.Untrusted)+len(i.Ambiguous)+len(i.Groups) > 0 {
		rest.Isolation = &state.NetIsolation{Untrusted: i.Untrusted, Ambiguous: i.Ambiguous, Groups: closedProjects(i)}
	}
	u.Rest = rest
	var old []state.NetService
	if prev.Table != nil {
		if u.SameNodes = slices.Equal(prev.Table.Nodes, rest.Nodes); u.SameNodes {
			rest.Nodes = nil
		}
		if u.SameOwners = prev.Table.Owners == rest.Owners; u.SameOwners {
			rest.Owners = nil
		}
		if u.SameRegions = rest.Regions != nil && prev.Table.Regions == rest.Regions; u.SameRegions {
			rest.Regions = nil
		}
		old = prev.Table.Services
	}
	for before, after := range netview.ChangedServices(old, next.Table.Services) {
		if after == nil {
			u.Gone = append(u.Gone, serviceKey(before))
		} else if before == nil || !reflect.DeepEqual(before, after) {
			u.Services = append(u.Services, *after)
		}
	}
	return u
}

// apply returns the View that results from applying an update to v.
func (v View) apply(u update) View {
	next := View{Pods: u.Pods, Direct: u.Direct, Certs: u.Certs, Trust: u.Trust, Ordered: cmp.Or(u.Ordered, v.Ordered),
		MaxConnsPerClient: u.MaxConns, Jobs: u.Jobs, Agent: u.Agent, Credentials: cmp.Or(u.Credentials, v.Credentials)}
	if !u.NewCerts {
		next.Certs = v.Certs
	}
	if u.Rest == nil {
		return next
	}
	t := *u.Rest
	next.Table = &t
	if v.Table != nil {
		if u.SameNodes {
			t.Nodes = v.Table.Nodes
		}
		if u.SameOwners {
			t.Owners = v.Table.Owners
		}
		if u.SameRegions {
			t.Regions = v.Table.Regions
		}
	}
	t.Services = u.applyServices(v.Table)
	return next
}

// applyServices returns the services that result from applying the update to a table, which may be nil.
func (u *update) applyServices(prev *state.NetTable) []state.NetService {
	change := &state.NetUpdate{Services: u.Services}
	for _, key := range u.Gone {
		namespace, name, _ := strings.Cut(key, "/")
		change.GoneServices = append(change.GoneServices, state.ServiceKey{Namespace: namespace, Name: name})
	}
	slices.SortFunc(change.Services, func(a, b state.NetService) int { return a.Key().Compare(b.Key()) })
	slices.SortFunc(change.GoneServices, state.ServiceKey.Compare)
	next, _ := prev.With(change) // the agent has verified the digest
	if len(next.Services) == 0 {
		return nil
	}
	return next.Services
}

// snapshot returns the parts of the View that the DNS server uses. It reuses the indexes of prev, which may be nil.
func (v View) snapshot(prev *snapshot) *snapshot {
	snap := &snapshot{pods: v.Pods, jobs: v.Jobs, agent: v.Agent}
	if v.Table == nil {
		return snap
	}
	snap.podRange = v.Table.Range
	if prev != nil && prev.zone != nil {
		snap.zone = prev.zone.with(v.Table, v.Direct)
	} else {
		snap.zone = NewZone(v.Table, v.Direct)
	}
	return snap
}
