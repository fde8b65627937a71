package state

import "strings"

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

// checkDeviceName returns why name is not a valid "type", "vendor/type" or "vendor/type/name", or "" if it is valid.
func checkDeviceName(name string) string {
	parts := strings.Split(name, "/")
	if len(parts) > 3 {
		return `must be "type", "vendor/type" or "vendor/type/name"`
	}
	for _, p := range parts {
		if err := checkText(p); err != nil {
			return err.Error()
		}
		if p == "" {
			return `must be "type", "vendor/type" or "vendor/type/name"`
		}
	}
	return ""
}

// nodeDevices checks a node's devices. Instance IDs must be unique on the node, because plans and allocations refer to
// instances by ID alone.
func (v validation) nodeDevices(devices []NodeDevice) {
	v.atMost("device", len(devices), maxDevices)
	seen, kinds := map[string]bool{}, map[string]bool{}
	for i := range devices[:min(len(devices), maxDevices)] {
		d := &devices[i]
		field := "device." + truncate(d.ID(), maxNameBytes)
		for _, part := range []string{d.Vendor, d.Type, d.Name} {
			if err := checkText(part); part == "" || strings.Contains(part, "/") || err != nil {
				v.errorf(field, "vendor, type and name are required, and must be at most %d bytes each without a slash",
					maxNameBytes)
				break
			}
		}
		if kinds[d.ID()] {
			v.errorf(field, "is defined more than once")
		}
		kinds[d.ID()] = true
		if size := len(marshal(d.Attributes)); size > maxMetaBytes {
			v.errorf(field, "attributes must be at most %d bytes, got %d", maxMetaBytes, size)
		}
		v.atMost(field+".instance", len(d.Instances), maxInstances)
		for _, in := range d.Instances[:min(len(d.Instances), maxInstances)] {
			switch {
			case in.ID == "" || checkText(in.ID) != nil:
				v.errorf(field, "%q is not a valid instance ID", truncate(in.ID, maxNameBytes))
			case seen[in.ID]:
				v.errorf(field, "instance %q is defined more than once", in.ID)
			case len(in.HealthDescription) > maxTextBytes:
				v.errorf(field, "the health description of instance %q must be at most %d bytes", in.ID, maxTextBytes)
			}
			seen[in.ID] = true
		}
	}
}
