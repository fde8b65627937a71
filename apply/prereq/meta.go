package prereq

import (
	"fmt"
	"regexp"
	"slices"

	"github.com/drover-io/drover/state"
)

// metaReference matches a reference to node metadata, and captures the key.
var metaReference = regexp.MustCompile(`\$\$?\{\s*meta\.([\w.-]+)\s*\}`)

// checkNodeMeta reports the node metadata that a group interpolates and that some of its nodes lack. The scheduler
// does not consider it, so every node that can get the group needs it.
func (c *checker) checkNodeMeta(job *state.Job, g *state.TaskGroup, nodes []*state.Node) {
	for _, key := range metaKeys(g) {
		if slices.ContainsFunc(constraintsOf(job), func(k state.Constraint) bool {
			return k.LTarget == "${meta."+key+"}" && k.Operand != state.OperandDistinctProperty
		}) {
			continue // the constraint has its own entry, with the right value
		}
		if lacking := withoutMeta(nodes, key); len(lacking) > 0 {
			c.add(job, state.Prerequisite{
				Kind: state.PrerequisiteNodeAttribute, Config: settings{prefixMeta + key: "VALUE"}.config(),
				Summary: fmt.Sprintf("Tasks or services use ${meta.%s}, which is not set on %s. Configure:", key,
					nodeList(lacking)),
			})
		}
	}
}

// checkDistinctMeta reports the node metadata that a group's distinct_property compares, if too few nodes have it.
func (c *checker) checkDistinctMeta(job *state.Job, g *state.TaskGroup, nodes []*state.Node) {
	for _, k := range slices.Concat(job.Constraints, g.Constraints) {
		m := metaReference.FindStringSubmatch(k.LTarget)
		if m == nil || k.Operand != state.OperandDistinctProperty {
			continue
		}
		if lacking := withoutMeta(nodes, m[1]); len(lacking) > 0 && len(nodes)-len(lacking) < g.Count {
			c.add(job, state.Prerequisite{
				Kind: state.PrerequisiteNodeAttribute, Config: settings{prefixMeta + m[1]: "VALUE"}.config(),
				Summary: fmt.Sprintf("Allocations need nodes with different values of ${meta.%s}, which is not set "+
					"on %s. Configure each with its own value:", m[1], nodeList(lacking)),
			})
		}
	}
}

// withoutMeta returns the names of the nodes that lack a key of the metadata.
func withoutMeta(nodes []*state.Node, key string) (names []string) {
	for _, n := range nodes {
		if _, has := n.Meta[key]; !has {
			names = append(names, n.Name)
		}
	}
	return names
}

// metaKeys returns the sorted keys of the node metadata in a group's driver options, environment and services.
func metaKeys(g *state.TaskGroup) (keys []string) {
	var values []any
	services := slices.Clone(g.Services)
	for _, t := range g.Tasks {
		values = append(values, t.Config, envText(&t), t.User)
		services = append(services, t.Services...)
	}
	for _, s := range services {
		values = append(values, s.Name, s.Tags, s.Address)
	}
	for _, m := range metaReference.FindAllStringSubmatch(fmt.Sprint(values), -1) {
		if escaped := m[0][1] == '$'; !escaped {
			keys = append(keys, m[1])
		}
	}
	return union(keys)
}
