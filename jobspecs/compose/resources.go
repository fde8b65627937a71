package compose

import (
	"cmp"
	"fmt"
	"math"
	"slices"

	"github.com/compose-spec/compose-go/v2/types"

	"github.com/drover-io/drover/jobspecs/internal/hclgen"
	"github.com/drover-io/drover/state"
)

const (
	defaultMemory = 128 << 20 // see keepsDefaults
	minMemory     = state.LeastMemoryMB << 20

	defaultCPUPeriod = 100_000 // microseconds
	maxCPUPeriod     = 1_000_000
	minCPUQuota      = 1000
)

// memory returns a service's memory limit, or 0 if it has none, and the memory that the scheduler reserves for it.
func memory(s *service, withDefaults bool) (limit, reservation int64) {
	limits, reserved := resourcesOf(s)
	limit = max(0, int64(cmp.Or(limits.MemoryBytes, s.MemLimit)))
	reservation = cmp.Or(int64(reserved.MemoryBytes), int64(s.MemReservation))
	if withDefaults {
		reservation = cmp.Or(reservation, limit, defaultMemory)
	}

	if limit > 0 {
		reservation = min(reservation, limit)
	}
	return limit, max(reservation, minMemory)
}

// keepsDefaults reports whether a group reserves what its file does not ask for: its memory limits or 128 MiB, and a
// job's default CPU and disk. Version 0.7.0 did that, and dropping them restarts the group. So they stay until its
// memory is edited, or it does not run.
func (c *converter) keepsDefaults(g *group) bool {
	stored := c.in.Stored
	if c.in.Unguarded { // its leader would refuse a group without a disk reservation
		return true
	}
	if stored == nil || stored.Stop || (stored.Blocked != nil && stored.Blocked.Groups[g.name] > 0) {
		return false
	}

	before := stored.Group(g.name)
	if before == nil || before.EphemeralDisk.SizeMB != state.DefaultDiskMB {
		return false
	}

	isEdited := func(s *service) bool {
		_, reservation := memory(s, true)
		t := before.Task(s.Name)
		return t == nil || int64(t.Resources.MemoryMB) != (reservation-1)>>20+1
	}
	return !slices.ContainsFunc(g.services, isEdited)
}

// disk writes the group's disk reservation.
func (c *converter) disk(g *group, b *body) {
	if !c.keepsDefaults(g) {
		b.Block("ephemeral_disk").Set("size", 0, "neither reserved nor limited")
	}
}

// memoryLimit writes the container's memory limit, unless it equals the reservation.
func (c *converter) memoryLimit(g *group, s *service, config *body) {
	switch limit, reservation := memory(s, c.keepsDefaults(g)); {
	case limit == 0:
		config.Set("memory_hard_limit", -1, "no limit")
	case limit > reservation:
		config.Set("memory_hard_limit", (limit-1)>>20+1)
	}
}

// cpuLimit writes the container's CPU limit. It reserves nothing, because the limits of a project often add up to more
// than its machine has.
func (c *converter) cpuLimit(s *service, config *body) {
	limits, _ := resourcesOf(s)
	period := cmp.Or(s.CPUPeriod, defaultCPUPeriod)

	switch cores := cmp.Or(float32(limits.NanoCPUs), s.CPUS); {
	case cores > 0:
		quota := max(minCPUQuota, int64(math.Round(float64(cores)*defaultCPUPeriod)))
		config.Set("cpu_cfs_quota", quota, fmt.Sprintf("cpus: %g", cores))
	case s.CPUQuota <= 0:
	case s.CPUQuota < minCPUQuota || period < minCPUQuota || period > maxCPUPeriod:
		c.note(s.Name+".cpu_quota", "is ignored: it must be at least 1000, and cpu_period 1000 to 1000000")
	default:
		config.Set("cpu_cfs_quota", s.CPUQuota)
		config.SetNonEmpty("cpu_cfs_period", s.CPUPeriod)
	}
}

func resourcesOf(s *service) (limits, reserved types.Resource) {
	r := deployOf(s).Resources
	if r.Limits != nil {
		limits = *r.Limits
	}
	if r.Reservations != nil {
		reserved = *r.Reservations
	}
	return limits, reserved
}

// resources writes what the scheduler reserves for the task: what the file reserves, or else the least that it can.
func (c *converter) resources(g *group, s *service, b *body) {
	_, reserved := resourcesOf(s)
	withDefaults := c.keepsDefaults(g)
	if cores := float64(reserved.NanoCPUs); cores > 0 {
		b.Set("cpu", fmt.Sprintf("%dm", max(1, int(math.Round(cores*1000)))))
	} else if !withDefaults {
		b.Set("cpu", state.LeastCPU)
	}

	_, reservation := memory(s, withDefaults)
	b.Set("memory", hclgen.Mebibytes(reservation))

	for _, d := range reserved.Devices {
		if d.Driver == "nvidia" || slices.Contains(d.Capabilities, "gpu") {
			c.gpu(s, d, b)
			continue
		}
		c.note(s.Name+".deploy.resources.reservations.devices", fmt.Sprintf("a device with the capabilities %q is "+
			"not converted: add a device block to the task's resources", d.Capabilities))
	}
	for _, d := range s.Gpus {
		c.gpu(s, d, b)
	}
}

func (c *converter) gpu(s *service, d types.DeviceRequest, b *body) {
	if len(d.IDs) > 0 {
		c.note(s.Name+".gpus", "device_ids only sets the number of GPUs: the scheduler chooses them")
	}

	kind := cmp.Or(d.Driver, "nvidia") + "/gpu"
	device := b.Block("device", kind)
	switch n := max(int(d.Count), len(d.IDs)); {
	case d.Count < 0:
		c.note(s.Name+".gpus", "a task cannot request all GPUs: the job file requests one")
	case n > 1:
		device.Set("count", n)
	}
}
