package compose

import (
	"cmp"
	"fmt"
	"math"
	"strings"
	"time"

	"github.com/compose-spec/compose-go/v2/types"
)

// usualMemory is what a task has that Compose lets have everything: here memory is shared out.
const usualMemory = 512 << 20

// memory is what a service may have, and what is reserved for it; 0 where it does not say.
func memory(s *service) (limit, least int64) {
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

// resources writes what the task needs: what Compose reserves, or else its limits.
func (c *converter) resources(s *service, b *body) {
	limits, reserved := resourcesOf(s)
	cores := cmp.Or(float64(reserved.NanoCPUs), float64(limits.NanoCPUs), float64(s.CPUS))
	if cores > 0 {
		b.put("cpu", fmt.Sprintf("%dm", max(1, int(math.Round(cores*1000)))))
	}
	limit, least := memory(s)
	switch {
	case limit == 0:
		b.put("memory", mebibytes(cmp.Or(least, usualMemory)), "a limit, where Compose has none")
		c.note(s.Name, "Compose sets no memory limit, and a job has one: see what the task uses, and set "+
			"resources.memory",
			"drover alloc stats "+c.project.Name)
	default:
		b.put("memory", mebibytes(max(cmp.Or(least, limit), 10<<20)))
	}
	for _, d := range append(reserved.Devices, s.Gpus...) {
		c.device(s, d, b)
	}
}

func (c *converter) device(s *service, d types.DeviceRequest, b *body) {
	kind := cmp.Or(d.Driver, "nvidia") + "/gpu"
	if !strings.Contains(strings.Join(d.Capabilities, " ")+" gpu", "gpu") {
		return
	}
	device := b.block("device", kind)
	switch n := max(int(d.Count), len(d.IDs)); {
	case d.Count < 0:
		c.note(s.Name+".gpus", "a task has a number of GPUs, not all of them: the job file asks for one")
	case n > 1:
		device.put("count", n)
	}
}

// neverAgain reports whether a service is not started again, whatever happens.
func neverAgain(s *service) bool {
	if p := deployOf(s).RestartPolicy; p != nil {
		return p.Condition == "none"
	}
	return s.Restart == types.RestartPolicyNo && s.hook == ""
}

// restart writes when a task starts again. Compose's "always" is what happens anyway.
func restart(s *service, b *body) {
	p := deployOf(s).RestartPolicy
	_, times, limited := strings.Cut(s.Restart, "on-failure:")
	switch {
	case neverAgain(s):
		b.block("restart").put("attempts", 0)
	case p != nil:
		policy(p, b)
	case limited:
		r := b.block("restart")
		r.call("attempts", times)
	}
}

func policy(p *types.RestartPolicy, b *body) {
	if p.MaxAttempts == nil && p.Delay == nil && p.Window == nil {
		return
	}
	const interval = 30 * time.Minute // the usual one
	r := b.block("restart")
	attempts := 2
	delay := 15 * time.Second
	window := interval
	if p.MaxAttempts != nil {
		attempts = int(min(*p.MaxAttempts, 10_000)) //nolint:gosec // it is small
		r.put("attempts", attempts)
	}
	if p.Delay != nil {
		delay = time.Duration(*p.Delay)
		r.put("delay", delay)
	}
	if p.Window != nil {
		window = max(time.Duration(*p.Window), 5*time.Second)
	}
	if window = max(window, time.Duration(attempts)*delay); window != interval {
		r.put("interval", window)
	}
}
