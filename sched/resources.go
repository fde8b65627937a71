package sched

import (
	"slices"

	"github.com/drover-io/drover/state"
)

// room is an amount of cpu, memory and disk. Reserved cores and devices have names and are counted one by one, see
// claims.
type room struct {
	CPU      int // MHz
	MemoryMB int
	DiskMB   int
}

// roomOf is all that a node has.
func roomOf(r *state.NodeResources) room {
	return room{CPU: r.CPU, MemoryMB: r.MemoryMB, DiskMB: r.DiskMB}
}

// heldBy is what an allocation holds. What its memory may grow to is not held: that is what oversubscription means.
func heldBy(r *state.AllocResources) room {
	return room{CPU: r.CPU, MemoryMB: r.MemoryMB, DiskMB: r.DiskMB}
}

func minus(a, b room) room {
	return room{CPU: a.CPU - b.CPU, MemoryMB: a.MemoryMB - b.MemoryMB, DiskMB: a.DiskMB - b.DiskMB}
}

func plus(a, b room) room {
	return room{CPU: a.CPU + b.CPU, MemoryMB: a.MemoryMB + b.MemoryMB, DiskMB: a.DiskMB + b.DiskMB}
}

// within reports whether a fits in b.
func within(a, b room) bool {
	return a.CPU <= b.CPU && a.MemoryMB <= b.MemoryMB && a.DiskMB <= b.DiskMB
}

// claims are the reservable cores and devices of a node that are taken. They are never changed, only replaced; nil is
// none, as on most nodes.
type claims struct {
	cores   []int    // ascending
	devices []string // instances that cannot be shared, ascending
}

// pieces are the cores and devices of one allocation, in the order of a plan's columns.
type pieces struct {
	cores   []int
	devices []string
}

func (p pieces) none() bool { return len(p.cores) == 0 && len(p.devices) == 0 }

// piecesOf are those that an allocation holds.
func piecesOf(r *state.AllocResources) pieces {
	p := pieces{cores: r.Cores}
	for _, d := range r.Devices {
		p.devices = append(p.devices, d.IDs...)
	}
	return p
}

// with returns the claims and some more. Devices that can be shared are never claimed.
func (s *claims) with(of *state.NodeResources, p pieces) *claims {
	p.devices = slices.DeleteFunc(slices.Clone(p.devices), func(id string) bool {
		d, _ := of.Device(id)
		return d != nil && d.Shared
	})
	if p.none() {
		return s
	}
	next := &claims{cores: slices.Clone(p.cores), devices: p.devices}
	if s != nil {
		next.cores = append(next.cores, s.cores...)
		next.devices = append(next.devices, s.devices...)
	}
	slices.Sort(next.cores)
	slices.Sort(next.devices)
	next.cores = slices.Compact(next.cores)
	next.devices = slices.Compact(next.devices)
	return next
}

// without returns the claims less some that were given back.
func (s *claims) without(p pieces) *claims {
	if s == nil || p.none() {
		return s
	}
	next := &claims{cores: less(s.cores, p.cores), devices: less(s.devices, p.devices)}
	if len(next.cores) == 0 && len(next.devices) == 0 {
		return nil
	}
	return next
}

func less[T comparable](all, some []T) []T {
	return slices.DeleteFunc(slices.Clone(all), func(x T) bool { return slices.Contains(some, x) })
}

// covers reports whether s holds everything that t does.
func (s *claims) covers(t *claims) bool {
	if t == nil || s == t {
		return true
	}
	for _, c := range t.cores {
		if !s.hasCore(c) {
			return false
		}
	}
	for _, id := range t.devices {
		if !s.hasDevice(id) {
			return false
		}
	}
	return true
}

func (s *claims) hasCore(c int) bool {
	if s == nil {
		return false
	}
	_, taken := slices.BinarySearch(s.cores, c)
	return taken
}

func (s *claims) hasDevice(id string) bool {
	if s == nil {
		return false
	}
	_, taken := slices.BinarySearch(s.devices, id)
	return taken
}

// freeCores are the reservable cores of a node that nobody has, ascending.
func (s *claims) freeCores(of *state.NodeResources) []int {
	if s == nil || len(s.cores) == 0 {
		return of.Cores
	}
	var out []int
	for _, c := range of.Cores {
		if !s.hasCore(c) {
			out = append(out, c)
		}
	}
	return out
}

// freeInstances are the healthy free instances of a kind of device, in the order of the fingerprint.
func (s *claims) freeInstances(d *state.NodeDevice) []string {
	var out []string
	for _, i := range d.Instances {
		if i.Healthy && (d.Shared || !s.hasDevice(i.ID)) {
			out = append(out, i.ID)
		}
	}
	return out
}

// lostPieces reports whether an allocation holds a core or a device that its node does not have any more.
func lostPieces(of *state.NodeResources, r *state.AllocResources) bool {
	for _, c := range r.Cores {
		if _, has := slices.BinarySearch(of.Cores, c); !has {
			return true
		}
	}
	for _, d := range r.Devices {
		for _, id := range d.IDs {
			if has, _ := of.Device(id); has == nil {
				return true
			}
		}
	}
	return false
}
