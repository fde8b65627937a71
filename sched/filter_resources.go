package sched

import (
	"fmt"

	"github.com/drover-io/drover/state"
)

type cpuFilter struct{}

func (cpuFilter) rejects(a *ask, n *site) []reason {
	switch {
	case a.byNode && n.node.Resources.MHzPerCore <= 0:
		return []reason{unknownSpeed{}}
	case a.on(n.node).CPU > n.room.CPU:
		return []reason{shortCPU{}}
	}
	return nil
}

// unknownSpeed keeps a group that asks for cores off a node whose agent does not know how fast its cores are.
type unknownSpeed struct{}

func (unknownSpeed) filter() string { return filterCPU }
func (unknownSpeed) text(*ask) string {
	return "asks for cores, but the node does not report their speed"
}
func (unknownSpeed) remedy(a *ask, nodes []*site) (string, int) {
	return fmt.Sprintf("ask for cpu in MHz in group %s", a.group.Name), len(nodes)
}

type shortCPU struct{}

func (shortCPU) filter() string { return filterCPU }

func (shortCPU) text(a *ask) string {
	switch {
	case a.cores > 0:
		return fmt.Sprintf("needs %s, less cpu than that is free", wholeCores(a.cores))
	case a.byNode:
		milli := 0
		for i := range a.group.Tasks {
			milli += a.group.Tasks[i].Resources.MilliCores
		}
		return fmt.Sprintf("needs %dm, more than is free", milli)
	}
	return fmt.Sprintf("needs %d MHz, more than is free", a.res.CPU)
}

func (shortCPU) here(a *ask, n *site) string {
	return fmt.Sprintf("cpu: needs %d MHz, %d MHz of %d MHz free", a.on(n.node).CPU, n.room.CPU, n.node.Resources.CPU)
}

func (shortCPU) remedy(a *ask, nodes []*site) (string, int) {
	switch {
	case a.cores > 0:
		return shortCores{}.remedy(a, nodes)
	case a.byNode:
		return lower("cpu", "thousandths of a core", a, nodes, func(n *site) int {
			return n.room.CPU * 1000 / max(1, n.node.Resources.MHzPerCore)
		})
	}
	return lower("cpu", "MHz", a, nodes, func(n *site) int { return n.room.CPU })
}

// lower suggests to ask for as much of a resource as the nodes can give at most.
func lower(what, unit string, a *ask, nodes []*site, of func(n *site) int) (change string, fit int) {
	most := 0
	for _, n := range nodes {
		most = max(most, of(n))
	}
	for _, n := range nodes {
		if of(n) >= most {
			fit++
		}
	}
	if most <= 0 {
		return fmt.Sprintf("free up %s on nodes: none is left for group %s", what, a.group.Name), len(nodes)
	}
	return fmt.Sprintf("lower %s of group %s to %d %s or less", what, a.group.Name, most, unit), fit
}

type memoryFilter struct{}

func (memoryFilter) rejects(a *ask, n *site) []reason {
	if a.res.MemoryMB <= n.room.MemoryMB {
		return nil
	}
	return []reason{shortMemory{}}
}

type shortMemory struct{}

func (shortMemory) filter() string { return filterMemory }
func (shortMemory) text(a *ask) string {
	return fmt.Sprintf("needs %d MiB, more than is free", a.res.MemoryMB)
}
func (shortMemory) here(a *ask, n *site) string {
	of := n.node.Resources.MemoryMB
	return fmt.Sprintf("memory: needs %d MiB, %d MiB of %d MiB free", a.res.MemoryMB, n.room.MemoryMB, of)
}
func (shortMemory) remedy(a *ask, nodes []*site) (string, int) {
	return lower("memory", "MiB", a, nodes, func(n *site) int { return n.room.MemoryMB })
}

type diskFilter struct{}

func (diskFilter) rejects(a *ask, n *site) []reason {
	if a.res.DiskMB <= n.room.DiskMB {
		return nil
	}
	return []reason{shortDisk{}}
}

type shortDisk struct{}

