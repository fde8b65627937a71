package sched

import (
	"fmt"

	"github.com/drover-io/drover/volumes/imagevolume"
)

type cpuFilter struct{}

func (cpuFilter) rejects(spec *groupSpec, n *candidateNode) []reason {
	switch {
	case spec.cpuPerNode && n.node.Resources.MHzPerCore <= 0:
		return []reason{unknownSpeed{}}
	case spec.resourcesOn(n.node).CPU > n.available.CPU:
		return []reason{insufficientCPU{}}
	}
	return nil
}

// unknownSpeed rejects a node that does not report its core speed for a group that specifies CPU in cores.
type unknownSpeed struct{}

func (unknownSpeed) filter() string { return filterCPU }
func (unknownSpeed) text(*groupSpec) string {
	return "needs cores, but the node does not report its core speed"
}
func (unknownSpeed) remedy(spec *groupSpec, nodes []*candidateNode) (string, int) {
	return fmt.Sprintf("specify cpu in MHz in group %s", spec.group.Name), len(nodes)
}

type insufficientCPU struct{}

func (insufficientCPU) filter() string { return filterCPU }

func (insufficientCPU) text(spec *groupSpec) string {
	switch {
	case spec.cores > 0:
		return fmt.Sprintf("needs %s, more CPU than is free", wholeCores(spec.cores))
	case spec.cpuPerNode:
		milli := 0
		for i := range spec.group.Tasks {
			milli += spec.group.Tasks[i].Resources.MilliCores
		}
		return fmt.Sprintf("needs %dm, more than is free", milli)
	}
	return fmt.Sprintf("needs %d MHz, more than is free", spec.res.CPU)
}

func (insufficientCPU) textOn(spec *groupSpec, n *candidateNode) string {
	return fmt.Sprintf("cpu: needs %d MHz, %d MHz of %d MHz free", spec.resourcesOn(n.node).CPU, n.available.CPU,
		n.node.Resources.CPU)
}

func (insufficientCPU) remedy(spec *groupSpec, nodes []*candidateNode) (string, int) {
	switch {
	case spec.cores > 0:
		return insufficientCores{}.remedy(spec, nodes)
	case spec.cpuPerNode:
		return suggestLower("cpu", "millicores", spec, nodes, func(n *candidateNode) int {
			return n.available.CPU * 1000 / max(1, n.node.Resources.MHzPerCore)
		})
	}
	return suggestLower("cpu", "MHz", spec, nodes, func(n *candidateNode) int { return n.available.CPU })
}

// suggestLower suggests reducing a resource to the largest amount that one of the nodes has free.
func suggestLower(resource, unit string, spec *groupSpec, nodes []*candidateNode,
	freeOn func(n *candidateNode) int) (change string, fit int) {
	largest := 0
	for _, n := range nodes {
		largest = max(largest, freeOn(n))
	}
	for _, n := range nodes {
		if freeOn(n) >= largest {
			fit++
		}
	}
	if largest <= 0 {
		return fmt.Sprintf("free up %s on the nodes: none is left for group %s", resource, spec.group.Name), len(nodes)
	}
	return fmt.Sprintf("lower %s of group %s to %d %s or less", resource, spec.group.Name, largest, unit), fit
}

type memoryFilter struct{}

func (memoryFilter) rejects(spec *groupSpec, n *candidateNode) []reason {
	if spec.res.MemoryMB <= n.available.MemoryMB {
		return nil
	}
	return []reason{insufficientMemory{}}
}

type insufficientMemory struct{}

func (insufficientMemory) filter() string { return filterMemory }
func (insufficientMemory) text(spec *groupSpec) string {
	return fmt.Sprintf("needs %d MiB, more than is free", spec.res.MemoryMB)
}
func (insufficientMemory) textOn(spec *groupSpec, n *candidateNode) string {
	total := n.node.Resources.MemoryMB
	return fmt.Sprintf("memory: needs %d MiB, %d MiB of %d MiB free", spec.res.MemoryMB, n.available.MemoryMB, total)
}
func (insufficientMemory) remedy(spec *groupSpec, nodes []*candidateNode) (string, int) {
	return suggestLower("memory", "MiB", spec, nodes, func(n *candidateNode) int { return n.available.MemoryMB })
}

type diskFilter struct{}

func (diskFilter) rejects(spec *groupSpec, n *candidateNode) []reason {
	// A Compose service reserves no space, but could not start on a full disk.
	isFull := n.node.Resources.DiskMB == 0 && imagevolume.PassedOn(spec.job, spec.group)
	fits := spec.res.DiskMB <= n.available.DiskMB && !isFull
	if fits || spec.inheritsDisk(n.slot-1, n.node.ID) {
		return nil
	}
	return []reason{insufficientDisk{}}
}

func (spec *groupSpec) inheritsDisk(index int, nodeID string) bool {
	return spec.volumeSnap != nil && spec.volumeSnap.InheritsDisk(spec.job, spec.group, index, nodeID)
}

type insufficientDisk struct{}

func (insufficientDisk) filter() string { return filterDisk }
func (insufficientDisk) text(spec *groupSpec) string {
	if spec.res.DiskMB == 0 {
		return "has no free space"
	}
	return fmt.Sprintf("needs %d MiB, more than is free", spec.res.DiskMB)
}
func (r insufficientDisk) textOn(spec *groupSpec, n *candidateNode) string {
	if spec.res.DiskMB == 0 {
		return withFilterName(r, spec)
	}

	free, total := max(0, n.available.DiskMB), n.node.Resources.DiskMB
	return fmt.Sprintf("disk: needs %d MiB, %d MiB of %d MiB free", spec.res.DiskMB, free, total)
}
func (insufficientDisk) remedy(spec *groupSpec, nodes []*candidateNode) (string, int) {
	if spec.res.DiskMB == 0 {
		return "free up disk space", len(nodes)
	}
	return suggestLower("disk", "MiB", spec, nodes, func(n *candidateNode) int { return n.available.DiskMB })
}

type coresFilter struct{}

func (coresFilter) rejects(spec *groupSpec, n *candidateNode) []reason {
	if spec.cores == 0 || spec.cores <= len(n.claims.freeCores(&n.node.Resources)) {
		return nil
	}
	return []reason{insufficientCores{}}
}

type insufficientCores struct{}

func (insufficientCores) filter() string { return filterCores }
func (insufficientCores) text(spec *groupSpec) string {
	return fmt.Sprintf("needs %s, more than is free", wholeCores(spec.cores))
}
func (insufficientCores) textOn(spec *groupSpec, n *candidateNode) string {
	total := &n.node.Resources
	free := len(n.claims.freeCores(total))
	return fmt.Sprintf("cores: needs %s, %d of %d free", wholeCores(spec.cores), free, len(total.Cores))
}
func (insufficientCores) remedy(spec *groupSpec, nodes []*candidateNode) (string, int) {
	return suggestLower("cores", "whole cores", spec, nodes, func(n *candidateNode) int {
		free := len(n.claims.freeCores(&n.node.Resources))
		if speed := n.node.Resources.MHzPerCore; speed > 0 {
			free = min(free, n.available.CPU/speed)
		}
		return free
	})
}

func wholeCores(n int) string {
	if n == 1 {
		return "1 whole core"
	}
	return fmt.Sprintf("%d whole cores", n)
}
