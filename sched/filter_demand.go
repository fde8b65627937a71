package sched

import (
	"slices"
	"strings"

	"github.com/drover-io/drover/state"
)

// ask is what a task group asks of a node, ready to be held against many nodes. It never changes.
type ask struct {
	job        *state.Job
	group      *state.TaskGroup
	res        room // what an allocation holds; its CPU is meaningless where byNode is set
	byNode     bool // it counts in cores: what that is in MHz depends on the node
	cores      int  // whole cores that an allocation has for itself
	devices    []deviceAsk
	namedBytes int                 // that naming the cores and devices of an allocation takes in a plan at most
	static     []int               // ports by number
	dynamic    int                 // ports that the scheduler picks
	drivers    []string            // sorted, each once
	checks     []*constraint.Check // the same for all nodes of a class
	uniques    []*constraint.Check // asked of every node
	terms      string              // names what is asked of a class: asks of equal terms get equal answers
	limits     []*limit            // distinct_hosts and distinct_property
	apart      bool                // its job wants all of its allocations on different hosts
	alone      bool                // an allocation starts only once the one before it in its slot has ended
	volumes    []state.VolumeRequest
	owners     *state.Snapshot // says what the names of the volumes mean; nil where that does not matter
	address    bool            // an allocation has an address of its own
	networks   []string        // of the node, that ports are opened on
	likes      *affinities
	spreads    []*spread
}

// newAsk compiles a group.
func newAsk(job *state.Job, g *state.TaskGroup) *ask {
	held := g.Resources()
	a := &ask{
		job: job, group: g, res: heldBy(&held), byNode: g.CountsCores(), cores: g.CoreCount(),
		devices: newDeviceAsks(g), limits: limitsOf(job, g), spreads: spreadsOf(job, g),
		alone: g.Alone() || job.Type == state.JobTypeSystem,
	}
	a.apart = slices.ContainsFunc(a.limits, func(l *limit) bool { return l.hosts && l.scope == "" })
	a.namedBytes = coreBytes * a.cores
	for i := range a.devices {
		a.namedBytes += deviceBytes * a.devices[i].Count
	}
	if len(g.Networks) > 0 {
		for _, p := range g.Networks[0].ReservedPorts {
			a.static = append(a.static, p.Value)
		}
		a.dynamic = len(g.Networks[0].DynamicPorts)
	}
	a.address, a.networks = g.HasAddress(), g.HostNetworks()
	a.addChecks(job.Constraints)
	a.addChecks(g.Constraints)
	likes := [][]state.Affinity{job.Affinities, g.Affinities}
	for i := range g.Tasks {
		t := &g.Tasks[i]
		a.addChecks(t.Constraints)
		a.drivers = append(a.drivers, state.DriverOf(t))
		likes = append(likes, t.Affinities)
	}
	slices.Sort(a.drivers)
	a.drivers = slices.Compact(a.drivers)
	a.likes = newAffinities(likes...)
	a.volumes = g.VolumeRequests()
	var terms []string
	for _, f := range classFilters {
		terms = append(append(terms, f.terms(a)...), "")
	}
	a.terms = strings.Join(terms, "\x00")
	return a
}

func (a *ask) addChecks(cs []state.Constraint) {
	for _, c := range cs {
		if isLimit(c) {
			continue
		}
		if k := constraint.Compile(c); k.Unique {
			a.uniques = append(a.uniques, k)
		} else {
			a.checks = append(a.checks, k)
		}
	}
}

// on is what an allocation holds on a node.
func (a *ask) on(n *state.Node) room {
	if !a.byNode {
		return a.res
	}
	held := a.group.ResourcesOn(&n.Resources)
	return heldBy(&held)
}

// admits reports whether an allocation that is on the node already may stay there after its job changed.
func (a *ask) admits(n *state.Node) bool {
	return inPool(a.job.NodePool, n.NodePool) && inDatacenter(a.job, n.Datacenter) &&
		len(failedChecks(a.checks, n)) == 0 && len(failedChecks(a.uniques, n)) == 0
}
