package main

import (
	"math"

	"github.com/drover-io/drover/state"
)

// bin is a node in the exhaustive search.
type bin struct {
	size           state.NodeResources
	cpu, memory    int // in use
	disk           int
	eligible, used bool
}

// binsOf returns the resource usage of every node.
func binsOf(snap *state.Snapshot, nodes int) []bin {
	out := make([]bin, nodes)
	for i := range out {
		out[i].size = sizes[i%len(sizes)]
		out[i].eligible = rack(i) < eligibleBelow
		for a := range snap.AllocsByNode(nodeID(i)) {
			out[i].take(a.Resources.CPU, a.Resources.MemoryMB, a.Resources.DiskMB)
		}
	}
	return out
}

func (b *bin) take(cpu, memory, disk int) {
	b.cpu += cpu
	b.memory += memory
	b.disk += disk
	b.used = true
}

// exhaustiveFit places the same jobs as fixture.submit by scoring every node for every allocation: best fit, minus a
// penalty for each allocation of the same job on the node. It is the simplest form of the scheduler's rule.
func exhaustiveFit(bins []bin, constrained bool, jobs, count int) {
	for j := range jobs {
		cpu, memory := jobResources(j)
		sameJob := make([]int, len(bins))
		for range count {
			best, score := -1, math.Inf(-1)
			for i := range bins {
				b := &bins[i]
				if (constrained && !b.eligible) || !b.fits(cpu, memory) {
					continue
				}
				if s := b.fit(cpu, memory) - float64(sameJob[i]); s > score {
					best, score = i, s
				}
			}
			bins[best].take(cpu, memory, taskDisk)
			sameJob[best]++
		}
	}
}

func (b *bin) fits(cpu, memory int) bool {
	return b.cpu+cpu <= b.size.CPU && b.memory+memory <= b.size.MemoryMB && b.disk+taskDisk <= b.size.DiskMB
}

// fit returns the BestFit v3 score: 1 if CPU and memory are both used up, and 0 on an empty node.
func (b *bin) fit(cpu, memory int) float64 {
	freeCPU := 1 - float64(b.cpu+cpu)/float64(b.size.CPU)
	freeMemory := 1 - float64(b.memory+memory)/float64(b.size.MemoryMB)
	return (20 - math.Exp(math.Ln10*freeCPU) - math.Exp(math.Ln10*freeMemory)) / 18
}

// packing returns the utilization of the used nodes in percent, as the mean of CPU and memory.
func packing(bins []bin) float64 {
	used := 0
	cpu := 0
	memory := 0
	allCPU := 0
	allMemory := 0
	for _, b := range bins {
		if b.used {
			used++
			cpu += b.cpu
			memory += b.memory
			allCPU += b.size.CPU
			allMemory += b.size.MemoryMB
		}
	}
	if used == 0 {
		return 0
	}
	return 50 * (float64(cpu)/float64(allCPU) + float64(memory)/float64(allMemory))
}
