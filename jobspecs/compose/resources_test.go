package compose

import (
	"testing"

	"github.com/drover-io/drover/state"
)

func TestRunningServiceKeepsItsReservations(t *testing.T) {
	convert := func(keys string, edit func(*Input)) *state.Job {
		t.Helper()
		in := inputToApply(t, map[string]string{"compose.yml": "name: p\nservices: {web: {image: web, " + keys + "}}"})
		edit(&in)
		r, err := Convert(t.Context(), in)
		if err != nil {
			t.Fatal(err)
		}
		return parseChecked(t, in.Dir, r)
	}

	for _, c := range []struct {
		name, before, after string
		edit                func(*state.Job)
		keeps               bool
	}{
		{name: "no limit", keeps: true},
		{name: "limit", before: "mem_limit: 1000001k", after: "mem_limit: 1000001k", keeps: true},
		{name: "edited limit", before: "mem_limit: 1g", after: "mem_limit: 2g"},
		{name: "stopped", edit: func(j *state.Job) { j.Stop = true }},
		{name: "unplaced", edit: func(j *state.Job) { j.Blocked = &state.Blocked{Groups: map[string]int{"web": 1}} }},
	} {
		stored := convert(c.before, func(in *Input) { in.Unguarded = true })
		if c.edit != nil {
			c.edit(stored)
		}

		next := convert(c.after, func(in *Input) { in.Stored = stored })
		g := next.Group("web")
		r := g.Resources()
		isLeast := r.CPU == state.LeastCPU && r.MemoryMB == state.LeastMemoryMB && r.DiskMB == 0
		if state.SameWork(stored, next, "web") != c.keeps || isLeast == c.keeps {
			t.Errorf("%s: the service reserves %+v", c.name, r)
		}
	}
}
