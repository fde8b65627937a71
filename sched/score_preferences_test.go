package sched

import (
	"fmt"
	"math"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"github.com/drover-io/drover/sched/internal/constraint"
	"github.com/drover-io/drover/state"
)

// randomHardware randomly gives a node cores and devices.
func (h *history) randomHardware(n *state.Node) {
	t := h.t
	n.Resources.MHzPerCore = rapid.SampledFrom([]int{0, 200, 400}).Draw(t, "MHz per core")
	for c := range rapid.IntRange(0, 4).Draw(t, "cores") {
		n.Resources.Cores = append(n.Resources.Cores, c)
	}
	for i, name := range []string{"a100", "t4"} {
		d := state.NodeDevice{Vendor: "nvidia", Type: "gpu", Name: name,
			Attributes: map[string]string{"memory": fmt.Sprintf("%d GiB", 16<<i)}}
		d.Shared = rapid.IntRange(0, 4).Draw(t, "shared") == 0
		for k := range rapid.IntRange(0, 3).Draw(t, "instances") {
			d.Instances = append(d.Instances, state.DeviceInstance{ID: fmt.Sprintf("%s-%d", name, k),
				Healthy: rapid.IntRange(0, 3).Draw(t, "healthy") > 0})
		}
		if len(d.Instances) > 0 {
			n.Resources.Devices = append(n.Resources.Devices, d)
		}
	}
}

// randomPreferences randomly gives a group affinities, spreads, cores, devices and memory_max.
func (h *history) randomPreferences(g *state.TaskGroup) {
	t := h.t
	r := &g.Tasks[0].Resources
	switch rapid.IntRange(0, 6).Draw(t, "cpu unit") {
	case 0:
		r.CPU, r.Cores = 0, rapid.IntRange(1, 2).Draw(t, "cores")
	case 1:
		r.CPU, r.MilliCores = 0, rapid.SampledFrom([]int{250, 1333}).Draw(t, "thousandths")
	}
	if rapid.IntRange(0, 3).Draw(t, "grow") == 0 {
		r.MemoryMaxMB = 2 * r.MemoryMB
	}
	if rapid.IntRange(0, 4).Draw(t, "device") == 0 {
		r.Devices = append(r.Devices,
			state.RequestedDevice{Name: rapid.SampledFrom([]string{"gpu", "nvidia/gpu/t4"}).Draw(t, "name"),
				Count: rapid.IntRange(1, 2).Draw(t, "devices")})
		if rapid.Bool().Draw(t, "second device") {
			r.Devices = append(r.Devices, state.RequestedDevice{Name: "nvidia/gpu", Count: 1,
				Affinities: []state.Affinity{{LTarget: "${device.attr.memory}", Operand: ">", RTarget: "20 GiB",
					Weight: 40}}})
		}
	}
	if rapid.IntRange(0, 2).Draw(t, "affinity") == 0 {
		g.Affinities = append(g.Affinities, rapid.SampledFrom([]state.Affinity{
			{LTarget: "${attr.arch}", Operand: "=", RTarget: "arm64", Weight: 50},
			{LTarget: "${meta.rack}", Operand: "=", RTarget: "r1", Weight: -100},
			{LTarget: "${attr.unique.hostname}", Operand: "regexp", RTarget: "[12]$", Weight: 20},
		}).Draw(t, "wish"))
	}
	if rapid.IntRange(0, 2).Draw(t, "spread") == 0 {
		g.Spreads = []state.Spread{randomSpread(t)}
	}
}

func randomSpread(t *rapid.T) state.Spread {
	return rapid.SampledFrom([]state.Spread{
		{Attribute: "${node.datacenter}", Weight: 50},
		{Attribute: "${node.datacenter}", Weight: 100, SpreadTarget: []state.SpreadTarget{{Value: "dc1", Percent: 70},
			{Value: "dc2", Percent: 30}}},
		{Attribute: "${meta.rack}", Weight: 20, SpreadTarget: []state.SpreadTarget{{Value: "r2", Percent: 25}}},
		{Attribute: "${node.unique.name}", Weight: 50},
		{Attribute: "${attr.missing}", Weight: 50},
	}).Draw(t, "spread's attribute")
}

