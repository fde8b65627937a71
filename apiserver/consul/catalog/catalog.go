package catalog

import (
	"cmp"
	"encoding/json"
	"maps"
	"net"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/auth"
	"github.com/drover-io/drover/auth/conceal"
	"github.com/drover-io/drover/gossip"
	"github.com/drover-io/drover/state"
)

// idleFactor limits the CPU time of a Builder, which reuses a catalog for this many times as long as it took to build.
const idleFactor = 9

// Catalog holds the rows of one snapshot. It is immutable.
type Catalog struct {
	header   api.CatalogUpdate // has no rows
	level    int
	digest   uint64 // sum of the rows' hashes
	services map[state.ServiceKey]*api.CatalogService
	nodes    map[string]node
	servers  []gossip.Tags
}

// node is a row with the stored node that it was derived from, which is nil for an agent that is only a server.
type node struct {
	*api.CatalogNode
	source *state.Node
}

// Builder builds catalogs on demand, each from the previous one. The zero value is ready for concurrent use.
type Builder struct {
	mu      sync.Mutex
	latest  *Catalog
	reuseTo time.Time
}

// Build returns the catalog of a snapshot and of the servers that are alive. While the state changes quickly, it may
// return that of an earlier snapshot.
func (b *Builder) Build(snapshot func() *state.Snapshot, alive []gossip.Member) *Catalog {
	servers := make([]gossip.Tags, len(alive))
	for i, m := range alive {
		servers[i] = m.Tags
	}
	slices.SortFunc(servers, func(a, b gossip.Tags) int { return strings.Compare(a.ID, b.ID) })
	b.mu.Lock()
	defer b.mu.Unlock()
	snap, start := snapshot(), time.Now()
	if c := b.latest; c != nil && (start.Before(b.reuseTo) || c.Reflects(snap) && slices.Equal(c.servers, servers)) {
		return c
	}
	b.latest = build(b.latest, snap, servers)
	b.reuseTo = time.Now().Add(idleFactor * time.Since(start))
	return b.latest
}

// Reflects reports whether c was built from snap.
func (c *Catalog) Reflects(snap *state.Snapshot) bool {
	return c.header.Index == snap.Index() && c.sameHistory(snap.Epoch(), snap.Generation())
}

func (c *Catalog) sameHistory(epoch string, generation uint64) bool {
	return c.header.Epoch == epoch && c.header.Generation == generation
}

func build(prev *Catalog, snap *state.Snapshot, servers []gossip.Tags) *Catalog {
	if prev == nil || !prev.sameHistory(snap.Epoch(), snap.Generation()) || prev.level != snap.Level() ||
		prev.header.Index < snap.DirtyFloor() || prev.header.Index > snap.Index() {
		prev = &Catalog{}
	}
	c := &Catalog{level: snap.Level(), servers: servers, services: map[state.ServiceKey]*api.CatalogService{},
		header: api.CatalogUpdate{Epoch: snap.Epoch(), Generation: snap.Generation(), Index: snap.Index(),
			ACLIndex: snap.ACLIndex(), Namespaces: auth.CatalogNamespaces(snap), Limit: auth.CatalogLimit(snap)}}
	since := prev.header.Index
	for row := range snap.ServiceNames("*", "") {
		key := state.ServiceKey{Namespace: row.Namespace, Name: row.Name}
		s, known := prev.services[key]
		changed := func(job string) bool { return snap.JobChangedSince(row.Namespace, job, since) }
		if !known || row.ModifyIndex > since || slices.ContainsFunc(row.Jobs, changed) {
			s = serviceRow(snap, row)
		}
		c.services[key] = s
		if s != nil {
			c.digest += s.Hash
		}
	}
	c.addNodes(prev, snap)
	return c
}

