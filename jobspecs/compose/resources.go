package compose

import (
	"cmp"
	"fmt"
	"math"
	"slices"

	"github.com/compose-spec/compose-go/v2/types"

	"github.com/drover-io/drover/internal/convert/hclgen"
)

// defaultMemory is the memory of a task that has no limit in Compose. Drover requires one for scheduling.
const defaultMemory = 512 << 20

// memory returns a service's memory limit and reservation, each 0 if unset.
func memory(s *service) (limit, reservation int64) {
	limits, reserved := resourcesOf(s)
	return cmp.Or(int64(limits.MemoryBytes), int64(s.MemLimit)), cmp.Or(int64(reserved.MemoryBytes),
		int64(s.MemReservation))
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

// resources writes the task's resources from its Compose reservations, or else from its limits.
func (c *converter) resources(s *service, b *body) {
	limits, reserved := resourcesOf(s)
	cores := cmp.Or(float64(reserved.NanoCPUs), float64(limits.NanoCPUs), float64(s.CPUS))
	if cores > 0 {
		b.Set("cpu", fmt.Sprintf("%dm", max(1, int(math.Round(cores*1000)))))
	}
	limit, reservation := memory(s)
	switch {
	case limit == 0:
		b.Set("memory", hclgen.Mebibytes(cmp.Or(reservation, defaultMemory)),
			"a default, because Compose sets no limit")
		c.note(s.Name,
			"Compose sets no memory limit, but a task needs one: check the task's usage and set resources.memory",
			"drover alloc stats "+c.project.Name)
	default:
		b.Set("memory", hclgen.Mebibytes(max(cmp.Or(reservation, limit), 10<<20)))
	}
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
	kind := cmp.Or(d.Driver, "nvidia") + "/gpu"
	device := b.Block("device", kind)
	switch n := max(int(d.Count), len(d.IDs)); {
	case d.Count < 0:
		c.note(s.Name+".gpus", "a task cannot request all GPUs: the job file requests one")
	case n > 1:
		device.Set("count", n)
	}
}
