package autoscale

import (
	"testing"
	"time"

	"github.com/drover-io/drover/state"
)

func TestShrinkToAdvice(t *testing.T) {
	job := &state.Job{TaskGroups: []state.TaskGroup{{Name: "g", Tasks: []state.Task{{
		Name: "t", Resources: state.Resources{CPU: 100, MemoryMB: 2048},
		ScalingPolicies: []state.TaskScaling{{Type: state.ScaleMemory, Min: 128, Max: 4096, Enabled: true}},
	}}}}}
	r := Group{job, &job.TaskGroups[0]}.Scalable()[0]
	const day = 24 * time.Hour
	long := []Span{{Length: day}}
	for name, c := range map[string]struct {
		usage Usage
		age   time.Duration
		want  int
	}{
		"to the advice":        {Usage{PeakMemoryMB: 300, Spans: long}, day, 384},
		"to the minimum":       {Usage{PeakMemoryMB: 10, Spans: long}, day, 128},
		"not below a kill":     {Usage{PeakMemoryMB: 300, Spans: long, OOMMemoryMB: 512}, day, 768},
		"successive spans":     {Usage{PeakMemoryMB: 300, Spans: []Span{{0, day / 2}, {day, day / 2}}}, day, 384},
		"overlapping spans":    {Usage{PeakMemoryMB: 300, Spans: []Span{{0, day / 2}, {time.Hour, day / 2}}}, day, 0},
		"changed within a day": {Usage{PeakMemoryMB: 300, Spans: long}, day - time.Minute, 0},
		"missing node":         {Usage{PeakMemoryMB: 300, Spans: long, Missing: []string{"n1"}}, day, 0},
		"no history":           {Usage{}, day, 0},
		"small gain":           {Usage{PeakMemoryMB: 1500, Spans: long}, day, 0},
	} {
		got := 0
		if cmd := r.Shrink(&c.usage, int64(c.age)); cmd != nil {
			got = cmd.Resize.To
		}
		if got != c.want {
			t.Errorf("%s: shrinks to %d, want %d", name, got, c.want)
		}
	}
}
