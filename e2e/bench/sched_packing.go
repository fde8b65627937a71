package main

import (
	"math"

	"github.com/drover-io/drover/state"
)

// place is a node for the exhaustive search.
type place struct {
	size           state.NodeResources
	cpu, memory    int // in use
	disk           int
	eligible, used bool
}

// placesOf reads what is in use on every node.
func placesOf(snap *state.Snapshot, nodes int) []place {
	out := make([]place, nodes)
	for i := range out {
		out[i].size = sizes[i%len(sizes)]
		out[i].eligible = rack(i) < eligibleBelow
		for a := range snap.AllocsByNode(nodeID(i)) {
			out[i].take(a.Resources.CPU, a.Resources.MemoryMB, a.Resources.DiskMB)
		}
	}
	return out
}

func (m *place) take(cpu, memory, disk int) {
	m.cpu = m.cpu + cpu
	m.memory = m.memory + memory
	m.disk = m.disk + disk
	m.used = true
}

// exhaust places the same jobs as a world by looking at every node for every allocation: best fit, less one count-th
// for each allocation of the job that is there already. It is the rule of the planner, as plainly as can be.
func exhaust(places []place, constrained bool, jobs, count int) {
	for j := range jobs {
		cpu, memory := ask(j)
		there := make([]int, len(places))
		for range count {
			best, score := -1, math.Inf(-1)
			for i := range places {
				m := &places[i]
				if (constrained && !m.eligible) || !m.fits(cpu, memory) {
					continue
				}
				if s := m.fit(cpu, memory) - float64(there[i]); s > score {
					best, score = i, s
				}
			}
			places[best].take(cpu, memory, taskDisk)
			there[best]++
		}
	}
}

func (m *place) fits(cpu, memory int) bool {
	return m.cpu+cpu <= m.size.CPU && m.memory+memory <= m.size.MemoryMB && m.disk+taskDisk <= m.size.DiskMB
}

// fit is BestFit v3: 1 when cpu and memory are used up together, 0 on an empty node.
func (m *place) fit(cpu, memory int) float64 {
	freeCPU := 1 - float64(m.cpu+cpu)/float64(m.size.CPU)
	freeMemory := 1 - float64(m.memory+memory)/float64(m.size.MemoryMB)
	return (20 - math.Exp(math.Ln10*freeCPU) - math.Exp(math.Ln10*freeMemory)) / 18
}

// packing is how much of the places in use is used, in percent: the mean of cpu and memory.
func packing(places []place) float64 {
	used := 0
	cpu := 0
	memory := 0
	allCPU := 0
	allMemory := 0
	for _, m := range places {
		if m.used {
			used = used + 1
			cpu = cpu + m.cpu
			memory = memory + m.memory
			allCPU = allCPU + m.size.CPU
			allMemory = allMemory + m.size.MemoryMB
		}
	}
	if used == 0 {
		return 0
	}
	return 50 * (float64(cpu)/float64(allCPU) + float64(memory)/float64(allMemory))
}
