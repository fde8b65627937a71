package state

import "testing"

// TestWorksWithTasksThatRunOnce checks that an allocation counts as working while its one-shot tasks are finished or
// pending.
func TestWorksWithTasksThatRunOnce(t *testing.T) {
	g := &TaskGroup{Tasks: []Task{{Name: "main"}, {Name: "init", Lifecycle: &Lifecycle{Hook: HookPrestart}},
		{Name: "cleanup", Lifecycle: &Lifecycle{Hook: HookPoststop}}}}
	for _, c := range []struct {
		main, init TaskState
		works      bool
	}{
		{TaskState{State: TaskRunning}, TaskState{State: TaskDead}, true},
		{TaskState{State: TaskPending}, TaskState{State: TaskDead}, false},
		{TaskState{State: TaskRunning}, TaskState{State: TaskDead, Failed: true}, false},
	} {
		a := &Alloc{DesiredStatus: DesiredRun, ClientStatus: ClientRunning, Health: HealthStarting,
			TaskStates: MakeTaskStates(map[string]TaskState{"main": c.main, "init": c.init,
				"cleanup": {State: TaskPending}})}
		if a.Works(g) != c.works {
			t.Errorf("main %+v, init %+v: works is %t", c.main, c.init, !c.works)
		}
	}
}
