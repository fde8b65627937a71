package sched

import (
	"slices"

	"github.com/drover-io/drover/state"
)

// resources is an amount of CPU, memory and disk. Reserved cores and devices are tracked individually, see claims.
type resources struct {
	CPU      int // MHz
	MemoryMB int
	DiskMB   int
}

// nodeResources returns the total resources of a node.
func nodeResources(r *state.NodeResources) resources {
	return resources{CPU: r.CPU, MemoryMB: r.MemoryMB, DiskMB: r.DiskMB}
}

// allocResources returns the resources that an allocation reserves. Oversubscribed memory (memory_max) is not reserved.
func allocResources(r *state.AllocResources) resources {
	return resources{CPU: r.CPU, MemoryMB: r.MemoryMB, DiskMB: r.DiskMB}
}

func minus(a, b resources) resources {
	return resources{CPU: a.CPU - b.CPU, MemoryMB: a.MemoryMB - b.MemoryMB, DiskMB: a.DiskMB - b.DiskMB}
}

func plus(a, b resources) resources {
	return resources{CPU: a.CPU + b.CPU, MemoryMB: a.MemoryMB + b.MemoryMB, DiskMB: a.DiskMB + b.DiskMB}
}

// fitsIn reports whether a fits in b.
func fitsIn(a, b resources) bool {
	return a.CPU <= b.CPU && a.MemoryMB <= b.MemoryMB && a.DiskMB <= b.DiskMB
}

// claims holds the reserved cores and devices of a node. It is immutable. nil means none, as on most nodes.
type claims struct {
	cores   []int    // ascending
	devices []string // instances that cannot be shared, ascending
}

// coresAndDevices holds the cores and devices of one allocation, in the order of a plan's columns.
type coresAndDevices struct {
	cores   []int
	devices []string
}

func (cd coresAndDevices) empty() bool { return len(cd.cores) == 0 && len(cd.devices) == 0 }

// coresAndDevicesOf returns the cores and devices that an allocation holds.
func coresAndDevicesOf(r *state.AllocResources) coresAndDevices {
	p := coresAndDevices{cores: r.Cores}
	for _, d := range r.Devices {
		p.devices = append(p.devices, d.IDs...)
	}
	return p
}

// with returns the claims with p added. Shared devices are never claimed.
func (c *claims) with(total *state.NodeResources, p coresAndDevices) *claims {
	p.devices = slices.DeleteFunc(slices.Clone(p.devices), func(id string) bool {
		d, _ := total.Device(id)
		return d != nil && d.Shared
	})
	if p.empty() {
		return c
	}
	next := &claims{cores: slices.Clone(p.cores), devices: p.devices}
	if c != nil {
		next.cores = append(next.cores, c.cores...)
		next.devices = append(next.devices, c.devices...)
	}
	slices.Sort(next.cores)
	slices.Sort(next.devices)
	next.cores = slices.Compact(next.cores)
	next.devices = slices.Compact(next.devices)
	return next
}

// without returns the claims with p removed.
func (c *claims) without(p coresAndDevices) *claims {
	if c == nil || p.empty() {
		return c
	}
	next := &claims{cores: difference(c.cores, p.cores), devices: difference(c.devices, p.devices)}
	if len(next.cores) == 0 && len(next.devices) == 0 {
		return nil
	}
	return next
}

func difference[T comparable](all, remove []T) []T {
	return slices.DeleteFunc(slices.Clone(all), func(x T) bool { return slices.Contains(remove, x) })
}

// covers reports whether c includes all claims of t.
func (c *claims) covers(t *claims) bool {
	if t == nil || c == t {
		return true
	}
	for _, core := range t.cores {
		if !c.hasCore(core) {
			return false
		}
	}
	for _, id := range t.devices {
		if !c.hasDevice(id) {
			return false
		}
	}
	return true
}

func (c *claims) hasCore(core int) bool {
	if c == nil {
		return false
	}
	_, taken := slices.BinarySearch(c.cores, core)
	return taken
}

func (c *claims) hasDevice(id string) bool {
	if c == nil {
		return false
	}
	_, taken := slices.BinarySearch(c.devices, id)
	return taken
}

// freeCores returns the unclaimed reservable cores of a node in ascending order.
func (c *claims) freeCores(total *state.NodeResources) []int {
	if c == nil || len(c.cores) == 0 {
		return total.Cores
	}
	var out []int
	for _, core := range total.Cores {
		if !c.hasCore(core) {
			out = append(out, core)
		}
	}
	return out
}

// freeInstances returns the healthy, unclaimed instances of a device group in fingerprint order.
func (c *claims) freeInstances(d *state.NodeDevice) []string {
	var out []string
	for _, i := range d.Instances {
		if i.Healthy && (d.Shared || !c.hasDevice(i.ID)) {
			out = append(out, i.ID)
		}
	}
	return out
}

// holdsMissingHardware reports whether an allocation holds a core or device that its node no longer has.
func holdsMissingHardware(total *state.NodeResources, r *state.AllocResources) bool {
	for _, c := range r.Cores {
		if _, has := slices.BinarySearch(total.Cores, c); !has {
			return true
		}
	}
	for _, d := range r.Devices {
		for _, id := range d.IDs {
			if has, _ := total.Device(id); has == nil {
				return true
			}
		}
	}
	return false
}
