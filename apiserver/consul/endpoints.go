package consul

import (
	"cmp"
	"slices"
	"strings"

	"github.com/drover-io/drover/api"
)

// version is the version of Consul that clients are told, as in the node attribute consul.version.
const version = "1.20.0"

// endpoint is a path of Consul's HTTP API.
type endpoint struct {
	path     string // below /v1/; a trailing slash is followed by query.arg
	filterBy any    // zero value of the rows that the filter applies to; nil if the filter is ignored
	// index returns the index of the last change to the body. It is nil if the endpoint does not block.
	index func(v *view, q *query) uint64
	body  func(s *Server, v *view, q *query) (any, error)
}

func endpoints() []endpoint {
	ofService := func(v *view, q *query) uint64 { return v.indexOf(q.arg) }
	ofAll := func(v *view, _ *query) uint64 { return v.indexOfAll(false) }
	ofNames := func(v *view, q *query) uint64 { return v.indexOfAll(!q.selectsInstances()) }
	ofNodes := func(v *view, _ *query) uint64 { return v.nodesIndex }
	constant := func(*view, *query) uint64 { return 1 }
	always := func(body any) func(*Server, *view, *query) (any, error) {
		return func(*Server, *view, *query) (any, error) { return body, nil }
	}
	return []endpoint{
		{"agent/self", nil, nil, (*Server).agentSelf},
		{"agent/connect/ca/roots", nil, constant, (*Server).connectRoots},
		{"agent/connect/ca/leaf/", nil, constant, (*Server).connectLeaf},
		{"catalog/datacenters", nil, nil, (*Server).datacenters},
		{"catalog/nodes", node{}, ofNodes, (*Server).catalogNodes},
		{"catalog/services", serviceNode{}, ofNames, (*Server).catalogServices},
		{"catalog/service/", serviceNode{}, ofService, (*Server).catalogService},
		{"catalog/connect/", nil, constant, always([]serviceNode{})},
		{"health/service/", serviceEntry{}, ofService, (*Server).healthService},
		{"health/checks/", check{}, ofService, (*Server).healthChecks},
		{"health/node/", check{}, ofAll, (*Server).healthNode},
		{"health/state/", check{}, ofAll, (*Server).healthState},
		{"health/connect/", nil, constant, always([]serviceEntry{})},
		{"kv/", nil, constant, always(nil)},
		{"status/leader", nil, nil, func(s *Server, _ *view, _ *query) (any, error) { return s.cfg.Leader(), nil }},
	}
}

// findEndpoint returns the endpoint of a path, or nil, and the rest of the path.
func findEndpoint(path string) (e *endpoint, arg string) {
	for _, e := range endpoints() {
		if arg, ok := strings.CutPrefix(path, "/v1/"+e.path); ok && (arg == "" || strings.HasSuffix(e.path, "/")) {
			return &e, arg
		}
	}
	return nil, ""
}

// selectsInstances reports whether the query has a parameter that may exclude instances.
func (q *query) selectsInstances() bool {
	return q.filter != nil || q.passing || len(q.nodeMeta)+len(q.tags) > 0
}

func (q *query) selectsNode(n *api.CatalogNode) bool {
	return !slices.ContainsFunc(q.nodeMeta, func(pair string) bool {
		key, want, _ := strings.Cut(pair, ":")
		got, set := n.Meta[key]
		return !set || got != want
	})
}

// hasTags reports whether an instance has all the tags, in any case. Traefik sends an empty tag to select all.
func hasTags(in *api.CatalogInstance, tags ...string) bool {
	return !slices.ContainsFunc(tags, func(want string) bool {
		return want != "" && !slices.ContainsFunc(in.Tags, func(tag string) bool {
			return strings.EqualFold(tag, want)
		})
	})
}

// entries returns the instances of services that the query's parameters select, before its filter is applied.
func (v *view) entries(services []named, q *query) (out []serviceEntry) {
	for _, s := range services {
		for in := range v.addresses.instances(s.service) {
			if n := v.node(in.NodeID); (in.Ready || !q.passing) && hasTags(&in, q.tags...) && q.selectsNode(n) {
				out = append(out, entryRow(s, &in, n))
			}
		}
	}
	return out
}

func (v *view) serviceNodes(services []named, q *query) []serviceNode {
	var rows []serviceNode
	for _, e := range v.entries(services, q) {
		rows = append(rows, e.flatten())
	}
	return keep(q.filter, rows)
}

func (v *view) checks(services []named, q *query, match func(*check) bool) []check {
	var rows []check
	for _, e := range v.entries(services, q) {
		if match(&e.Checks[0]) {
			rows = append(rows, e.Checks[0])
		}
	}
	return keep(q.filter, rows)
}

func (s *Server) agentSelf(v *view, _ *query) (any, error) {
	self := nodeRow(v.node(v.self.ID))
	return map[string]map[string]any{
		"Config": {"Datacenter": self.Datacenter, "PrimaryDatacenter": self.Datacenter, "NodeName": self.Node,
			"NodeID": self.ID, "Server": v.self.Server, "Version": version, "Revision": "drover " + s.cfg.Version},
		"Member": {"Name": self.Node, "Addr": self.Address, "Status": 1,
			"Tags": map[string]string{"dc": self.Datacenter}},
	}, nil
}

// datacenters returns only the agent's datacenter. Every query covers the whole cluster, so a client that repeats it
// for each datacenter would find duplicates.
func (*Server) datacenters(v *view, _ *query) (any, error) { return []string{v.self.Datacenter}, nil }

func (*Server) catalogNodes(v *view, q *query) (any, error) {
	var rows []node
	for _, n := range v.nodes {
		if q.selectsNode(n) {
			rows = append(rows, nodeRow(n))
		}
	}
	slices.SortFunc(rows, func(a, b node) int { return cmp.Or(cmp.Compare(a.Node, b.Node), cmp.Compare(a.ID, b.ID)) })
	return keep(q.filter, rows), nil
}

func (*Server) catalogServices(v *view, q *query) (any, error) {
	tags := map[string][]string{}
	if !q.selectsInstances() {
		for _, s := range v.all() {
			if len(s.Instances) > 0 {
				tags[s.name] = s.tags
			}
		}
		return tags, nil
	}
	for _, row := range v.serviceNodes(v.all(), q) {
		tags[row.ServiceName] = append(tags[row.ServiceName], row.ServiceTags...)
	}
	for name, list := range tags {
		slices.Sort(list)
		tags[name] = append([]string{}, slices.Compact(list)...)
	}
	return tags, nil
}

func (*Server) catalogService(v *view, q *query) (any, error) {
	return v.serviceNodes(v.lookup(q.arg), q), nil
}

func (*Server) healthService(v *view, q *query) (any, error) {
	return keep(q.filter, v.entries(v.lookup(q.arg), q)), nil
}

func (*Server) healthChecks(v *view, q *query) (any, error) {
	return v.checks(v.lookup(q.arg), q, func(*check) bool { return true }), nil
}

func (*Server) healthNode(v *view, q *query) (any, error) {
	return v.checks(v.all(), q, func(c *check) bool { return strings.EqualFold(c.Node, q.arg) }), nil
}

func (*Server) healthState(v *view, q *query) (any, error) {
	return v.checks(v.all(), q, func(c *check) bool { return q.arg == "any" || c.Status == q.arg }), nil
}
