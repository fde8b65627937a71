package jobspecs

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/drover-io/drover/internal/values"
	"github.com/drover-io/drover/state"
)

// taskScaling completes the scaling blocks of a task, whose resources have been normalized. Blocks that Drover cannot
// act on are dropped with a warning, because Nomad and earlier releases accept them.
func (c *collector) taskScaling(job, t *node) {
	t.children = slices.DeleteFunc(t.children, func(s *node) bool {
		if s.Path != "task.scaling" {
			return false
		}
		s.label = strings.TrimPrefix(s.label, "vertical_") // as in Nomad's JSON
		if s.label != state.ScaleCPU && s.label != state.ScaleMemory {
			c.errorf(s.at, `scaling %q is not a resource that can be scaled; write scaling "cpu" or scaling "mem"`,
				values.Truncate(s.label))
			return true
		}
		if reason := unusableTaskScaling(job, t, s); reason != "" {
			c.warnf(s.at, "scaling %q is ignored: %s", s.label, reason)
			return true
		}
		return !c.taskScalingBounds(t, s)
	})
}

// unusableTaskScaling returns why a scaling block of a task has no effect, or "".
func unusableTaskScaling(job, t, s *node) string {
	switch kind, r := cmp.Or(job.str("type"), state.JobTypeService), t.child("resources"); {
	case state.RunsToEnd(kind):
		return fmt.Sprintf("the tasks of a %s job are not scaled", kind)
	case !s.has("max"):
		return "it has no upper bound; set max"
	case s.label == state.ScaleCPU && r != nil && r.has("cores"):
		return "reserved cores are not scaled; request cpu instead of cores"
	}
	return ""
}

// requestOf returns what a task requests of a resource.
func requestOf(t *node, resource string) (r state.Resources) {
	amount := func(name string) int {
		var n int64
		if block := t.child("resources"); block != nil && block.has(name) {
			n, _ = block.attrs[name].value.(int64)
		} else if f := t.blocks["resources"].attrs[name]; f.Default != "" {
			n, _ = values.Int(f.Default)
		}
		return int(n)
	}
	if resource == state.ScaleMemory {
		return state.Resources{MemoryMB: amount("memory")}
	}
	return state.Resources{CPU: amount("cpu"), MilliCores: amount("MilliCores")}
}

// errOtherUnit is the error for a bound in MHz of a task that requests millicores, or the reverse.
var errOtherUnit = errors.New("is not in the unit of the task's cpu")

// taskScalingBounds converts the bounds of a scaling block to the unit of the task's request, and reports whether the
// block is usable.
func (c *collector) taskScalingBounds(t, s *node) bool {
	r := requestOf(t, s.label)
	request, unit := r.Amount(s.label)
	lowest, highest := r.TaskScalingRange(s.label)
	bounds := map[string]int{}
	for _, name := range []string{"max", "min"} {
		a := s.attrs[name]
		if !s.has(name) {
			a.at = s.at
			bounds[name] = min(request, bounds["max"])
		} else if n, err := taskScalingBound(a.value, unit); errors.Is(err, errOtherUnit) {
			c.warnf(a.at, "scaling %q is ignored: %s %v, which is %s", s.label, name, err, unit)
			return false
		} else if err != nil || a.invalid {
			if !a.invalid {
				c.errorf(a.at, "%s %v", name, err)
			}
			return false
		} else {
			bounds[name] = int(min(n, int64(highest)))
		}
		if name == "min" && bounds[name] >= 0 && bounds[name] < lowest { // Nomad allows min = 0
			bounds[name] = lowest
		}
		s.attrs[name] = attr{value: int64(bounds[name]), at: a.at}
	}
	low, high := bounds["min"], bounds["max"]
	if clamped := max(low, min(high, request)); low <= high && clamped != request && s.attrs["enabled"].value != false {
		c.warnf(s.at,
			"the task requests %d %s, which is outside the scaling bounds %d to %d, so it gets %d; change the "+
				"request or the bounds", request, unit, low, high, clamped)
	}
	return true
}

// taskScalingBound parses a bound for a request in the given unit.
func taskScalingBound(v any, unit string) (int64, error) {
	if unit == values.Memory().Unit {
		return values.Memory().Parse(v)
	}
	text, _ := v.(string)
	milli, wantsMHz := strings.HasSuffix(text, "m"), unit == values.Frequency().Unit
	switch {
	case milli && wantsMHz, !wantsMHz && strings.HasSuffix(strings.ToLower(text), "hz"):
		return 0, errOtherUnit
	case wantsMHz:
		return values.Frequency().Parse(v)
	case milli:
		return values.MilliCores().Parse(v)
	}
	return values.Int(v)
}
