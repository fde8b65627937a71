package sched

import (
	"strings"

	"github.com/drover-io/drover/state"
)

// classFilters check properties that all nodes of a class share, so they run once per class.
var classFilters = []classFilter{
	statusFilter{}, eligibilityFilter{}, poolFilter{}, datacenterFilter{}, driverFilter{},
	constraintFilter{}, platformFilter{},
}

// nodeFilters check free resources and other properties that differ within a class.
var nodeFilters = []filter{
	uniqueFilter{}, volumeFilter{}, cpuFilter{}, memoryFilter{}, diskFilter{}, coresFilter{}, deviceFilter{},
	portFilter{}, addressFilter{}, hostNetworkFilter{}, singletonFilter{}, distinctFilter{}, quotaFilter{},
	passiveFilter{}, anchorFilter{},
}

// Filter names. They are part of the API and must not change.
const (
	filterStatus      = "status"
	filterEligibility = "eligibility"
	filterPool        = "node pool"
	filterDatacenter  = "datacenter"
	filterDriver      = "driver"
	filterConstraint  = "constraint"
	filterPlatform    = "platform"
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
	filterSingleton   = "singleton"
	filterQuota       = "quota"
	filterEveryNode   = "one per node"
	filterPassive     = "passive cluster"
	filterAnchor      = "previous node"
)

// filter excludes nodes from placement. Placement and explanations use the same filters.
type filter interface {
	// rejects returns the reasons why a node cannot take another allocation of a group, or nil if it can.
	rejects(a *groupSpec, n *candidateNode) []reason
}

// classFilter is a filter whose result is the same for all nodes of a class.
type classFilter interface {
	filter
	// terms returns the parts of the spec that the filter reads. Specs with equal terms get equal results.
	terms(a *groupSpec) []string
}

// candidateNode is a node that is being considered for an allocation.
type candidateNode struct {
	freeNode
	pos    int        // position in the fleet
	layout *jobLayout // nil if the job's other allocations are irrelevant
	slot   int        // index of the allocation to place, plus 1; 0 for any

	stopped  []*state.Alloc // allocations that are assumed to have stopped
	replaces *state.Alloc   // the member of stopped whose quota share is reused

	reserved []*slotReservation // not subtracted from the free resources, see unreserved
	vacated  []*state.Alloc     // members of stopped whose resources were added to the free ones
}

// reason explains why a filter rejects a node. Nodes with equal reasons are counted together.
type reason interface {
	filter() string // name of the filter
	// text returns a description that applies to every node rejected for this reason.
	text(a *groupSpec) string
	// remedy returns the smallest change that makes at least one of the nodes feasible, and the number of nodes that it
	// makes feasible. The nodes are rejected for no other reason.
	remedy(a *groupSpec, nodes []*candidateNode) (change string, fit int)
}

// nodeReason is a reason that can give details about a specific node.
type nodeReason interface {
	reason
	textOn(a *groupSpec, n *candidateNode) string
}

// matchesClass reports whether the class filters accept a node.
func (spec *groupSpec) matchesClass(n *candidateNode) bool {
	for _, f := range classFilters {
		if f.rejects(spec, n) != nil {
			return false
		}
	}
	return true
}

// fits reports whether the node filters accept a node.
func (spec *groupSpec) fits(n *candidateNode) bool {
	n = n.unreserved(spec)
	for _, f := range nodeFilters {
		if f.rejects(spec, n) != nil {
			return false
		}
	}
	return true
}

// rejections returns all reasons why a node cannot take another allocation.
func (spec *groupSpec) rejections(n *candidateNode) []reason {
	n = n.unreserved(spec)

	var out []reason
	for _, f := range classFilters {
		out = append(out, f.rejects(spec, n)...)
	}
	for _, f := range nodeFilters {
		out = append(out, f.rejects(spec, n)...)
	}
	return out
}

// describeReason explains why a specific node is rejected.
func describeReason(r reason, spec *groupSpec, n *candidateNode) string {
	if local, ok := r.(nodeReason); ok {
		return local.textOn(spec, n.unreserved(spec))
	}
	return withFilterName(r, spec)
}

// withFilterName returns a reason's text prefixed with the filter's name, unless the text already starts with it.
func withFilterName(r reason, spec *groupSpec) string {
	text := r.text(spec)
	if strings.HasPrefix(text, r.filter()+" ") {
		return text
	}
	return r.filter() + ": " + text
}
