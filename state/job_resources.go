package state

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
)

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

// Resources that vertical scaling adjusts, by the labels of their scaling blocks.
const (
	ScaleCPU    = "cpu"
	ScaleMemory = "mem"
)

// TaskScaling holds the bounds within which the leader adjusts one resource of a task. They have the unit of the task's
// request: MiB, MHz or millicores.
type TaskScaling struct {
	Type    string `diff:",label"` // ScaleCPU or ScaleMemory
	Min     int
	Max     int
	Enabled bool
}

// Clamp returns the amount within the bounds that is closest to n.
func (p *TaskScaling) Clamp(n int) int { return max(p.Min, min(p.Max, n)) }

// Scaling returns the task's enabled policy for a resource, or nil.
func (t *Task) Scaling(resource string) *TaskScaling {
	for i := range t.ScalingPolicies {
		if p := &t.ScalingPolicies[i]; p.Type == resource && p.Enabled {
			return p
		}
	}
	return nil
}

// ScalesTasks reports whether a task of the group is scaled vertically.
func (g *TaskGroup) ScalesTasks() bool {
	for i := range g.Tasks {
		if t := &g.Tasks[i]; t.Scaling(ScaleCPU) != nil || t.Scaling(ScaleMemory) != nil {
			return true
		}
	}
	return false
}

// HasResizing reports whether a task of the job has a scaling block or sets resize, which needs level 4.
func (j *Job) HasResizing() bool {
	sets := func(t Task) bool { return len(t.ScalingPolicies) > 0 || t.Resources.Resize != "" }
	return slices.ContainsFunc(j.TaskGroups, func(g TaskGroup) bool { return slices.ContainsFunc(g.Tasks, sets) })
}

// Amount returns the request for ScaleCPU or ScaleMemory in the unit in which the job states it.
func (r *Resources) Amount(resource string) (n int, unit string) {
	switch {
	case resource == ScaleMemory:
		return r.MemoryMB, "MiB"
	case r.MilliCores > 0:
		return r.MilliCores, "millicores"
	}
	return r.CPU, "MHz"
}

// SetAmount is the inverse of Amount. It removes a memory_max that would no longer exceed the request.
func (r *Resources) SetAmount(resource string, n int) {
	switch {
	case resource == ScaleMemory && r.MemoryMaxMB <= n:
		r.MemoryMB, r.MemoryMaxMB = n, 0
	case resource == ScaleMemory:
		r.MemoryMB = n
	case r.MilliCores > 0:
		r.MilliCores = n
	default:
		r.CPU = n
	}
}

// TaskResize is a change of one resource of a task by vertical scaling.
type TaskResize struct {
	Task     string
	Resource string // ScaleCPU or ScaleMemory
	From, To int
	Unit     string
}

// TaskScale is the amount that vertical scaling has set for one resource of a task. It applies to the job versions that
// declare the same amount as the version that was scaled.
type TaskScale struct {
	Task     string
	Resource string
	Declared int
	Amount   int
	Unit     string
	Time     int64 // cluster time of the change
}

// appliesTo reports whether the scale determines an amount of a task as declared. t may be nil.
func (s TaskScale) appliesTo(t *Task) bool {
	if t == nil || t.Name != s.Task || t.Scaling(s.Resource) == nil {
		return false
	}
	n, unit := t.Resources.Amount(s.Resource)
	return n == s.Declared && unit == s.Unit
}

// scalesInForce returns the scales that apply to the tasks of g.
func scalesInForce(scales []TaskScale, g *TaskGroup) (out []TaskScale) {
	for _, s := range scales {
		if s.appliesTo(g.Task(s.Task)) {
			out = append(out, s)
		}
	}
	return out
}

// ScaledAmount returns the amount of a resource that a declared task currently gets, and the cluster time at which
// vertical scaling set it, or 0. j must be the job's row, but t may belong to any of its versions.
func (j *Job) ScaledAmount(group string, t *Task, resource string) (n int, since int64) {
	n, _ = t.Resources.Amount(resource)
	p := t.Scaling(resource)
	if p == nil {
		return n, 0
	}
	for _, s := range j.Scaled[group].Tasks {
		if s.Resource == resource && s.appliesTo(t) {
			n, since = s.Amount, s.Time
		}
	}
	return p.Clamp(n), since
}

// ScaledGroup returns a copy of a declared group whose tasks have the amounts of ScaledAmount, or g itself if those are
// the declared ones.
func (j *Job) ScaledGroup(g *TaskGroup) *TaskGroup {
	scaled := g
	for i := range g.Tasks {
		for _, p := range g.Tasks[i].ScalingPolicies {
			n, _ := j.ScaledAmount(g.Name, &g.Tasks[i], p.Type)
			if declared, _ := g.Tasks[i].Resources.Amount(p.Type); n == declared {
				continue
			}
			if scaled == g {
				scaled = new(*g)
				scaled.Tasks = slices.Clone(g.Tasks)
			}
			scaled.Tasks[i].Resources.SetAmount(p.Type, n)
		}
	}
	return scaled
}

