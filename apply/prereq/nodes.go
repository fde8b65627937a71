package prereq

import (
	"fmt"
	"slices"
	"strings"

	"github.com/hashicorp/hcl/v2/hclwrite"
	"github.com/zclconf/go-cty/cty"

	"github.com/drover-io/drover/sched"
	"github.com/drover-io/drover/state"
)

// checkNodes reports the node properties that a group needs.
func (c *checker) checkNodes(job *state.Job, s *sched.Shortfall) {
	if len(s.Nodes) == 0 {
		c.add(job, state.Prerequisite{Kind: state.PrerequisiteNodePool, Command: "drover invite",
			Summary: "The cluster has no node that runs workloads. Add one with the command that this prints:"})
		return
	}
	where := onNodes(s.Nodes)
	if s.NodePool {
		c.provideNodesInPool(job, s.Nodes)
	}
	if s.Datacenter {
		c.add(job, state.Prerequisite{
			Kind: state.PrerequisiteDatacenter,
			Summary: fmt.Sprintf(`No suitable node is in datacenter %s. Set datacenters = ["*"] in the jobs, or `+
				"configure %s:", quoteAll(job.Datacenters, " or "), where),
			Config: setting(cty.StringVal(datacenterFor(job)), "datacenter"),
		})
	}
	for _, k := range s.Constraints {
		c.add(job, c.constraintPrerequisite(k, where))
	}
	for _, name := range s.Drivers {
		c.add(job, driverPrerequisite(name, s.Nodes[0]))
	}
	for _, name := range s.HostNetworks {
		c.add(job, hostNetworkPrerequisite(name, where))
	}
}

func hostNetworkPrerequisite(name, where string) state.Prerequisite {
	p := state.Prerequisite{Kind: state.PrerequisiteNodeSetting}
	if sched.IsAddress(name) {
		p.Summary = fmt.Sprintf("No suitable node has the address %s, at which a port is published. Bring up its "+
			"interface, or publish the port at an address of a node.", name)
		return p
	}

	p.Summary = fmt.Sprintf("No suitable node has host network %q. Adjust its range, and configure %s:", name, where)
	p.Config = labeledSetting("host_network", name, "cidr", exampleRange)
	return p
}

// Suits returns whether a node has the pool, datacenter, drivers and attributes that a group requires.
func Suits(snap *state.Snapshot, job *state.Job, g *state.TaskGroup) func(*state.Node) bool {
	shortfall := sched.ShortfallFunc(snap, job, g)
	return func(n *state.Node) bool {
		s := shortfall(n)
		return !s.NodePool && !s.Datacenter && len(s.Drivers)+len(s.Constraints) == 0
	}
}

// constraintsOf returns the constraints of a job and of all its groups and tasks.
func constraintsOf(job *state.Job) []state.Constraint {
	all := slices.Clone(job.Constraints)
	for _, g := range job.TaskGroups {
		all = append(all, g.Constraints...)
		for _, t := range g.Tasks {
			all = append(all, t.Constraints...)
		}
	}
	return all
}

func isSetConstraint(k state.Constraint) bool {
	return strings.HasPrefix(k.Operand, state.OperandSetContains)
}

// setFor returns a value that meets the set constraints of all jobs on an attribute, because a node has only one.
func (c *checker) setFor(attribute string) string {
	var members []string
	for _, job := range c.jobs {
		for _, k := range constraintsOf(job) {
			if value, known := satisfyingValue(k); known && k.LTarget == attribute && isSetConstraint(k) {
				for member := range strings.SplitSeq(value, ",") {
					members = append(members, strings.TrimSpace(member))
				}
			}
		}
	}
	return strings.Join(union(members), ",")
}

// constraintPrerequisite describes a constraint that no node meets, with the setting that would meet it if there is
// one.
func (c *checker) constraintPrerequisite(k state.Constraint, where string) state.Prerequisite {
	text := strings.TrimSpace(fmt.Sprintf("%s %s %s", k.LTarget, k.Operand, k.RTarget))
	p := state.Prerequisite{
		Kind:    state.PrerequisiteNodeAttribute,
		Summary: fmt.Sprintf("No suitable node meets the constraint %q.", text),
	}
	if key, value, known := c.settingFor(k); known {
		p.Config = settings{key: value}.config()
		if key == keyName {
			where = "one node"
		}
	}
	if p.Config == "" {
		p.Summary += " Add such a node, or change the constraint. " + c.describeValues(k.LTarget)
	} else {
		p.Summary += fmt.Sprintf(" Configure %s:", where)
	}
	return p
}

// describeValues returns a sentence about the values that the nodes have for a constraint's attribute.
func (c *checker) describeValues(attribute string) string {
	const shown = 5
	var values []string
	for n := range c.snap.Nodes() {
		if value, known := n.Variable(strings.Trim(attribute, "${} ")); known && !n.Removed() {
			values = append(values, value)
		}
	}
	if values = union(values); len(values) == 0 || len(values) > shown {
		return "`drover node status --verbose NODE` lists a node's attributes."
	}
	return "The nodes have " + quoteAll(values, ", ") + "."
}

func driverPrerequisite(name string, n *state.Node) state.Prerequisite {
	reason := "add it to drivers.enabled in the agent's configuration"
	if text := n.Drivers[name].HealthDescription; text != "" {
		reason = text
	}
	return state.Prerequisite{
		Kind:    state.PrerequisiteNodeSetting,
		Summary: fmt.Sprintf("No suitable node has a working driver %q. On node %s: %s.", name, n.Name, reason),
	}
}

// onNodes names the nodes of which at least one needs a setting.
func onNodes(nodes []*state.Node) string {
	if len(nodes) == 1 {
		return "node " + nodes[0].Name
	}
	return "the nodes that are to run them"
}

// nodeList names a few nodes and counts the rest.
func nodeList(names []string) string {
	const shown = 5
	slices.Sort(names)
	switch {
	case len(names) == 1:
		return "node " + names[0]
	case len(names) > shown:
		return fmt.Sprintf("nodes %s and %d more", strings.Join(names[:shown], ", "), len(names)-shown)
	}
	return "nodes " + strings.Join(names, ", ")
}

func quoteAll(values []string, separator string) string {
	quoted := make([]string, len(values))
	for i, v := range values {
		quoted[i] = fmt.Sprintf("%q", v)
	}
	return strings.Join(quoted, separator)
}

// setting returns agent configuration that sets one attribute. All elements of path but the last are blocks.
func setting(value cty.Value, path ...string) string {
	f := hclwrite.NewEmptyFile()
	body := f.Body()
	for _, name := range path[:len(path)-1] {
		body = body.AppendNewBlock(name, nil).Body()
	}
	body.SetAttributeValue(path[len(path)-1], value)
	return string(f.Bytes())
}

// labeledSetting returns a client block that contains a labeled block with one attribute.
func labeledSetting(block, label, attribute, value string) string {
	f := hclwrite.NewEmptyFile()
	client := f.Body().AppendNewBlock("client", nil).Body()
	client.AppendNewBlock(block, []string{label}).Body().SetAttributeValue(attribute, cty.StringVal(value))
	return string(f.Bytes())
}
