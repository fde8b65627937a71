package runtime

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/drover-io/drover/jobspecs/templates"
	"github.com/drover-io/drover/state"
)

// templateCatalog answers a template's queries for services and nodes from the node's copy of the service table. Its
// methods are pure, and list only the services of one namespace.
type templateCatalog struct {
	Table     *state.NetTable
	Namespace string
	NodeID    string // the node on which the template is rendered
	// Restarting makes an instance count as healthy during a voluntary restart.
	Restarting bool
}

// Resolve checks the namespace of a query, and replaces its references to the local node and datacenter.
func (c templateCatalog) Resolve(q templates.ServiceQuery) (templates.ServiceQuery, error) {
	if q.Namespace != "" && q.Namespace != c.Namespace {
		return q, fmt.Errorf("a job in namespace %q cannot list the services of namespace %q; use their DNS names",
			c.Namespace, q.Namespace)
	}
	q.Datacenter, q.Near = c.datacenter(q.Datacenter), c.nodeName(q.Near)
	return q, nil
}

// datacenter returns name if a node is in that datacenter. Any other name is taken to be that of the former Consul
// datacenter, and selects the whole cluster.
func (c templateCatalog) datacenter(name string) string {
	if name != "" && slices.ContainsFunc(c.Table.Nodes, func(n state.NetNode) bool { return n.Datacenter == name }) {
		return name
	}
	return ""
}

const catalogLocalNode = "_agent"

func (c templateCatalog) nodeName(name string) string {
	if name == catalogLocalNode {
		if i := slices.IndexFunc(c.Table.Nodes, func(n state.NetNode) bool { return n.ID == c.NodeID }); i >= 0 {
			return c.Table.Nodes[i].Name
		}
	}
	return name
}

// catalogMember is an instance before its details are resolved.
type catalogMember struct {
	state.Endpoint
	details state.InstanceDetails
	healthy bool
}

// members returns the registered instances of a service, in an order that does not depend on their health.
func (c templateCatalog) members(v *state.NetService) (all []catalogMember) {
	healthy := v.Endpoints
	if c.Restarting && len(v.WithRestarting) > 0 {
		healthy = v.WithRestarting
	}
	for _, e := range healthy {
		all = append(all, catalogMember{Endpoint: e, healthy: true})
	}
	if v.Catalog == nil {
		return slices.DeleteFunc(all, c.unroutable)
	}
	for _, e := range v.Catalog.Unready {
		if !c.Restarting || !slices.Contains(v.WithRestarting, e) {
			all = append(all, catalogMember{Endpoint: e})
		}
	}
	for i := range all {
		if m := &all[i]; m.Details < len(v.Catalog.Details) {
			m.details = v.Catalog.Details[m.Details]
		}
	}
	slices.SortFunc(all, func(a, b catalogMember) int {
		return cmp.Or(cmp.Compare(a.details.JobID, b.details.JobID), cmp.Compare(a.details.Group, b.details.Group),
			cmp.Compare(a.Index, b.Index), cmp.Compare(a.AllocID, b.AllocID), cmp.Compare(a.Port, b.Port))
	})
	return slices.DeleteFunc(all, c.unroutable)
}

// unroutable reports whether all addresses of an instance are in the pod network, and this node lacks that.
func (c templateCatalog) unroutable(m catalogMember) bool {
	if !c.Table.Unroutable {
		return false
	}
	if m.details.Address == "" {
		onlyAtPod := m.Slot > 0 && m.HostPort == 0
		return onlyAtPod || c.Table.Tunnels(m.Node)
	}

	n := c.Table.Node(m.Node)
	return n != nil && m.details.Address == n.HostIP.String() && c.Table.Tunnels(m.Node)
}

// reaches reports whether this node may connect to the address of another.
func (c templateCatalog) reaches(n *state.NetNode) bool {
	return !c.Table.Unroutable || !c.Table.Tunnels(n.Number)
}

// Instances returns the registered instances of a service, sorted by job, group and allocation index.
func (c templateCatalog) Instances(name string) []templates.Instance {
	all := []templates.Instance{}
	if v := c.Table.Service(state.ServiceKey{Namespace: c.Namespace, Name: name}); v != nil {
		for _, m := range c.members(v) {
			if n := c.Table.Node(m.Node); n != nil {
				all = append(all, c.instance(name, m, n))
			}
		}
	}
	return all
}

