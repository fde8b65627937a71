package edge

import (
	"cmp"
	"net/netip"
	"reflect"
	"slices"

	"github.com/drover-io/drover/network/proxy"
	"github.com/drover-io/drover/state"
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

	MaxConnsPerClient int // at each port of the ingress; 0 means no limit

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

	Agent    Agent              `json:",omitzero"`
	Pause    []state.ServiceKey `json:",omitempty"` // services to pause before the counters are read
	Refusals []proxy.Refusal    `json:",omitempty"`
}

func serviceKey(s state.NetService) string { return s.Namespace + "/" + s.Name }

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
	if next.Table == nil {
		return u
	}
	rest := *next.Table
	rest.Services = nil
	u.Rest = &rest
	old := map[string]state.NetService{}
	if prev.Table != nil {
		if u.SameNodes = slices.Equal(prev.Table.Nodes, rest.Nodes); u.SameNodes {
			rest.Nodes = nil
		}
		if u.SameOwners = prev.Table.Owners == rest.Owners; u.SameOwners {
			rest.Owners = nil
		}
		for _, s := range prev.Table.Services {
			old[serviceKey(s)] = s
		}
	}
	for _, s := range next.Table.Services {
		if before, ok := old[serviceKey(s)]; !ok || !equalServices(before, s) {
			u.Services = append(u.Services, s)
		}
		delete(old, serviceKey(s))
	}
	for key := range old {
		u.Gone = append(u.Gone, key)
	}
	slices.Sort(u.Gone)
	return u
}

func equalServices(a, b state.NetService) bool {
	if !slices.Equal(a.Endpoints, b.Endpoints) {
		return false
	}
	a.Endpoints, b.Endpoints = nil, nil
	return reflect.DeepEqual(a, b)
}

// apply returns the View that results from applying an update to v.
func (v View) apply(u update) View {
	next := View{Pods: u.Pods, Direct: u.Direct, Certs: u.Certs, Trust: u.Trust, Ordered: cmp.Or(u.Ordered, v.Ordered),
		MaxConnsPerClient: u.MaxConns, Jobs: u.Jobs, Agent: u.Agent}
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
		stale := map[string]bool{}
		for _, key := range u.Gone {
			stale[key] = true
		}
		for _, s := range u.Services {
			stale[serviceKey(s)] = true
		}
		for _, s := range v.Table.Services {
			if !stale[serviceKey(s)] {
				t.Services = append(t.Services, s)
			}
		}
	}
	t.Services = append(t.Services, u.Services...)
	slices.SortFunc(t.Services, func(a, b state.NetService) int {
		return cmp.Or(cmp.Compare(a.Namespace, b.Namespace), cmp.Compare(a.Name, b.Name))
	})
	return next
}

// snapshot returns the parts of the View that the DNS server uses.
func (v View) snapshot() *snapshot {
	snap := &snapshot{pods: v.Pods, jobs: v.Jobs, agent: v.Agent}
	if v.Table != nil {
		snap.zone, snap.podRange = NewZone(v.Table, v.Direct), v.Table.Range
	}
	return snap
}
