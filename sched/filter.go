package sched

import (
	"strings"

	"github.com/drover-io/drover/state"
)

// classFilters ask what a node is. Nodes of one class get the same answer, so only one of them is asked.
var classFilters = []classFilter{
	statusFilter{}, eligibilityFilter{}, poolFilter{}, datacenterFilter{}, driverFilter{},
	constraintFilter{},
}

// nodeFilters ask what is left on a node, and what else differs between nodes of a class.
var nodeFilters = []filter{
	uniqueFilter{}, volumeFilter{}, cpuFilter{}, memoryFilter{}, diskFilter{}, coresFilter{}, deviceFilter{},
	portFilter{}, addressFilter{}, hostNetworkFilter{}, distinctFilter{}, quotaFilter{},
}

// Names of the filters, as scripts read them.
const (
	filterStatus      = "status"
	filterEligibility = "eligibility"
	filterPool        = "node pool"
	filterDatacenter  = "datacenter"
	filterDriver      = "driver"
	filterConstraint  = "constraint"
	filterCPU         = "cpu"
	filterCores       = "cores"
	filterDevice      = "device"
	filterMemory      = "memory"
	filterDisk        = "disk"
	filterPort        = "port"
	filterNetwork     = "network"
	filterHosts       = "distinct_hosts"
	filterProperty    = "distinct_property"
	filterVolume      = "volume"
	filterQuota       = "quota"
	filterEveryNode   = "one per node"
)

// filter keeps allocations off nodes. Placement and explanations ask the same filters.
type filter interface {
	// rejects returns why a node cannot take one more allocation of a group; nothing means that it can.
	rejects(a *ask, n *site) []reason
}

// classFilter is a filter that gives all nodes of a class the same answer.
type classFilter interface {
	filter
	// terms names what the filter looks at in the group: groups with equal terms get equal answers.
	terms(a *ask) []string
}

// site is a node that may take an allocation.
type site struct {
	vacancy
	pos      int       // its place in the fleet
	now      int64     // cluster time
	presence *presence // of the job; nil where its other allocations do not matter
	slot     int       // the index of the allocation to be placed, plus 1; 0 for any

	ends     []*state.Alloc // that are taken to have ended
	replaces *state.Alloc   // of ends, the one whose share of the quota the allocation takes over
}

// reason is why a filter rejects a node. Equal reasons for several nodes are counted together.
type reason interface {
	filter() string // its name
	// text is true of every node that is rejected for this reason.
	text(a *ask) string
	// remedy is the smallest change after which at least one of some nodes, which lack nothing else, can take an
	// allocation, and how many of them then can.
	remedy(a *ask, nodes []*site) (change string, fit int)
}

// localReason is a reason with more to say about a single node.
type localReason interface {
	reason
	here(a *ask, n *site) string
}

// suits reports whether the class filters accept a node.
func (a *ask) suits(n *site) bool {
	for _, f := range classFilters {
		if f.rejects(a, n) != nil {
			return false
		}
	}
	return true
}

// fits reports whether the node filters accept a node.
func (a *ask) fits(n *site) bool {
	for _, f := range nodeFilters {
		if f.rejects(a, n) != nil {
			return false
		}
	}
	return true
}

// rejections are all reasons why a node cannot take one more allocation.
func (a *ask) rejections(n *site) []reason {
	var out []reason
	for _, f := range classFilters {
		out = append(out, f.rejects(a, n)...)
	}
	for _, f := range nodeFilters {
		out = append(out, f.rejects(a, n)...)
	}
	return out
}

// sentence says why one node is rejected.
func sentence(r reason, a *ask, n *site) string {
	if local, ok := r.(localReason); ok {
		return local.here(a, n)
	}
	return withName(r, a)
}

// withName is a reason after the name of its filter, unless it begins with that anyway.
func withName(r reason, a *ask) string {
	text := r.text(a)
	if strings.HasPrefix(text, r.filter()+" ") {
		return text
	}
	return r.filter() + ": " + text
}
