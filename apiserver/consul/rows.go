package consul

import (
	"fmt"
	"maps"

	"github.com/cespare/xxhash/v2"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
)

// The types in this file have the field names of Consul's API, which filters refer to as well.

type node struct {
	ID              string
	Node            string
	Address         string
	Datacenter      string
	TaggedAddresses map[string]string
	Meta            map[string]string
}

type agentService struct {
	ID                string
	Service           string
	Kind              string `json:",omitempty"` // empty for a service that is not a proxy
	Tags              []string
	Address           string
	Port              int
	Meta              map[string]string
	Weights           state.ServiceWeights
	EnableTagOverride bool
	Connect           struct{ Native bool }
	CreateIndex       uint64
	ModifyIndex       uint64
}

type check struct {
	Node        string
	CheckID     string
	Name        string
	Status      string
	Notes       string
	Output      string
	ServiceID   string
	ServiceName string
	ServiceTags []string
	Type        string
}

// serviceEntry is an instance as the health endpoints return it.
type serviceEntry struct {
	Node    node
	Service agentService
	Checks  []check
}

// serviceNode is an instance as the catalog endpoints return it.
type serviceNode struct {
	ID                       string
	Node                     string
	Address                  string
	Datacenter               string
	TaggedAddresses          map[string]string
	NodeMeta                 map[string]string
	ServiceKind              string
	ServiceID                string
	ServiceName              string
	ServiceTags              []string
	ServiceAddress           string
	ServicePort              int
	ServiceMeta              map[string]string
	ServiceWeights           state.ServiceWeights
	ServiceEnableTagOverride bool
	ServiceConnect           struct{ Native bool }
	CreateIndex              uint64
	ModifyIndex              uint64
}

func nodeRow(n *api.CatalogNode) node {
	row := node{ID: n.ID, Node: n.Name, Address: n.Address, Datacenter: n.Datacenter, Meta: n.Meta,
		TaggedAddresses: map[string]string{"lan": n.Address, "wan": n.Address}}
	if row.Meta == nil {
		row.Meta = map[string]string{}
	}
	return row
}

// entryRow describes an instance, with a single check that passes while the instance is ready.
//
// Fabio ignores instances without a check. Traefik reloads only when the names of the services or the checks change, so
// the check's output has a hash of everything that a route depends on.
func entryRow(s named, in *api.CatalogInstance, n *api.CatalogNode) serviceEntry {
	tags, meta := in.Tags, map[string]string{}
	if tags == nil {
		tags = []string{}
	}
	maps.Copy(meta, in.Meta)
	if s.Namespace != "" || s.Name != serviceConsul {
		meta["external-source"] = "nomad"
	}
	c := check{Node: n.Name, CheckID: "service:" + in.ID, Name: "Drover readiness", Status: state.CheckCritical,
		ServiceID: in.ID, ServiceName: s.name, ServiceTags: tags, Type: "ttl"}
	if in.Ready {
		c.Status = state.CheckPassing
	}
	hash := xxhash.New()
	fmt.Fprintf(hash, "%q %d %q %q %v", in.Address, in.Port, tags, meta, in.Weights)
	c.Output = fmt.Sprintf("registration %016x", hash.Sum64())
	return serviceEntry{Node: nodeRow(n), Checks: []check{c}, Service: agentService{
		ID: in.ID, Service: s.name, Tags: tags, Address: in.Address, Port: in.Port, Meta: meta, Weights: in.Weights,
		CreateIndex: in.CreateIndex, ModifyIndex: s.index,
	}}
}

func (e *serviceEntry) flatten() serviceNode {
	n, s := &e.Node, &e.Service
	return serviceNode{
		ID: n.ID, Node: n.Node, Address: n.Address, Datacenter: n.Datacenter, TaggedAddresses: n.TaggedAddresses,
		NodeMeta: n.Meta, ServiceID: s.ID, ServiceName: s.Service, ServiceTags: s.Tags, ServiceAddress: s.Address,
		ServicePort: s.Port, ServiceMeta: s.Meta, ServiceWeights: s.Weights, CreateIndex: s.CreateIndex,
		ModifyIndex: s.ModifyIndex,
	}
}