func (c templateCatalog) instance(name string, m catalogMember, n *state.NetNode) templates.Instance {
	d := m.details
	i := templates.Instance{
		ID: fmt.Sprintf("_nomad-task-%s-group-%s-%s-%s", m.AllocID, cmp.Or(d.Task, d.Group), name,
			cmp.Or(d.PortLabel, fmt.Sprint(m.Port))),
		Name: name, Namespace: c.Namespace, JobID: d.JobID, AllocID: m.AllocID, Node: c.nodeOf(n),
		Port: m.Port, Tags: tagsOf(m.Endpoint), Meta: d.Meta, Status: templates.Passing,
		Weights: templates.Weights{Passing: max(1, d.Weight), Warning: max(1, d.Warned)},
	}
	i.Address = i.Node.Address
	if i.Meta == nil {
		i.Meta = map[string]string{}
	}
	switch {
	case d.Address == n.HostIP.String():
		i.Port = m.HostPort
	case d.Address != "":
		i.Address, i.Port = d.Address, m.HostPort
	case m.Slot > 0:
		i.Address, i.HostPort = state.PodAddr(c.Table.Range, m.Node, m.Slot).String(), m.HostPort
		i.Unroutable = c.Table.Unroutable
	}
	for _, check := range d.Checks {
		switch {
		case check.Status == state.CheckWarning:
			i.Status = templates.Warning
		case m.healthy:
			check.Status = state.CheckPassing // also during a voluntary restart
		}
		i.Checks = append(i.Checks, templates.InstanceCheck(check))
	}
	if !m.healthy {
		i.Status = templates.Critical
	}
	return i
}

func tagsOf(e state.Endpoint) []string {
	if e.Tags == "" {
		return []string{}
	}
	return slices.Sorted(strings.SplitSeq(e.Tags, "\n"))
}

func (c templateCatalog) nodeOf(n *state.NetNode) templates.Node {
	ip := c.Table.Addr(n.Number, 0).String()
	return templates.Node{
		ID: n.ID, Node: n.Name, Address: ip, Datacenter: n.Datacenter, Meta: map[string]string{},
		TaggedAddresses: map[string]string{"lan": ip, "lan_ipv4": ip, "wan": ip, "wan_ipv4": ip},
	}
}

// Services returns the services that have instances, sorted by name. The query may name a datacenter.
func (c templateCatalog) Services(query string) []templates.ServiceSummary {
	_, datacenter, _ := templates.SplitLocation(query)
	datacenter = c.datacenter(datacenter)
	all := []templates.ServiceSummary{}
	for i := range c.Table.Services {
		v := &c.Table.Services[i]
		if v.Namespace != c.Namespace {
			continue
		}
		tags, found := []string{}, false
		for _, m := range c.members(v) {
			if n := c.Table.Node(m.Node); n != nil && (datacenter == "" || n.Datacenter == datacenter) {
				tags, found = append(tags, tagsOf(m.Endpoint)...), true
			}
		}
		if found {
			slices.Sort(tags)
			all = append(all, templates.ServiceSummary{Name: v.Name, Tags: slices.Compact(tags)})
		}
	}
	return all
}

// Nodes returns the nodes that the query "@datacenter~near" selects, sorted by name.
func (c templateCatalog) Nodes(query string) []templates.Node {
	_, datacenter, near := templates.SplitLocation(query)
	datacenter, near = c.datacenter(datacenter), c.nodeName(near)
	all := []templates.Node{}
	for i := range c.Table.Nodes {
		if n := &c.Table.Nodes[i]; c.reaches(n) && (datacenter == "" || n.Datacenter == datacenter) {
			all = append(all, c.nodeOf(n))
		}
	}
	slices.SortStableFunc(all, func(a, b templates.Node) int { return templates.CompareNodes(a, b, near) })
	return all
}

// Node returns the node that a query names, by default the local one, with its instances sorted by ID.
func (c templateCatalog) Node(query string) (found templates.NodeServices, ok bool) {
	name, _, _ := templates.SplitLocation(query)
	name, _, _ = strings.Cut(name, "?")
	name = c.nodeName(cmp.Or(name, catalogLocalNode))
	i := slices.IndexFunc(c.Table.Nodes, func(n state.NetNode) bool { return n.Name == name || n.ID == name })
	if i < 0 || !c.reaches(&c.Table.Nodes[i]) {
		return found, false
	}
	n := &c.Table.Nodes[i]
	found.Node = c.nodeOf(n)
	for k := range c.Table.Services {
		if v := &c.Table.Services[k]; v.Namespace == c.Namespace {
			for _, m := range c.members(v) {
				if m.Node == n.Number {
					found.Instances = append(found.Instances, c.instance(v.Name, m, n))
				}
			}
		}
	}
	found.Instances = slices.DeleteFunc(found.Instances, func(i templates.Instance) bool { return i.Unroutable })
	slices.SortFunc(found.Instances, func(a, b templates.Instance) int { return cmp.Compare(a.ID, b.ID) })
	return found, true
}

// Datacenters returns the sorted datacenters of the nodes.
func (c templateCatalog) Datacenters() []string {
	all := []string{}
	for _, n := range c.Table.Nodes {
		if n.Datacenter != "" {
			all = append(all, n.Datacenter)
		}
	}
	slices.Sort(all)
	return slices.Compact(all)
}
