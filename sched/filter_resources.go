package sched

import (
	"fmt"

	"github.com/drover-io/drover/state"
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
	if spec.res.DiskMB <= n.available.DiskMB {
		return nil
	}
	return []reason{insufficientDisk{}}
}

type insufficientDisk struct{}

func (insufficientDisk) filter() string { return filterDisk }
func (insufficientDisk) text(spec *groupSpec) string {
	return fmt.Sprintf("needs %d MiB, more than is free", spec.res.DiskMB)
}
func (insufficientDisk) textOn(spec *groupSpec, n *candidateNode) string {
	total := n.node.Resources.DiskMB
	return fmt.Sprintf("disk: needs %d MiB, %d MiB of %d MiB free", spec.res.DiskMB, n.available.DiskMB, total)
}
func (insufficientDisk) remedy(spec *groupSpec, nodes []*candidateNode) (string, int) {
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

type portFilter struct{}

func (portFilter) rejects(spec *groupSpec, n *candidateNode) (out []reason) {
	for _, p := range spec.staticPorts {
		if n.ports.Has(p) {
			out = append(out, portInUse{p})
		}
	}
	if spec.dynamicPorts > 0 && freeDynamicPorts(spec, n.node, n.ports) < spec.dynamicPorts {
		out = append(out, insufficientPorts{})
	}
	return out
}

// freeDynamicPorts returns the number of free ports in a node's dynamic range, excluding the group's static ports.
func freeDynamicPorts(spec *groupSpec, n *state.Node, ports *state.PortSet) int {
	lo, hi := dynamicRange(n)
	free := max(0, hi-lo+1-ports.TakenBetween(lo, hi))
	for _, p := range spec.staticPorts {
		if p >= lo && p <= hi && !ports.Has(p) {
			free--
		}
	}
	return free
}

func dynamicRange(n *state.Node) (lo, hi int) {
	return max(1, n.Resources.MinDynamicPort), min(65535, n.Resources.MaxDynamicPort)
}

type portInUse struct{ port int }

func (portInUse) filter() string           { return filterPort }
func (r portInUse) text(*groupSpec) string { return fmt.Sprintf("port %d is in use", r.port) }
func (r portInUse) remedy(spec *groupSpec, nodes []*candidateNode) (string, int) {
	return fmt.Sprintf("free port %d on the nodes, or use a dynamic port in group %s", r.port,
		spec.group.Name), len(nodes)
}

type insufficientPorts struct{}

func (insufficientPorts) filter() string { return filterPort }
func (insufficientPorts) text(spec *groupSpec) string {
	return fmt.Sprintf("needs %d dynamic ports, more than are free", spec.dynamicPorts)
}
func (insufficientPorts) remedy(spec *groupSpec, nodes []*candidateNode) (string, int) {
	change := "use fewer dynamic ports in group %s, or widen the nodes' dynamic port range"
	return fmt.Sprintf(change, spec.group.Name), len(nodes)
}

// quotaFilter rejects nodes on which an allocation would exceed its quota.
type quotaFilter struct{}

func (quotaFilter) rejects(spec *groupSpec, n *candidateNode) []reason {
	if n.layout == nil {
		return nil
	}
	if short, found := n.layout.quota.shortage(spec, n.node, n.replaces); found {
		return []reason{short}
	}
	return nil
}

// quotaShortage describes a quota limit that an allocation would exceed.
type quotaShortage struct {
	quota    string
	line     state.QuotaLine
	needs    int
	reserved int // for replacements in other groups
}

func (quotaShortage) filter() string { return filterQuota }

func (s quotaShortage) text(*groupSpec) string {
	l := s.line
	if l.Resource == "allocations" {
		return fmt.Sprintf("quota %q is exhausted: the allocation limit is %s", s.quota, l.Format(l.Limit))
	}
	return fmt.Sprintf("quota %q is exhausted: another %s of %s would exceed the limit of %s", s.quota,
		l.Format(s.needs), l.Resource, l.Format(l.Limit))
}

func (s quotaShortage) textOn(*groupSpec, *candidateNode) string {
	text := fmt.Sprintf("quota %q: %s", s.quota, s.line.Shortage(s.needs))
	if s.reserved > 0 {
		text += fmt.Sprintf(", %s reserved to replace stopped allocations", s.line.Format(s.reserved))
	}
	return text
}

func (s quotaShortage) remedy(_ *groupSpec, nodes []*candidateNode) (string, int) {
	return fmt.Sprintf("reduce usage, or have an operator raise %s in quota %q to %s to fit one more allocation; see "+
		"`drover quota status %s`",
		s.line.Resource, s.quota, s.line.Format(s.line.Used+s.reserved+s.needs), s.quota), len(nodes)
}

// quotaWarnings describes how a quota would keep a job from running or updating as specified. It assumes that other
// jobs do not change.
func quotaWarnings(snap *state.Snapshot, job *state.Job) (out []string) {
	q := (&pass{snap: snap}).quotaOf(job)
	if q == nil || state.RunsToEnd(job.Type) || state.OnEveryNode(job.Type) {
		return nil
	}
	u := q.usage()
	for a := range snap.AllocsByJob(job.Namespace, job.ID) {
		if snap.Holds(a) {
			u.Add(u.AmountOf(&a.Resources), -1)
		}
	}
	var node *state.Node
	for node = range snap.Nodes() {
		break
	}
	job = withScaledCounts(snap, job)
	amounts := make([]state.QuotaAmount, len(job.TaskGroups))
	for i := range job.TaskGroups {
		amounts[i] = q.amount(&groupSpec{group: job.ScaledGroup(&job.TaskGroups[i])}, node)
		u.Add(amounts[i], job.TaskGroups[i].Count)
	}
	for i := range job.TaskGroups {
		g := &job.TaskGroups[i]
		surge, strictSurge := g.Surge()
		if g.Count > 0 && u.Exceeded(amounts[i]) >= 0 {
			out = append(out, noSpareQuota(g, q.quota, strictSurge && surge > 0)...)
		}
	}
	return out
}

// withScaledCounts returns a job with the counts and amounts that it will have once it is registered.
func withScaledCounts(snap *state.Snapshot, job *state.Job) *state.Job {
	if old := snap.Job(job.Namespace, job.ID); old == nil || old.Scaled == nil {
		return job
	}

	next, result := snap.With(snap.Index()+1, snap.LeadTerm(), state.RegisterJob{Job: job})
	if _, rejected := result.(error); rejected {
		return job
	}
	return next.Job(job.Namespace, job.ID)
}

// noSpareQuota returns warnings about deploying a group whose quota does not allow an additional allocation.
func noSpareQuota(g *state.TaskGroup, q *state.Quota, surges bool) []string {
	full := fmt.Sprintf("group %q: quota %q does not allow an additional allocation, so ", g.Name, q.Name)
	switch canaries := g.Update.Canary; {
	case canaries >= g.Count:
		return []string{full + "its canaries cannot start; set canary below count, or raise the quota"}
	case canaries > 0:
		return []string{full + "each canary starts only after an old allocation has stopped"}
	case surges:
		return []string{full + "max_surge has no effect: old allocations stop before new ones start"}
	}
	return nil
}
