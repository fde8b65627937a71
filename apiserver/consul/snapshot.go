package consul

import (
	"maps"
	"net"
	"net/netip"
	"reflect"
	"slices"
	"strconv"
	"strings"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
)

// maxTombstones is how many removed services are remembered. Forgetting them wakes every blocking query once.
const maxTombstones = 10_000

// Names of the services that describe the agents.
const (
	serviceConsul  = "consul"       // this agent's catalog
	serviceServers = "nomad"        // the API of each server
	serviceClients = "nomad-client" // the API of each node that runs allocations
)

// snapshot is an immutable copy of the catalog, with the index of each part's last change.
type snapshot struct {
	source   api.CatalogUpdate // the last update, without its rows
	replaced chan struct{}     // closed when there is a newer snapshot

	index      uint64 // of the last change; increases even if the Raft index does not
	floor      uint64 // of the last change that may affect any query
	nodesIndex uint64

	nodes    map[string]*api.CatalogNode // by ID
	sources  map[netip.Addr]bool         // the addresses of the nodes
	services map[state.ServiceKey]*service
	byName   map[string][]*service // by lower-case name, in the order of their claim to it
}

// service is a service of the catalog. Those that describe the agents have no namespace.
type service struct {
	api.CatalogService
	tags      []string // of all instances, sorted
	index     uint64   // of the last change
	listIndex uint64   // of the last change that shows in the list of services
	removed   bool     // only the indexes remain
}

// request returns the poll for the changes after s, which may be nil.
func (s *snapshot) request() *api.CatalogRequest {
	if s == nil {
		return &api.CatalogRequest{}
	}
	req := &api.CatalogRequest{Epoch: s.source.Epoch, Generation: s.source.Generation, Index: s.source.Index,
		ACLIndex: s.source.ACLIndex}
	for _, n := range s.nodes {
		req.Hashes = append(req.Hashes, n.Hash)
	}
	for _, v := range s.services {
		if v.Namespace != "" && !v.removed {
			req.Hashes = append(req.Hashes, v.Hash)
		}
	}
	return req
}

// with returns the result of applying an update to s, which may be nil.
func (s *snapshot) with(u *api.CatalogUpdate, cfg *Config) *snapshot {
	first := s == nil
	if first {
		s = &snapshot{nodes: map[string]*api.CatalogNode{}, services: map[state.ServiceKey]*service{}}
	}
	next := *s
	next.source, next.replaced = *u, make(chan struct{})
	next.source.Nodes, next.source.Services, next.source.Removed = nil, nil, nil
	accessChanged := first || !slices.Equal(s.source.Namespaces, u.Namespaces) ||
		!reflect.DeepEqual(s.source.Limit, u.Limit)
	if !accessChanged && len(u.Nodes)+len(u.Services)+len(u.Removed) == 0 {
		return &next
	}
	next.index = max(u.Index, s.index+1)
	if accessChanged {
		next.floor = next.index
	}
	removed := map[uint64]bool{}
	for _, hash := range u.Removed {
		removed[hash] = true
	}
	next.services = maps.Clone(s.services)
	changedNodes := next.updateNodes(u.Nodes, removed)
	if first || len(changedNodes) > 0 {
		next.nodesIndex = next.index
		next.describeAgents(cfg)
	}
	next.updateServices(u.Services, removed, changedNodes)
	next.indexNames()
	return &next
}

// updateNodes adds and removes nodes, and returns their IDs.
func (s *snapshot) updateNodes(added []api.CatalogNode, removed map[uint64]bool) (changed map[string]bool) {
	s.nodes, changed = maps.Clone(s.nodes), map[string]bool{}
	for id, n := range s.nodes {
		if removed[n.Hash] {
			delete(s.nodes, id)
			changed[id] = true
		}
	}
	for _, n := range added {
		s.nodes[n.ID], changed[n.ID] = &n, true
	}
	if len(changed) == 0 {
		return nil
	}
	s.sources = map[netip.Addr]bool{}
	for _, n := range s.nodes {
		for _, text := range append([]string{n.Address}, n.OtherAddresses...) {
			if addr, err := netip.ParseAddr(text); err == nil {
				s.sources[addr.Unmap()] = true
			}
		}
	}
	return changed
}

// describeAgents sets the services that Consul and Nomad would register for themselves.
func (s *snapshot) describeAgents(cfg *Config) {
	weights := state.ServiceWeights{Passing: 1, Warning: 1}
	servers, clients := api.CatalogService{Name: serviceServers}, api.CatalogService{Name: serviceClients}
	for _, id := range slices.Sorted(maps.Keys(s.nodes)) {
		n := s.nodes[id]
		host, port, _ := net.SplitHostPort(n.HTTPAddr) // checked by the agent that advertises it
		in := api.CatalogInstance{NodeID: id, Address: host, Tags: []string{"http"}, Ready: !n.Down, Weights: weights}
		in.Port, _ = strconv.Atoi(port)
		if n.Server {
			in.ID = "_nomad-server-" + id
			servers.Instances = append(servers.Instances, in)
		}
		if n.Client {
			in.ID = "_nomad-client-" + id
			clients.Instances = append(clients.Instances, in)
		}
	}
	s.put(servers)
	s.put(clients)
	s.put(api.CatalogService{Name: serviceConsul, Instances: []api.CatalogInstance{{ID: serviceConsul,
		NodeID: cfg.Self.ID, Address: cfg.Self.Address, Port: cfg.Port, Ready: true, Weights: weights}}})
}

// put adds or replaces a service.
func (s *snapshot) put(row api.CatalogService) {
	v := &service{CatalogService: row, tags: tagsOf(row.Instances), index: s.index, listIndex: s.index}
	key := state.ServiceKey{Namespace: row.Namespace, Name: row.Name}
	if old := s.services[key]; old != nil && !old.removed && old.CreateIndex == row.CreateIndex &&
		(len(old.Instances) == 0) == (len(row.Instances) == 0) && slices.Equal(old.tags, v.tags) {
		v.listIndex = old.listIndex
	}
	s.services[key] = v
}

// tagsOf returns the sorted tags of instances. The result is not nil, because Traefik skips a service whose tags are.
func tagsOf(instances []api.CatalogInstance) []string {
	tags := []string{}
	for i := range instances {
		tags = append(tags, instances[i].Tags...)
	}
	slices.Sort(tags)
	return slices.Compact(tags)
}

func (s *snapshot) updateServices(added []api.CatalogService, removed map[uint64]bool, changedNodes map[string]bool) {
	for _, row := range added {
		s.put(row)
	}
	tombstones := 0
	onChangedNode := func(in api.CatalogInstance) bool { return changedNodes[in.NodeID] }
	for key, v := range s.services {
		switch {
		case v.removed:
			tombstones++
		case removed[v.Hash]:
			s.services[key] = &service{CatalogService: api.CatalogService{Namespace: v.Namespace, Name: v.Name},
				index: s.index, listIndex: s.index, removed: true}
		case len(changedNodes) > 0 && slices.ContainsFunc(v.Instances, onChangedNode):
			touched := *v
			touched.index = s.index
			s.services[key] = &touched
		}
	}
	if tombstones > maxTombstones {
		maps.DeleteFunc(s.services, func(_ state.ServiceKey, v *service) bool { return v.removed })
		s.floor = s.index
	}
}

func (s *snapshot) indexNames() {
	s.byName = make(map[string][]*service, len(s.services))
	for _, v := range s.services {
		name := strings.ToLower(v.Name)
		s.byName[name] = append(s.byName[name], v)
	}
	for _, claimants := range s.byName {
		slices.SortFunc(claimants, compareClaims)
	}
}
