package edge

import (
	"cmp"
	"net/netip"
	"reflect"
	"slices"

	"github.com/drover-io/drover/network/proxy"
	"github.com/drover-io/drover/state"
)

// View is what an edge answers from.
type View struct {
	Table   *state.NetTable       // nil before the node has heard of one
	Pods    map[netip.Addr]string // the namespaces of the node's pods
	Direct  bool                  // the node's kernel leads no connections to services and pods
	Taken   []int                 // ports that the node's allocations have
	Certs   []proxy.Pair          // for requests from outside
	Ordered *proxy.Ordered        // by the cluster; replaced, never changed
	Trust   []netip.Prefix        // load balancers that say who asks
	Old     bool                  // Table is from before this agent: an edge that runs knows a newer one
	Jobs    map[netip.Addr]string // the job IDs of the node's pods

	MaxConnsPerClient int // at each port of the ingress; 0 means no limit
}

// routed reports whether a request from outside leads anywhere.
func (v *View) routed() bool {
	return v != nil && v.Table != nil && slices.ContainsFunc(v.Table.Services,
		func(s state.NetService) bool { return len(s.Routes) > 0 })
}

// change turns one View into the next. A table is large and changes a little, often.
type change struct {
	Rest      *state.NetTable       `json:",omitempty"` // the table without services; nil when there is none
	SameNodes bool                  `json:",omitempty"` // Rest leaves them out
	Services  []state.NetService    `json:",omitempty"` // that are new or have changed
	Gone      []string              `json:",omitempty"` // services, see serviceKey
	Pods      map[netip.Addr]string `json:",omitempty"`
	Jobs      map[netip.Addr]string `json:",omitempty"`
	Direct    bool                  `json:",omitempty"`
	NewCerts  bool                  `json:",omitempty"`
	Certs     []proxy.Pair          `json:",omitempty"`
	Ordered   *proxy.Ordered        `json:",omitempty"` // nil: as before
	Trust     []netip.Prefix        `json:",omitempty"`
	MaxConns  int                   `json:",omitempty"` // View.MaxConnsPerClient
	Doors     []string              `json:",omitempty"` // sockets that the edge is to have; new ones come with this
	Count     bool                  `json:",omitempty"` // say how many requests there were
	Number    int                   `json:",omitempty"` // of what the edge is told; it says it back
	Files     int                   `json:",omitempty"` // sockets that came with this

	SameOwners bool `json:",omitempty"` // Rest leaves them out
}

func serviceKey(s state.NetService) string { return s.Namespace + "/" + s.Name }

// diff is what has to be said to who knows was.
func diff(was, is View) change {
	c := change{Pods: is.Pods, Direct: is.Direct, Trust: is.Trust, NewCerts: !reflect.DeepEqual(was.Certs, is.Certs),
		MaxConns: is.MaxConnsPerClient, Jobs: is.Jobs}
	if c.NewCerts {
		c.Certs = is.Certs
	}
	if was.Ordered != is.Ordered {
		c.Ordered = is.Ordered
	}
	if is.Table == nil {
		return c
	}
	rest := *is.Table
	rest.Services = nil
	c.Rest = &rest
	old := map[string]state.NetService{}
	if was.Table != nil {
		if c.SameNodes = slices.Equal(was.Table.Nodes, rest.Nodes); c.SameNodes {
			rest.Nodes = nil
		}
		if c.SameOwners = was.Table.Owners == rest.Owners; c.SameOwners {
			rest.Owners = nil
		}
		for _, s := range was.Table.Services {
			old[serviceKey(s)] = s
		}
	}
	for _, s := range is.Table.Services {
		if before, ok := old[serviceKey(s)]; !ok || !same(before, s) {
			c.Services = append(c.Services, s)
		}
		delete(old, serviceKey(s))
	}
	for key := range old {
		c.Gone = append(c.Gone, key)
	}
	slices.Sort(c.Gone)
	return c
}

func same(a, b state.NetService) bool {
	if !slices.Equal(a.Endpoints, b.Endpoints) {
		return false
	}
	a.Endpoints, b.Endpoints = nil, nil
	return reflect.DeepEqual(a, b)
}

// after is the View that follows v.
func (v View) after(c change) View {
	next := View{Pods: c.Pods, Direct: c.Direct, Certs: c.Certs, Trust: c.Trust, Ordered: cmp.Or(c.Ordered, v.Ordered),
		MaxConnsPerClient: c.MaxConns, Jobs: c.Jobs}
	if !c.NewCerts {
		next.Certs = v.Certs
	}
	if c.Rest == nil {
		return next
	}
	t := *c.Rest
	next.Table = &t
	if v.Table != nil {
		if c.SameNodes {
			t.Nodes = v.Table.Nodes
		}
		if c.SameOwners {
			t.Owners = v.Table.Owners
		}
		stale := map[string]bool{}
		for _, key := range c.Gone {
			stale[key] = true
		}
		for _, s := range c.Services {
			stale[serviceKey(s)] = true
		}
		for _, s := range v.Table.Services {
			if !stale[serviceKey(s)] {
				t.Services = append(t.Services, s)
			}
		}
	}
	t.Services = append(t.Services, c.Services...)
	slices.SortFunc(t.Services, func(a, b state.NetService) int {
		return cmp.Or(cmp.Compare(a.Namespace, b.Namespace), cmp.Compare(a.Name, b.Name))
	})
	return next
}

// known is the View as a server looks at it.
func (v View) known() *known {
	k := &known{pods: v.Pods, jobs: v.Jobs}
	if v.Table != nil {
		k.zone, k.near = NewZone(v.Table, v.Direct), v.Table.Range
	}
	return k
}