// slowScore is a reference implementation of a node's score that recomputes every component.
func (s *search) slowScore(r request, pos int) float64 {
	a, n := s.spec, s.fleet.nodes[pos].node
	sum := fitnessOf(s.algorithm, a.resourcesOn(n), &n.Resources, a.fitWeight()).of(powersOf(s.free[pos].available,
		&n.Resources))
	sum += a.antiAffinityScore(float64(s.collocated[pos])) + a.affinities.score(constraint.NodeLookup(n))
	if countWithAffinities(a.devices) > 0 {
		_, affinity, _ := findDevices(a.devices, &n.Resources, s.free[pos].claims)
		sum += affinity
	}
	if len(a.spreads) > 0 {
		sum += s.slowSpread(n) - a.antiAffinityScore(s.slowAverage(n))
	}
	if slices.Contains(r.avoid, n.ID) {
		sum -= 2
	}
	return sum
}

// slowSpread is a reference implementation of a node's spread score.
func (s *search) slowSpread(n *state.Node) float64 {
	sum := 0.0
	total := 0.0
	group := s.spec.group
	for _, sp := range s.spec.spreads {
		values, count := map[string]bool{}, 0
		for pos, other := range s.fleet.nodes {
			v := valueOn(other.node, sp.attribute)
			if _, named := sp.targets[v]; !named && v != unset && s.eligible(pos) {
				values[v] = true
			}
			if v == valueOn(n, sp.attribute) {
				count += s.layout.nodes[group.Name][pos]
			}
		}
		v := valueOn(n, sp.attribute)
		sum += float64(sp.weight) * spreadScore(v, count, sp.target(v, group.Count, len(values)), group.Count)
		total += float64(sp.weight)
	}
	return sum / total
}

// slowAverage returns the mean number of allocations on the eligible nodes that have the same spread values as n.
func (s *search) slowAverage(n *state.Node) float64 {
	nodes, allocs := 0, 0
	for pos, other := range s.fleet.nodes {
		differs := func(sp *spread) bool { return valueOn(other.node, sp.attribute) != valueOn(n, sp.attribute) }
		if s.eligible(pos) && !slices.ContainsFunc(s.spec.spreads, differs) {
			nodes++
			allocs += s.layout.nodes[s.spec.group.Name][pos]
		}
	}
	return float64(allocs) / float64(max(1, nodes))
}

// slowBest is a reference implementation of search.find that scores every node.
func (s *search) slowBest(r request) (pos int, score float64) {
	pos = -1
	for n := range s.fleet.nodes {
		if !s.feasible(n) {
			continue
		}
		if sum := s.slowScore(r, n); pos < 0 || sum > score+1e-9 {
			pos, score = n, sum
		}
	}
	return pos, score
}

// TestSpreadMeetsItsTargets checks that, given enough capacity, each value gets about its target number of allocations,
// however the nodes are distributed over the values.
func TestSpreadMeetsItsTargets(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		w := newWorld(t, Options{})
		values := rapid.IntRange(1, 4).Draw(t, "values")
		for v := range values {
			for i := range rapid.IntRange(1, 6).Draw(t, "nodes") {
				w.node(fmt.Sprintf("n%d-%d", v, i), func(n *state.Node) {
					n.Meta = map[string]string{"rack": fmt.Sprint(v)}
					n.Resources.CPU, n.Resources.MemoryMB = 100_000, rapid.SampledFrom([]int{40_000, 100_000}).Draw(t,
						"memory")
				})
			}
		}
		s := state.Spread{Attribute: "${meta.rack}", Weight: 50}
		left := 100
		for v := range values {
			if rapid.Bool().Draw(t, "named") {
				percent := rapid.IntRange(0, left).Draw(t, "percent")
				left -= percent
				s.SpreadTarget = append(s.SpreadTarget, state.SpreadTarget{Value: fmt.Sprint(v), Percent: percent})
			}
		}
		if len(s.SpreadTarget) == values { // no unnamed value can take the remainder
			s.SpreadTarget[0].Percent += left
		}
		count := rapid.IntRange(1, 40).Draw(t, "count")
		w.register(job("web", func(j *state.Job) {
			g := &j.TaskGroups[0]
			g.Count = count
			g.Spreads = []state.Spread{s}
			g.EphemeralDisk.SizeMB = 10
			j.TaskGroups[0].Tasks[0].LogConfig = state.LogConfig{MaxFiles: 1, MaxFileSizeMB: 1}
		}))
		w.converge()
		got := map[string]int{}
		for a := range w.snap().Allocs() {
			got[w.snap().Node(a.NodeID).Meta["rack"]]++
		}
		compiled := newSpread(s)
		for v := range values {
			value := fmt.Sprint(v)
			if wanted := compiled.target(value, count,
				values-len(s.SpreadTarget)); math.Abs(float64(got[value])-wanted) >= 1.5 {
				t.Fatalf("%d of %d allocations are on %s, want %v: %v", got[value], count, value, wanted, got)
			}
		}
	})
}