// serviceRow returns the row of a service, or nil if no job provides it anymore.
func serviceRow(snap *state.Snapshot, name *state.ServiceName) *api.CatalogService {
	offers := snap.Offers(name.Namespace, name.Name)
	if len(offers) == 0 && !snap.Offered(name) {
		return nil
	}
	s := &api.CatalogService{Namespace: name.Namespace, Name: name.Name, CreateIndex: name.CreateIndex}
	covered := map[string]bool{}
	for _, id := range name.Jobs {
		covered[id] = conceal.Covers(snap, snap.Job(name.Namespace, id))
	}

	for i := range offers {
		o := &offers[i]
		r := snap.Registration(o)
		s.Instances = append(s.Instances, api.CatalogInstance{
			ID: r.ID, NodeID: r.NodeID, Address: r.Address, Port: r.Port, Tags: r.Tags, Meta: r.Meta,
			Ready: o.Why == "", CreateIndex: r.CreateIndex, Compose: covered[r.JobID],
			Weights: *cmp.Or(o.Service.Weights, &state.ServiceWeights{Passing: 1, Warning: 1}),
		})
	}
	s.Hash = hashOf(s)
	return s
}

func (c *Catalog) addNodes(prev *Catalog, snap *state.Snapshot) {
	c.nodes = make(map[string]node, snap.NodeCount())
	servers := map[string]gossip.Tags{}
	for _, s := range c.servers {
		if snap.MayServe(s.ID) {
			servers[s.ID] = s
		}
	}
	for n := range snap.Nodes() {
		_, server := servers[n.ID]
		row := prev.nodes[n.ID]
		if row.source != n || row.Server != server {
			row = node{source: n, CatalogNode: &api.CatalogNode{
				ID: n.ID, Name: n.Name, Datacenter: n.Datacenter, Address: n.HostIP, HTTPAddr: n.HTTPAddr,
				OtherAddresses: namedAddresses(n), Meta: n.Meta,
				Server: server, Client: true, Down: n.Status == state.NodeStatusDown,
			}}
			row.Hash = hashOf(row.CatalogNode)
		}
		c.nodes[n.ID] = row
		delete(servers, n.ID)
	}
	for id, s := range servers {
		host, _, _ := net.SplitHostPort(s.PeerAddr) // without a valid address, the row has none
		row := &api.CatalogNode{ID: id, Name: s.Name, Datacenter: s.Datacenter, Address: host, HTTPAddr: s.HTTPAddr,
			Server: true}
		row.Hash = hashOf(row)
		c.nodes[id] = node{CatalogNode: row}
	}
	for _, n := range c.nodes {
		c.digest += n.Hash
	}
}

func hashOf(row any) uint64 {
	h := xxhash.New()
	_ = json.NewEncoder(h).Encode(row) // rows contain only strings, numbers and booleans
	return h.Sum64()
}

// Behind reports whether the agent has seen a newer state than c.
func (c *Catalog) Behind(req *api.CatalogRequest) bool {
	if c.header.Generation != req.Generation {
		return c.header.Epoch == req.Epoch && c.header.Generation < req.Generation
	}
	return c.header.Epoch == req.Epoch && c.header.Index < req.Index
}

// Differs reports whether the agent lacks something that c has, or the reverse.
func (c *Catalog) Differs(req *api.CatalogRequest) bool {
	var digest uint64
	for _, hash := range req.Hashes {
		digest += hash
	}
	return req.Index == 0 || digest != c.digest || req.ACLIndex != c.header.ACLIndex ||
		!c.sameHistory(req.Epoch, req.Generation)
}

// Diff returns the update that turns the rows with the given hashes into c.
func (c *Catalog) Diff(hashes []uint64) *api.CatalogUpdate {
	u := c.header
	unmatched := make(map[uint64]bool, len(hashes))
	for _, hash := range hashes {
		unmatched[hash] = true
	}
	for _, s := range c.services {
		if s == nil {
			continue
		}
		if !unmatched[s.Hash] {
			u.Services = append(u.Services, *s)
		}
		delete(unmatched, s.Hash)
	}
	for _, n := range c.nodes {
		if !unmatched[n.Hash] {
			u.Nodes = append(u.Nodes, *n.CatalogNode)
		}
		delete(unmatched, n.Hash)
	}
	u.Removed = slices.Collect(maps.Keys(unmatched))
	return &u
}

// namedAddresses returns a node's addresses in its named host networks. Its others, such as those of Docker's bridges,
// may belong to strangers in the network of another node.
func namedAddresses(n *state.Node) (all []string) {
	for name, addr := range n.HostNetworks {
		if name != addr {
			all = append(all, addr)
		}
	}
	slices.Sort(all)
	return all
}
