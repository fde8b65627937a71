package job

import (
	"testing"

	"github.com/drover-io/drover/state"
)

func TestPreserveOptions(t *testing.T) {
	spec := func(count, memory int) *state.Job {
		task := func(name string) state.Task {
			return state.Task{Name: name, Resources: state.Resources{CPU: 100, MemoryMB: memory}}
		}
		return &state.Job{TaskGroups: []state.TaskGroup{{Name: "g", Count: count, Tasks: []state.Task{task("t")}}}}
	}
	for _, c := range []struct {
		keep          preserveOptions
		count, memory int
	}{
		{preserveOptions{counts: true}, 5, 64},
		{preserveOptions{resources: true}, 1, 512},
		{preserveOptions{counts: true, resources: true}, 5, 512},
	} {
		job := spec(1, 64)
		c.keep.copyFrom(spec(5, 512), job)
		if g := job.TaskGroups[0]; g.Count != c.count || g.Tasks[0].Resources.MemoryMB != c.memory {
			t.Errorf("%+v: count %d, %d MiB", c.keep, g.Count, g.Tasks[0].Resources.MemoryMB)
		}
	}
	other := spec(1, 64)
	other.TaskGroups[0].Name = "new"
	(&preserveOptions{counts: true, resources: true}).copyFrom(spec(5, 512), other)
	if other.TaskGroups[0].Count != 1 {
		t.Error("a new group inherited the count of a different group")
	}
}
