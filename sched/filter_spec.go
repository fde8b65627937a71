package sched

import (
	"slices"
	"strings"

	"github.com/drover-io/drover/jobspecs/taskconfig"
	"github.com/drover-io/drover/sched/internal/constraint"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/volumes/imagevolume"
)

// groupSpec holds the compiled placement requirements of a task group. It is immutable.
type groupSpec struct {
	job              *state.Job
	group            *state.TaskGroup
	asUpdated        *state.TaskGroup // decides the order of an update; see imagevolume.WithReadOnlyVolumes
	count            int              // the current count, which group.Count is not in every version
	res              resources        // per allocation; CPU is invalid if cpuPerNode is set
	cpuPerNode       bool             // CPU is given in cores, so the MHz depend on the node
	scaled           bool             // vertical scaling has changed the amounts in group
	cores            int              // reserved cores per allocation
	devices          []deviceSpec
	hardwareBytes    int                         // upper bound on plan bytes for an allocation's cores and devices
	staticPorts      []int                       // static ports
	dynamicPorts     int                         // number of dynamic ports
	drivers          []string                    // sorted and deduplicated
	images           []*taskconfig.PlatformImage // those whose platforms are known
	checks           []*constraint.Check         // constraints that are evaluated once per class
	uniqueChecks     []*constraint.Check         // constraints that are evaluated for every node
	terms            string                      // equal for specs that the class filters treat alike
	limits           []*distinctLimit            // distinct_hosts and distinct_property
	jobDistinctHosts bool                        // distinct_hosts applies to the whole job
	exclusive        bool                        // an allocation starts only after its predecessor has stopped
	orderByImage     bool                        // see takesOverFrom
	volumes          []state.VolumeRequest
	volumeSnap       *state.Snapshot // for volumes and earlier job versions; may be nil
	needsAddress     bool            // each allocation needs its own IP address
	networks         []string        // host networks that its ports use
	repeatedPorts    []state.Port    // static ports that share their number with another
	affinities       *affinities
	spreads          []*spread
}

// newGroupSpec compiles the requirements of a group, with the amounts that vertical scaling has set.
func newGroupSpec(job *state.Job, g *state.TaskGroup) *groupSpec {
	g = job.ScaledGroup(g)
	held := g.Resources()
	a := &groupSpec{
		job: job, group: g, res: allocResources(&held), cpuPerNode: g.CountsCores(), cores: g.CoreCount(),
		devices: newDeviceSpecs(g), limits: distinctLimits(job, g), spreads: spreadsOf(job, g),
		count: job.CountInForce(g), asUpdated: imagevolume.WithReadOnlyVolumes(job, g),
	}
	a.exclusive = a.asUpdated.Alone() || job.Type == state.JobTypeSystem
	a.orderByImage = g.Update.MaxSurge == nil && imagevolume.PassedOn(job, g)
	a.scaled = g.ScalesTasks() && g != job.Group(g.Name)
	a.jobDistinctHosts = slices.ContainsFunc(a.limits, func(l *distinctLimit) bool { return l.hosts && l.scope == "" })
	a.hardwareBytes = coreBytes * a.cores
	for i := range a.devices {
		a.hardwareBytes += deviceBytes * a.devices[i].Count
	}
	if len(g.Networks) > 0 {
		for _, p := range g.Networks[0].ReservedPorts {
			if !slices.Contains(a.staticPorts, p.Value) {
				a.staticPorts = append(a.staticPorts, p.Value)
			}
		}
		a.dynamicPorts = len(g.Networks[0].DynamicPorts)
	}
	a.needsAddress, a.networks, a.repeatedPorts = g.HasAddress(), g.HostNetworks(), g.RepeatedPorts()
	a.addChecks(job.Constraints)
	a.addChecks(g.Constraints)
	affinityLists := [][]state.Affinity{job.Affinities, g.Affinities}
	for i := range g.Tasks {
		t := &g.Tasks[i]
		a.addChecks(t.Constraints)
		a.drivers = append(a.drivers, state.DriverOf(t))
		if t.Driver == rawExec {
			a.drivers = append(a.drivers, rawExec)
		}
		affinityLists = append(affinityLists, t.Affinities)
	}
	slices.Sort(a.drivers)
	a.drivers = slices.Compact(a.drivers)
	a.affinities = newAffinities(affinityLists...)
	a.volumes, a.images = g.VolumeRequests(), taskconfig.PlatformImages(job, g)
	var terms []string
	for _, f := range classFilters {
		terms = append(append(terms, f.terms(a)...), "")
	}
	a.terms = strings.Join(terms, "\x00")
	return a
}

// versionSpec compiles a group of any version of a job. The count and the scaled amounts belong to the job's row, which
// is nil if the job has been deleted.
func versionSpec(snap *state.Snapshot, row, version *state.Job, group string) *groupSpec {
	if row == nil {
		row = version
	}

	spec := newGroupSpec(version, row.ScaledGroup(version.Group(group))).withVolumes(snap)
	if current := row.Group(group); current != nil {
		spec.count = row.CountInForce(current)
	}
	return spec
}

func (spec *groupSpec) addChecks(cs []state.Constraint) {
	for _, c := range cs {
		if isDistinctConstraint(c) {
			continue
		}
		if k := constraint.Compile(c); k.Unique {
			spec.uniqueChecks = append(spec.uniqueChecks, k)
		} else {
			spec.checks = append(spec.checks, k)
		}
	}
}

// reservesNoMemory reports whether the group is a Compose service whose file reserves no memory.
func (spec *groupSpec) reservesNoMemory() bool {
	return spec.res.MemoryMB == state.LeastMemoryMB*len(spec.group.Tasks) && imagevolume.PassedOn(spec.job, spec.group)
}

// resourcesOn returns the resources that an allocation reserves on a node.
func (spec *groupSpec) resourcesOn(n *state.Node) resources {
	if !spec.cpuPerNode {
		return spec.res
	}
	held := spec.group.ResourcesOn(&n.Resources)
	return allocResources(&held)
}

// admits reports whether an existing allocation may stay on a node after its job has changed.
func (spec *groupSpec) admits(n *state.Node) bool {
	return spec.selects(n) && taskconfig.UnsupportedImage(spec.images, n) == nil
}

// selects reports whether a node has the pool, datacenter and attributes that the job asks for.
func (spec *groupSpec) selects(n *state.Node) bool {
	return inPool(spec.job.NodePool, n.NodePool) && inDatacenter(spec.job, n.Datacenter) &&
		len(failedChecks(spec.checks, n)) == 0 && len(failedChecks(spec.uniqueChecks, n)) == 0
}
