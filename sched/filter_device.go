package sched

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/drover-io/drover/sched/internal/constraint"
	"github.com/drover-io/drover/state"
)

// maxDeviceTries limits the search for devices on one node. Groups rarely have several requests that match the same
// device group. A search that hits the limit fails, so devices are never overcommitted.
const maxDeviceTries = 256

// deviceSpec is a compiled device request.
type deviceSpec struct {
	state.RequestedDevice
	checks     []*constraint.Check
	affinities *affinities
	allowedIDs map[string]bool // acceptable instance IDs; nil for any
}

func newDeviceSpecs(g *state.TaskGroup) []deviceSpec {
	var out []deviceSpec
	for _, r := range g.DeviceRequests() {
		d := deviceSpec{RequestedDevice: r, affinities: newAffinities(r.Affinities)}
		for _, c := range r.Constraints {
			d.checks = append(d.checks, constraint.Compile(c))
			d.restrictIDs(c)
		}
		out = append(out, d)
	}
	return out
}

// restrictIDs limits the request to the instances that a constraint on ${device.ids} lists.
func (d *deviceSpec) restrictIDs(c state.Constraint) {
	if strings.ReplaceAll(c.LTarget, " ", "") != "${device.ids}" {
		return
	}
	switch constraint.Operand(c.Operand) {
	case state.OperandEqual, state.OperandSetContains, state.OperandSetContainsAny:
		d.allowedIDs = constraint.Elements(c.RTarget)
	}
}

// deviceLookup returns a Lookup for the attributes of a device group, such as device.attr.memory.
func deviceLookup(d *state.NodeDevice) constraint.Lookup {
	return func(name string) (string, bool) {
		if key, ok := strings.CutPrefix(name, "device.attr."); ok {
			v, has := d.Attributes[key]
			return v, has
		}
		switch name {
		case "device.vendor":
			return d.Vendor, true
		case "device.type":
			return d.Type, true
		case "device.model", "device.name":
			return d.Name, true
		case "device.ids":
			ids := make([]string, 0, len(d.Instances))
			for _, i := range d.Instances {
				ids = append(ids, i.ID)
			}
			return strings.Join(ids, ","), true
		}
		return "", false
	}
}

// failedCheck returns the first constraint that a device group does not satisfy, or nil.
func (d *deviceSpec) failedCheck(kind *state.NodeDevice) *constraint.Check {
	lookup := deviceLookup(kind)
	for _, c := range d.checks {
		if !c.Passes(lookup) {
			return c
		}
	}
	return nil
}

// freeInstances returns the instances of a device group that are available to the request.
func (d *deviceSpec) freeInstances(kind *state.NodeDevice, taken *claims) []string {
	out := taken.freeInstances(kind)
	if d.allowedIDs != nil {
		out = slices.DeleteFunc(out, func(id string) bool { return !d.allowedIDs[id] })
	}
	return out
}

// deviceSearch assigns a device group to each request without using an instance twice.
type deviceSearch struct {
	specs    []deviceSpec
	node     *state.NodeResources
	tries    int
	kinds    [][]*state.NodeDevice // matching device groups per request, best first
	ids      [][]string
	affinity float64
}

// findDevices chooses the devices for an allocation. It returns their IDs in plan order and their affinity score from
// -1 to 1, and reports false if too few devices are free.
func findDevices(specs []deviceSpec, total *state.NodeResources,
	taken *claims) (ids []string, affinity float64, ok bool) {
	s := &deviceSearch{specs: specs, node: total, ids: make([][]string, len(specs))}
	for i := range specs {
		kinds := specs[i].candidates(total)
		if len(kinds) == 0 {
			return nil, 0, false
		}
		s.kinds = append(s.kinds, kinds)
	}
	if !s.assign(0, taken) {
		return nil, 0, false
	}
	return slices.Concat(s.ids...), s.affinity / float64(max(1, countWithAffinities(specs))), true
}

// candidates returns the node's matching device groups, ordered by affinity.
func (d *deviceSpec) candidates(total *state.NodeResources) []*state.NodeDevice {
	var out []*state.NodeDevice
	for i := range total.Devices {
		if kind := &total.Devices[i]; d.Matches(kind) && d.failedCheck(kind) == nil {
			out = append(out, kind)
		}
	}
	if d.affinities != nil {
		slices.SortStableFunc(out, func(a, b *state.NodeDevice) int {
			return cmp.Compare(d.affinities.score(deviceLookup(b)), d.affinities.score(deviceLookup(a)))
		})
	}
	return out
}

// countWithAffinities returns the number of requests that have affinities.
func countWithAffinities(specs []deviceSpec) int {
	n := 0
	for i := range specs {
		if specs[i].affinities != nil {
			n++
		}
	}
	return n
}

func (s *deviceSearch) assign(i int, taken *claims) bool {
	if i == len(s.specs) {
		return true
	}
	d := &s.specs[i]
	for _, kind := range s.kinds[i] {
		s.tries++
		if s.tries > maxDeviceTries {
			return false
		}
		free := d.freeInstances(kind, taken)
		if len(free) < d.Count {
			continue
		}
		s.ids[i] = free[:d.Count:d.Count]
		if s.assign(i+1, taken.with(s.node, coresAndDevices{devices: s.ids[i]})) {
			if d.affinities != nil {
				s.affinity += d.affinities.score(deviceLookup(kind))
			}
			return true
		}
	}
	return false
}

// problem returns why a node cannot satisfy the request, or "" if it can. It ignores the group's other requests.
func (d *deviceSpec) problem(total *state.NodeResources, taken *claims) string {
	var failed *constraint.Check
	matched := false
	accepted := false
	most := 0
	for i := range total.Devices {
		kind := &total.Devices[i]
		if !d.Matches(kind) {
			continue
		}
		matched = true
		if c := d.failedCheck(kind); c != nil {
			failed = c
			continue
		}
		accepted = true
		most = max(most, len(d.freeInstances(kind, taken)))
	}
	switch {
	case !matched:
		return fmt.Sprintf("node has no %s device", d.Name)
	case !accepted:
		return fmt.Sprintf("constraint %q is not met by any %s", failed, d.Name)
	case most < d.Count:
		return fmt.Sprintf("needs %d %s, but fewer of one model are free", d.Count, d.Name)
	}
	return ""
}

type deviceFilter struct{}

func (deviceFilter) rejects(spec *groupSpec, n *candidateNode) (out []reason) {
	if spec.hardwareBytes > maxNamedBytes {
		return []reason{insufficientDevices{"requests too many cores and devices for one allocation"}}
	}
	if len(spec.devices) == 0 {
		return nil
	}
	if _, _, ok := findDevices(spec.devices, &n.node.Resources, n.claims); ok {
		return nil
	}
	for i := range spec.devices {
		if problem := spec.devices[i].problem(&n.node.Resources, n.claims); problem != "" {
			out = append(out, insufficientDevices{problem})
		}
	}
	if len(out) == 0 {
		out = append(out, insufficientDevices{"the device requests fit individually, but not together"})
	}
	return out
}

type insufficientDevices struct{ problem string }

func (insufficientDevices) filter() string           { return filterDevice }
func (r insufficientDevices) text(*groupSpec) string { return r.problem }
func (r insufficientDevices) remedy(_ *groupSpec, nodes []*candidateNode) (string, int) {
	return fmt.Sprintf("add devices to the nodes, or request different devices: %s", r.problem), len(nodes)
}
