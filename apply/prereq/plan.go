package prereq

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/drover-io/drover/sched"
	"github.com/drover-io/drover/state"
)

// kindNode is the kind of the entries of a node plan.
const kindNode = "node"

// plannedNode is a node as the plan would leave it.
type plannedNode struct {
	*state.Node
	current *state.Node // nil if added
	name    string      // the name that the node has now, or a placeholder
	added   bool        // the cluster does not have the node
	changes settings
	groups  []*demand // the groups that rely on the node
}

// nodePlan assigns groups to nodes, and nodes the settings that their groups need. It is greedy, so it can add a node
// where a search would not. It ignores CPU and memory, which the scheduler's own plan reports.
type nodePlan struct {
	*checker
	nodes    []*plannedNode
	assigned map[*demand][]*plannedNode
	added    int
}

// planNodes reports which node gets which settings, if the same settings on all nodes would not suit all jobs. It
// returns the nodes that it chose for each group, and removes from the group's shortfall what the plan provides.
func (c *checker) planNodes(demands []*demand) map[*demand][]*state.Node {
	all, conflict := c.missingSettings(demands)
	if len(all) == 0 {
		return nil
	}
	p := &nodePlan{checker: c, assigned: map[*demand][]*plannedNode{}}
	for n := range c.snap.Nodes() {
		if n.Status != state.NodeStatusDown && !n.Removed() {
			p.nodes = append(p.nodes, &plannedNode{Node: n, current: n, name: n.Name, changes: settings{}})
		}
	}
	slices.SortFunc(p.nodes, func(a, b *plannedNode) int { return cmp.Compare(a.name, b.name) })
	for n, groups := range c.residents(demands, p.nodes) {
		for _, d := range groups {
			p.assign(d, option{node: n})
			conflict = conflict || c.strandedBy(all, d, n.Node)
		}
	}
	if !conflict && !slices.ContainsFunc(demands, func(d *demand) bool { return c.strandedBy(all, d, d.Nodes[0]) }) {
		return nil
	}
	for _, d := range p.inOrder(demands) {
		p.place(d)
	}
	p.report(demands)
	chosen := map[*demand][]*state.Node{}
	for _, d := range demands {
		for _, n := range p.nodes {
			if slices.Contains(n.groups, d) {
				chosen[d] = append(chosen[d], n.Node)
			}
		}
		d.Shortfall = p.remainder(d, chosen[d])
	}
	return chosen
}

// option is a node that can get a group.
type option struct {
	node    *plannedNode
	changes settings
	absent  int  // number of the group's volumes that exist, but not on the node
	rejoins bool // the node needs a new invitation
	shares  bool // another group needs one of the group's missing volumes on the node
}

// optionOn returns what a node needs for a group, and reports whether the node then suits it and its other groups.
func (p *nodePlan) optionOn(d *demand, n *plannedNode) (option, bool) {
	s := d.on(n.Node)
	o := option{node: n, changes: p.settingsFor(d.job, &s), shares: slices.ContainsFunc(n.groups, d.sharesVolume)}
	changed := o.changes.applyTo(n.Node)
	objects := func(other *demand) bool {
		return other == d || d.excludes(other) || len(o.changes) > 0 && other.unmet(changed) > 0
	}
	hasName := func(other *plannedNode) bool { return other.Name == changed.Name }
	if d.unmet(changed) > 0 || slices.ContainsFunc(n.groups, objects) ||
		changed.Name != n.Name && slices.ContainsFunc(p.nodes, hasName) {
		return option{}, false
	}
	o.rejoins = changed.NodePool != n.NodePool && p.mustRejoin(n.Node, changed.NodePool)
	for _, name := range s.Volumes {
		if p.volumeExists(d.job.Namespace, name) {
			o.absent++
		}
	}
	return o, true
}

// options returns the nodes that can get a group, best first. Nodes that are in use are preferred, so that the others
// remain free for different settings.
func (p *nodePlan) options(d *demand) (options []option) {
	for _, n := range p.nodes {
		if o, suits := p.optionOn(d, n); suits {
			options = append(options, o)
		}
	}
	rank := map[bool]int{true: 0, false: 1}
	slices.SortStableFunc(options, func(a, b option) int {
		return cmp.Or(a.absent-b.absent, rank[a.shares]-rank[b.shares], len(a.changes)-len(b.changes),
			rank[b.rejoins]-rank[a.rejoins], len(b.node.groups)-len(a.node.groups))
	})
	return options
}

// inOrder sorts the groups so that those with the least choice come first, and then those that need no settings.
func (p *nodePlan) inOrder(demands []*demand) []*demand {
	keys := map[*demand][]int{}
	for _, d := range demands {
		usable, ready := 0, 0
		for _, o := range p.options(d) {
			if o.absent == 0 {
				usable++
			}
			if o.absent == 0 && len(o.changes) == 0 {
				ready++
			}
		}
		keys[d] = []int{usable, cmp.Or(ready, len(p.nodes)+1), len(d.job.Datacenters)}
	}
	return slices.SortedStableFunc(slices.Values(demands), func(a, b *demand) int {
		return slices.Compare(keys[a], keys[b])
	})
}

