package prereq

import (
	"maps"
	"slices"

	"github.com/drover-io/drover/sched"
	"github.com/drover-io/drover/state"
)

// maxPlannedReplicas limits the number of nodes that are planned for one group.
const maxPlannedReplicas = 100

// demand is what one group requires of nodes.
type demand struct {
	job   *state.Job
	group *state.TaskGroup
	on    func(*state.Node) sched.Shortfall
	sched.Shortfall
}

func (c *checker) newDemand(job *state.Job, g *state.TaskGroup) *demand {
	return &demand{job: job, group: g, on: sched.ShortfallFunc(c.snap, job, g)}
}

// unmet returns the number of the group's requirements that a node does not meet, other than volumes.
func (d *demand) unmet(n *state.Node) int {
	s := d.on(n)
	count := len(s.Drivers) + len(s.Constraints) + len(s.HostNetworks)
	for _, lacks := range []bool{s.NodePool, s.Datacenter} {
		if lacks {
			count++
		}
	}
	return count
}

// nodesNeeded returns the number of nodes without which the group cannot run completely.
func (d *demand) nodesNeeded() int {
	if onePerNode(d.job, d.group) && !state.OnEveryNode(d.job.Type) {
		return min(d.group.Count, maxPlannedReplicas)
	}
	return min(d.group.Count, 1)
}

// onePerNode reports whether a group's allocations cannot share a node.
func onePerNode(job *state.Job, g *state.TaskGroup) bool {
	isDistinct := func(k state.Constraint) bool {
		return k.Operand == state.OperandDistinctProperty ||
			k.Operand == state.OperandDistinctHosts && k.RTarget != "false"
	}
	return len(staticPorts(g)) > 0 || slices.ContainsFunc(slices.Concat(job.Constraints, g.Constraints), isDistinct)
}

func staticPorts(g *state.TaskGroup) (ports []int) {
	for _, n := range g.Networks {
		for _, p := range n.ReservedPorts {
			ports = append(ports, p.Value)
		}
	}
	return ports
}

// excludes reports whether two groups cannot share a node, because they use the same static port.
func (d *demand) excludes(other *demand) bool {
	ports := staticPorts(d.group)
	return slices.ContainsFunc(staticPorts(other.group), func(p int) bool { return slices.Contains(ports, p) })
}

// sharesVolume reports whether two groups lack the same volume, and so are best planned for the same node.
func (d *demand) sharesVolume(other *demand) bool {
	return d.job.Namespace == other.job.Namespace &&
		slices.ContainsFunc(d.Volumes, func(name string) bool { return slices.Contains(other.Volumes, name) })
}

// residents returns the groups that run on each node and can stay there. For a checked job, they are among demands.
func (c *checker) residents(demands []*demand, nodes []*plannedNode) map[*plannedNode][]*demand {
	byGroup := map[[3]string]*demand{}
	checked := map[[2]string]bool{}
	for _, d := range demands {
		byGroup[[3]string{d.job.Namespace, d.job.ID, d.group.Name}] = d
		checked[[2]string{d.job.Namespace, d.job.ID}] = true
	}
	out := map[*plannedNode][]*demand{}
	for _, n := range nodes {
		for a := range c.snap.AllocsByNode(n.ID) {
			job := c.snap.Job(a.Namespace, a.JobID)
			if a.TerminalClient() || a.TerminalDesired() || job == nil || state.OnEveryNode(job.Type) {
				continue
			}
			key := [3]string{a.Namespace, a.JobID, a.TaskGroup}
			if g := job.Group(a.TaskGroup); g != nil && byGroup[key] == nil && !checked[[2]string(key[:2])] {
				byGroup[key] = c.newDemand(job, g)
			}
			if d := byGroup[key]; d != nil && !slices.Contains(out[n], d) && d.unmet(n.Node) == 0 {
				out[n] = append(out[n], d)
			}
		}
	}
	return out
}

// missingSettings returns the settings that the groups lack, and whether any two groups need different values.
func (c *checker) missingSettings(demands []*demand) (all settings, differ bool) {
	all = settings{}
	for _, d := range demands {
		needed := c.settingsFor(d.job, &d.Shortfall)
		for key, value := range needed {
			other, has := all[key]
			differ = differ || has && other != value
		}
		maps.Copy(all, needed)
	}
	return all, differ
}

// strandedBy reports whether giving a node the settings leaves the group with a shortfall that it would not have with
// only its own settings.
func (c *checker) strandedBy(all settings, d *demand, n *state.Node) bool {
	s := d.on(n)
	return d.unmet(all.applyTo(n)) > d.unmet(c.settingsFor(d.job, &s).applyTo(n))
}