// ScaleTask sets one resource of a task that has a scaling block. It creates no version; the scheduler resizes the
// allocations. From level 4 on.
type ScaleTask struct {
	Term      uint64
	Namespace string
	JobID     string
	Group     string
	Resize    TaskResize // ErrIndexMismatch if From is not the task's current amount
	Message   string
	Time      int64
}

func (c ScaleTask) info() commandInfo {
	return commandInfo{kind: "ScaleTask", level: 4, at: c.Time, leader: true, term: c.Term}
}

func (c ScaleTask) apply(t *tx) (any, error) {
	old, r := t.next.Job(c.Namespace, c.JobID), c.Resize
	if err := c.check(old); err != nil {
		return nil, fmt.Errorf("scale task %q of job %q: %w", truncate(r.Task, maxNameBytes),
			truncate(c.JobID, maxNameBytes), err)
	}
	j := *old
	g := j.Group(c.Group)
	s, scaled := j.Scaled[c.Group]
	if !scaled {
		s.Declared = g.Count
	}
	declared, _ := g.Task(r.Task).Resources.Amount(r.Resource)
	s.Tasks = slices.DeleteFunc(slices.Clone(s.Tasks), func(s TaskScale) bool {
		return s.Task == r.Task && s.Resource == r.Resource
	})
	s.Tasks = append(s.Tasks, TaskScale{
		Task: r.Task, Resource: r.Resource, Declared: declared, Amount: r.To, Unit: r.Unit, Time: t.now,
	})
	event := ScalingEvent{From: g.Count, To: g.Count, By: ScaledByAutoscaler, Message: c.Message, Resize: &r}
	t.recordScale(&j, c.Group, s, event)
	t.putJob(&j)
	return nil, nil
}

// check returns why the command cannot be applied to the job j, which may be nil.
func (c ScaleTask) check(j *Job) error {
	r := c.Resize
	if j == nil || j.Group(c.Group) == nil || j.Group(c.Group).Task(r.Task) == nil {
		return ErrNotFound
	}
	task := j.Group(c.Group).Task(r.Task)
	p := task.Scaling(r.Resource)
	current, _ := j.ScaledAmount(c.Group, task, r.Resource)
	switch _, unit := task.Resources.Amount(r.Resource); {
	case j.Stop || p == nil:
		return fmt.Errorf("the task has no active scaling policy: %w", ErrConflict)
	case r.From != current || r.Unit != unit:
		return fmt.Errorf("the amount is %d %s, not %d: %w", current, unit, r.From, ErrIndexMismatch)
	case r.To != p.Clamp(r.To):
		return fmt.Errorf("the amount must be between %d and %d, got %d: %w", p.Min, p.Max, r.To, ErrInvalid)
	}
	return nil
}

// TaskScalingRange returns the lowest and highest bound that a scaling block may have for a resource of the task.
func (r *Resources) TaskScalingRange(resource string) (low, high int) {
	switch {
	case resource == ScaleMemory:
		return minMemoryMB, maxAmount / maxTasks
	case r.MilliCores > 0:
		return 1, maxMilliCores
	}
	return 1, maxAmount / maxTasks
}

func (v validation) taskScaling(t *Task) {
	if mode := cmp.Or(t.Resources.Resize, ResizeInPlace); mode != ResizeInPlace && mode != ResizeRestart {
		v.errorf("resources.resize", "must be %q or %q, got %q", ResizeInPlace, ResizeRestart,
			truncate(mode, maxNameBytes))
	}
	seen := map[string]bool{}
	for _, p := range t.ScalingPolicies {
		at := "scaling." + truncate(p.Type, maxNameBytes)
		switch {
		case p.Type != ScaleCPU && p.Type != ScaleMemory:
			v.errorf(at, `is not a resource that can be scaled; write scaling "cpu" or scaling "mem"`)
			return
		case seen[p.Type]:
			v.errorf(at, "is defined more than once; remove one of the blocks")
			return
		case p.Type == ScaleCPU && t.Resources.Cores > 0:
			v.errorf(at, "cannot change reserved cores; request cpu instead of cores")
		case p.Min > p.Max:
			v.errorf(at+".min", "%d is greater than max (%d); lower min or raise max", p.Min, p.Max)
		}
		seen[p.Type] = true
		_, unit := t.Resources.Amount(p.Type)
		low, high := t.Resources.TaskScalingRange(p.Type)
		v.between(at+".min", p.Min, low, high, " "+unit)
		v.between(at+".max", p.Max, low, high, " "+unit)
	}
}