func (shortDisk) filter() string { return filterDisk }
func (shortDisk) text(a *ask) string {
	return fmt.Sprintf("needs %d MiB, more than is free", a.res.DiskMB)
}
func (shortDisk) here(a *ask, n *site) string {
	of := n.node.Resources.DiskMB
	return fmt.Sprintf("disk: needs %d MiB, %d MiB of %d MiB free", a.res.DiskMB, n.room.DiskMB, of)
}
func (shortDisk) remedy(a *ask, nodes []*site) (string, int) {
	return lower("disk", "MiB", a, nodes, func(n *site) int { return n.room.DiskMB })
}

type coresFilter struct{}

func (coresFilter) rejects(a *ask, n *site) []reason {
	if a.cores == 0 || a.cores <= len(n.claims.freeCores(&n.node.Resources)) {
		return nil
	}
	return []reason{shortCores{}}
}

type shortCores struct{}

func (shortCores) filter() string { return filterCores }
func (shortCores) text(a *ask) string {
	return fmt.Sprintf("needs %s, more than is free", wholeCores(a.cores))
}
func (shortCores) here(a *ask, n *site) string {
	of := &n.node.Resources
	free := len(n.claims.freeCores(of))
	return fmt.Sprintf("cores: needs %s, %d of %d free", wholeCores(a.cores), free, len(of.Cores))
}
func (shortCores) remedy(a *ask, nodes []*site) (string, int) {
	return lower("cores", "whole cores", a, nodes, func(n *site) int {
		free := len(n.claims.freeCores(&n.node.Resources))
		if speed := n.node.Resources.MHzPerCore; speed > 0 {
			free = min(free, n.room.CPU/speed)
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

type deviceFilter struct{}

func (deviceFilter) rejects(a *ask, n *site) (out []reason) {
	if a.namedBytes > maxNamedBytes {
		return []reason{shortDevice{"asks for more cores and devices than a plan can name"}}
	}
	if len(a.devices) == 0 {
		return nil
	}
	if _, _, ok := findDevices(a.devices, &n.node.Resources, n.claims); ok {
		return nil
	}
	for i := range a.devices {
		if trouble := a.devices[i].trouble(&n.node.Resources, n.claims); trouble != "" {
			out = append(out, shortDevice{trouble})
		}
	}
	if len(out) == 0 {
		out = append(out, shortDevice{"each request fits alone, but not all together"})
	}
	return out
}

type shortDevice struct{ trouble string }

func (shortDevice) filter() string     { return filterDevice }
func (r shortDevice) text(*ask) string { return r.trouble }
func (r shortDevice) remedy(_ *ask, nodes []*site) (string, int) {
	return fmt.Sprintf("add devices to nodes, or ask for others: %s", r.trouble), len(nodes)
}

type portFilter struct{}

func (portFilter) rejects(a *ask, n *site) (out []reason) {
	for _, p := range a.static {
		if n.ports.Has(p) {
			out = append(out, portTaken{p})
		}
	}
	if a.dynamic > 0 && freeDynamic(a, n.node, n.ports) < a.dynamic {
		out = append(out, fewPorts{})
	}
	return out
}

// freeDynamic counts the free ports of a node's dynamic range beside those that the group takes by number.
func freeDynamic(a *ask, n *state.Node, ports *state.PortSet) int {
	lo, hi := dynamicRange(n)
	free := max(0, hi-lo+1-ports.TakenBetween(lo, hi))
	for _, p := range a.static {
		if p >= lo && p <= hi && !ports.Has(p) {
			free--
		}
	}
	return free
}

func dynamicRange(n *state.Node) (lo, hi int) {
	return max(1, n.Resources.MinDynamicPort), min(65535, n.Resources.MaxDynamicPort)
}

type portTaken struct{ port int }

func (portTaken) filter() string     { return filterPort }
func (r portTaken) text(*ask) string { return fmt.Sprintf("port %d is in use", r.port) }
func (r portTaken) remedy(a *ask, nodes []*site) (string, int) {
	return fmt.Sprintf("free port %d on nodes, or make it dynamic in group %s", r.port, a.group.Name), len(nodes)
}

type fewPorts struct{}

func (fewPorts) filter() string { return filterPort }
func (fewPorts) text(a *ask) string {
	return fmt.Sprintf("needs %d dynamic ports, more than are free", a.dynamic)
}
func (fewPorts) remedy(a *ask, nodes []*site) (string, int) {
	change := "ask for fewer dynamic ports in group %s, or widen the dynamic port range of nodes"
	return fmt.Sprintf(change, a.group.Name), len(nodes)
}
