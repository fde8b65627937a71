package state

// AllMemoryMB as a task's MemoryMaxMB lets the task use all memory of its node.
const AllMemoryMB = maxAmount / maxTasks

// The smallest amounts that a task can request. A Compose service has them unless its file reserves more.
const (
	LeastCPU      = 1 // MHz
	LeastMemoryMB = minMemoryMB
)

// Resources is the resource request of a task. Only one of CPU, MilliCores and Cores is set.
type Resources struct {
	CPU        int `diff:"cpu"`                          // MHz
	MilliCores int `json:",omitempty" diff:"cpu,unit=m"` // thousandths of a core; converted to MHz per node
	Cores      int `json:",omitempty"`                   // cores reserved exclusively for the task
	MemoryMB   int `diff:"memory"`                       // MiB; a hard limit, unless MemoryMaxMB is set
	// MemoryMaxMB is the hard limit in MiB if the scheduler configuration allows oversubscription.
	MemoryMaxMB int               `json:",omitempty" diff:"memory_max"`
	Devices     []RequestedDevice `json:",omitempty" diff:"device"`
	// Resize is ResizeRestart, ResizeInPlace or "", see Job.RestartsToResize. From level 4 on.
	Resize string `json:",omitempty"`
}

// Values of Resources.Resize.
const (
	ResizeInPlace = "in_place"
	ResizeRestart = "restart"
)

// AllocResources holds the resources that an allocation reserves on its node, summed over its tasks.
type AllocResources struct {
	CPU         int           // MHz
	MemoryMB    int           // MiB
	MemoryMaxMB int           `json:",omitempty"` // hard limit in MiB; 0 without oversubscription
	DiskMB      int           // MiB
	Cores       []int         `json:",omitempty"` // IDs of reserved cores, in task order
	Devices     []AllocDevice `json:",omitempty"` // one for each of the group's DeviceRequests
}

// Same reports whether both have equal amounts and neither has cores or devices.
func (r *AllocResources) Same(o *AllocResources) bool {
	return r.CPU == o.CPU && r.MemoryMB == o.MemoryMB && r.MemoryMaxMB == o.MemoryMaxMB && r.DiskMB == o.DiskMB &&
		len(r.Cores) == 0 && len(r.Devices) == 0 && len(o.Cores) == 0 && len(o.Devices) == 0
}

// NodeResources holds the allocatable resources of a node, excluding what is reserved for the host.
type NodeResources struct {
	CPU int // MHz over all cores
	// MHzPerCore is 0 if the node does not report it. Jobs that request cores cannot be placed on such a node.
	MHzPerCore     int          `json:",omitempty"`
	Cores          []int        `json:",omitempty"` // IDs of the cores that may be reserved, ascending
	MemoryMB       int          // MiB
	DiskMB         int          // MiB
	MinDynamicPort int          // first port of the dynamic range, inclusive
	MaxDynamicPort int          // last port of the dynamic range, inclusive
	ReservedPorts  []int        `json:",omitempty"` // host ports that jobs may not use
	Devices        []NodeDevice `json:",omitempty"`
	// PoolMB is the MiB of the storage pool that volumes may reserve, which excludes its headroom. From level 4 on.
	PoolMB int64 `json:",omitempty"`
}

// CPUOn returns the task's CPU request on a node in MHz. It is the only conversion from cores to MHz, so the scheduler,
// the plan verifier and the node agree.
func (r *Resources) CPUOn(n *NodeResources) int {
	switch {
	case r.Cores > 0:
		return r.Cores * n.MHzPerCore
	case r.MilliCores > 0:
		return (r.MilliCores*n.MHzPerCore + 999) / 1000
	}
	return r.CPU
}

// CountsCores reports whether the group requests CPU in cores, so that its MHz depend on the node.
func (g *TaskGroup) CountsCores() bool {
	for i := range g.Tasks {
		if g.Tasks[i].Resources.Cores > 0 || g.Tasks[i].Resources.MilliCores > 0 {
			return true
		}
	}
	return false
}