// place gives a group as many nodes as it needs, and adds nodes if the others cannot be changed.
func (p *nodePlan) place(d *demand) {
	for len(p.assigned[d]) < d.nodesNeeded() {
		if options := p.options(d); len(options) > 0 {
			p.assign(d, options[0])
			continue
		}
		n := newNode(d.Nodes[0], fmt.Sprint("NEW", p.added+1))
		o, suits := p.optionOn(d, n)
		if !suits {
			return
		}
		p.nodes, p.added = append(p.nodes, n), p.added+1
		p.assign(d, o)
	}
}

// newNode returns an unconfigured node on the same kind of machine as another.
func newNode(like *state.Node, name string) *plannedNode {
	n := &state.Node{
		Name: name, Datacenter: "dc1", NodePool: state.NodePoolDefault, Region: like.Region, HostIP: like.HostIP,
		Attributes: maps.Clone(like.Attributes), Drivers: like.Drivers, Resources: like.Resources, Level: like.Level,
	}
	maps.DeleteFunc(n.Attributes, func(key, _ string) bool { return strings.HasPrefix(key, "unique.") })
	return &plannedNode{Node: n, name: name, added: true, changes: settings{}}
}

func (p *nodePlan) assign(d *demand, o option) {
	n := o.node
	n.Node, n.groups = o.changes.applyTo(n.Node), append(n.groups, d)
	maps.Copy(n.changes, o.changes)
	p.assigned[d] = append(p.assigned[d], n)
}

// report adds an entry for each node that is changed or added.
func (p *nodePlan) report(demands []*demand) {
	for _, n := range p.nodes {
		if len(n.changes) == 0 && !n.added {
			continue
		}
		users := slices.DeleteFunc(slices.Clone(demands), func(d *demand) bool {
			if !slices.Contains(n.groups, d) {
				return true
			}
			return !n.added && d.unmet(n.current) == 0
		})
		summary := "Configure node " + n.name
		if n.Name != n.name {
			summary += fmt.Sprintf(" (called %s below)", n.Name)
		}
		if n.added {
			summary = fmt.Sprintf("No existing node is left for these jobs. Add a node (called %s here) with "+
				"`%s`", n.name, inviteCommand(n.NodePool))
		}
		switch {
		case len(n.changes) == 0:
			summary += "."
		case n.added:
			summary += ", and configure it"
		}
		if len(n.changes.withPrefix(prefixNetwork)) > 0 {
			summary += ", and adjust the range of each host network"
		}
		if len(n.changes) > 0 {
			summary += ":"
		}

		for _, d := range users {
			p.add(d.job, state.Prerequisite{Kind: kindNode, Summary: summary, Config: n.changesFor(d).config()})
			if p.mustRejoin(n.Node, n.NodePool) {
				p.add(d.job, rejoinPrerequisite([]string{n.name}, n.NodePool))
			}
		}
	}
}

// changesFor returns the changes of an existing node without the metadata that only other groups need.
func (n *plannedNode) changesFor(d *demand) settings {
	needed := maps.Clone(n.changes)
	for _, key := range n.changes.withPrefix(prefixMeta) {
		rest := maps.Clone(needed)
		delete(rest, prefixMeta+key)
		if !n.added && d.unmet(rest.applyTo(n.current)) == 0 {
			needed = rest
		}
	}
	return needed
}

// remainder returns what a group lacks once the plan is followed. Its nodes are all that can then get the group. For a
// group that no setting helps, it keeps only the causes of that, so that no other entry contradicts the plan.
func (p *nodePlan) remainder(d *demand, chosen []*state.Node) (s sched.Shortfall) {
	if len(chosen) == 0 {
		rest := d.on(p.settingsFor(d.job, &d.Shortfall).applyTo(d.Nodes[0]))
		rest.Constraints = slices.DeleteFunc(rest.Constraints, func(k state.Constraint) bool {
			_, _, known := p.settingFor(k)
			return known
		})
		return sched.Shortfall{Nodes: d.Nodes, Drivers: rest.Drivers, Constraints: rest.Constraints,
			HostNetworks: rest.HostNetworks}
	}
	for _, n := range p.nodes {
		if d.unmet(n.Node) == 0 {
			s.Nodes = append(s.Nodes, n.Node)
		}
	}
	for _, n := range chosen {
		s.Volumes = union(s.Volumes, d.on(n).Volumes)
	}
	return s
}

func namesOf(nodes []*state.Node) (names []string) {
	for _, n := range nodes {
		names = append(names, n.Name)
	}
	return names
}
