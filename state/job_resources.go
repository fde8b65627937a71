package state

import "strings"

// AllMemoryMB as a task's MemoryMaxMB lets the task use all memory of its node.
const AllMemoryMB = maxAmount / maxTasks

// Resources is the resource request of a task. Only one of CPU, MilliCores and Cores is set.
type Resources struct {
	CPU        int `diff:"cpu"`                          // MHz
	MilliCores int `json:",omitempty" diff:"cpu,unit=m"` // thousandths of a core; converted to MHz per node
	Cores      int `json:",omitempty"`                   // cores reserved exclusively for the task
	MemoryMB   int `diff:"memory"`                       // MiB; a hard limit, unless MemoryMaxMB is set
	// MemoryMaxMB is the hard limit in MiB if the scheduler configuration allows oversubscription.
	MemoryMaxMB int               `json:",omitempty" diff:"memory_max"`
	Devices     []RequestedDevice `json:",omitempty" diff:"device"`
}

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

// TaskDevices returns the devices of an allocation that belong to one of its tasks.
func (g *TaskGroup) TaskDevices(a *AllocResources, task string) []AllocDevice {
	from := 0
	for i := range g.Tasks {
		n := len(g.Tasks[i].Resources.Devices)
		if from+n > len(a.Devices) {
			return nil
		}
		if g.Tasks[i].Name == task && n > 0 {
			return a.Devices[from : from+n : from+n]
		}
		from += n
	}
	return nil
}

// RequestedDevice is a task's request for a number of devices of one kind.
type RequestedDevice struct {
	Name  string `diff:",label,quoted"` // "type", "vendor/type" or "vendor/type/name"
	Count int
	// Targets are ${device.attr.…}, ${device.vendor}, ${device.type}, ${device.model} and ${device.ids}.
	Constraints []Constraint `json:",omitempty" diff:"constraint"`
	Affinities  []Affinity   `json:",omitempty" diff:"affinity"`
}

// NodeDevice is a kind of device and its instances, as fingerprinted on a node.
type NodeDevice struct {
	Vendor string
	Type   string
	Name   string
	// Shared is set if any number of allocations may use an instance concurrently, as with /dev/kvm.
	Shared     bool              `json:",omitempty"`
	Attributes map[string]string `json:",omitempty"` // keys without the "device.attr." prefix: "memory" = "11264 MiB"
	Instances  []DeviceInstance
}

// DeviceInstance is one device.
type DeviceInstance struct {
	ID                string // unique on the node
	Healthy           bool
	HealthDescription string `json:",omitempty"`
}

// AllocDevice holds the devices that were assigned to an allocation for one RequestedDevice.
type AllocDevice struct {
	Vendor string
	Type   string
	Name   string
	IDs    []string // instance IDs, in order of assignment
}

// ID returns "vendor/type/name", as written in a job file.
func (d *NodeDevice) ID() string { return d.Vendor + "/" + d.Type + "/" + d.Name }

// ID returns "vendor/type/name", as written in a job file.
func (d *AllocDevice) ID() string { return d.Vendor + "/" + d.Type + "/" + d.Name }

// Matches reports whether a device matches the request's name. It does not evaluate constraints.
func (r *RequestedDevice) Matches(d *NodeDevice) bool {
	switch vendor, rest, more := strings.Cut(r.Name, "/"); {
	case !more:
		return d.Type == r.Name
	case strings.Contains(rest, "/"):
		kind, name, _ := strings.Cut(rest, "/")
		return d.Vendor == vendor && d.Type == kind && d.Name == name
	default:
		return d.Vendor == vendor && d.Type == rest
	}
}

// Device returns the device instance with the given ID and its kind, or nil.
func (r *NodeResources) Device(instance string) (*NodeDevice, *DeviceInstance) {
	for i := range r.Devices {
		d := &r.Devices[i]
		for k := range d.Instances {
			if d.Instances[k].ID == instance {
				return d, &d.Instances[k]
			}
		}
	}
	return nil, nil
}

// DeviceRequests returns the device requests of the group in task order. PlanRecord.Devices and AllocResources.Devices
// use the same order.
func (g *TaskGroup) DeviceRequests() []RequestedDevice {
	var out []RequestedDevice
	for i := range g.Tasks {
		out = append(out, g.Tasks[i].Resources.Devices...)
	}
	return out
}

// DeviceCount returns the number of device instances that one allocation of the group requests.
func (g *TaskGroup) DeviceCount() int {
	n := 0
	for i := range g.Tasks {
		for k := range g.Tasks[i].Resources.Devices {
			n += g.Tasks[i].Resources.Devices[k].Count
		}
	}
	return n
}