// CoreCount returns the number of reserved cores that one allocation of the group requests.
func (g *TaskGroup) CoreCount() int {
	n := 0
	for i := range g.Tasks {
		n += g.Tasks[i].Resources.Cores
	}
	return n
}

// ResourcesOn returns the resources that one allocation of the group reserves on a node, except cores and devices,
// which the plan selects. MemoryMaxMB is as requested, even if the scheduler configuration disables oversubscription.
func (g *TaskGroup) ResourcesOn(n *NodeResources) AllocResources {
	r := AllocResources{DiskMB: g.EphemeralDisk.SizeMB}
	for i := range g.Tasks {
		t := &g.Tasks[i].Resources
		r.CPU += t.CPUOn(n)
		r.MemoryMB += t.MemoryMB
		r.MemoryMaxMB += max(t.MemoryMB, t.MemoryMaxMB)
	}
	if r.MemoryMaxMB == r.MemoryMB {
		r.MemoryMaxMB = 0
	}
	return r
}

// Resources returns the node-independent resources of one allocation of the group. CPU that is requested in cores
// counts as 0 MHz.
func (g *TaskGroup) Resources() AllocResources { return g.ResourcesOn(&NodeResources{}) }

// TaskCores returns the cores of an allocation that belong to one of its tasks.
func (g *TaskGroup) TaskCores(a *AllocResources, task string) []int {
	from := 0
	for i := range g.Tasks {
		n := g.Tasks[i].Resources.Cores
		if from+n > len(a.Cores) {
			return nil
		}
		if g.Tasks[i].Name == task && n > 0 {
			return a.Cores[from : from+n : from+n]
		}
		from += n
	}
	return nil
}

func (v validation) resources(r *Resources) {
	switch {
	case r.Cores != 0 && (r.CPU != 0 || r.MilliCores != 0):
		v.errorf("resources.cores",
			"cores and cpu are mutually exclusive; reserved cores include all of their CPU time")
	case r.MilliCores != 0 && r.CPU != 0:
		v.errorf("resources.cpu", "cannot be set in both MHz and millicores")
	case r.Cores != 0:
		v.between("resources.cores", r.Cores, 1, maxCores, "")
	case r.MilliCores != 0:
		v.between("resources.cpu", r.MilliCores, 1, maxMilliCores, " millicores")
	default:
		v.between("resources.cpu", r.CPU, 1, maxAmount/maxTasks, " MHz")
	}
	v.between("resources.memory", r.MemoryMB, minMemoryMB, maxAmount/maxTasks, " MiB")
	if r.MemoryMaxMB != 0 {
		if r.MemoryMaxMB < r.MemoryMB {
			v.errorf("resources.memory_max", "must be at least memory (%d MiB), got %d", r.MemoryMB, r.MemoryMaxMB)
		}
		v.between("resources.memory_max", r.MemoryMaxMB, 0, maxAmount/maxTasks, " MiB")
	}
	v.atMost("resources.device", len(r.Devices), maxDeviceRequests)
	for i := range r.Devices[:min(len(r.Devices), maxDeviceRequests)] {
		d := &r.Devices[i]
		if problem := checkDeviceName(d.Name); problem != "" {
			v.errorf("resources.device", "%q %s", truncate(d.Name, maxNameBytes), problem)
		}
		v.between("resources.device.count", d.Count, 1, maxInstances, "")
		v.constraints(d.Constraints)
		v.affinities(d.Affinities)
	}
}

func (v validation) nodeCores(r *NodeResources) {
	v.between("mhz per core", r.MHzPerCore, 0, maxMHzPerCore, "")
	v.atMost("cores", len(r.Cores), maxCores)
	for i, core := range r.Cores[:min(len(r.Cores), maxCores)] {
		if core < 0 || i > 0 && core <= r.Cores[i-1] {
			v.errorf("cores", "must be non-negative and in ascending order, got %d", core)
			return
		}
	}
}
