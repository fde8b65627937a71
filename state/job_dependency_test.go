package state

import (
	"strings"
	"testing"
)

func waitsFor(j *Job, group int, ds ...Dependency) *Job {
	j.TaskGroups[group].DependsOn = ds
	return j
}

// TestDependencyCycles checks that the job that closes a cycle is rejected in any registration order, and that the
// error shows the cycle.
func TestDependencyCycles(t *testing.T) {
	h := newTestStore(t).raise()
	on := func(job, group string) Dependency {
		return Dependency{Job: job, Group: group, Condition: DependsHealthy}
	}
	h.must(RegisterJob{Job: waitsFor(testJob("a", 1), 0, on("b", ""))})
	h.must(RegisterJob{Job: waitsFor(testJob("b", 1), 0, on("c", "web"))})
	closes := RegisterJob{Job: waitsFor(testJob("c", 1), 0, on("a", ""))}
	h.mustFail(closes, ErrConflict)
	if err, _ := h.try(closes).(error); !strings.Contains(err.Error(), "c.web → a.web → b.web → c.web") {
		t.Error(err)
	}
	// the group does not exist, so there is no cycle
	h.must(RegisterJob{Job: waitsFor(testJob("c", 1), 0, on("a", "other"))})
	h.must(RegisterJob{Job: testJob("c", 1)})

	two := testJob("d", 1)
	two.TaskGroups = append(two.TaskGroups, two.TaskGroups[0])
	two.TaskGroups[1].Name = "db"
	if err := waitsFor(two, 0, on("", "db")).Validate(); err != nil {
		t.Error(err)
	}
	err := waitsFor(two, 1, on("", "web")).Validate()
	if err == nil || !strings.Contains(err.Error(), "d.web → d.db → d.web") {
		t.Error(err)
	}
}

func TestDependenciesAreValidated(t *testing.T) {
	for want, d := range map[string]Dependency{
		"must set job, or group": {Condition: DependsHealthy},
		"refers to the job":      {Job: "a", Condition: DependsHealthy},
		`no group "x"`:           {Group: "x", Condition: DependsHealthy},
		`must be "started`:       {Job: "b", Condition: "there"},
		"never completes":        {Group: "web", Condition: DependsCompleted},
		"not a valid job ID":     {Job: "b\x00", Condition: DependsHealthy},
	} {
		err := waitsFor(testJob("a", 1), 0, d).Validate()
		if err == nil || !strings.Contains(err.Error(), "depends_on") || !strings.Contains(err.Error(), want) {
			t.Errorf("%+v: %v, want %s", d, err, want)
		}
	}
	j := testJob("a", 1)
	j.DependsOn = []Dependency{{Group: "web", Condition: DependsHealthy}}
	if err := j.Validate(); err == nil || !strings.Contains(err.Error(), "cannot depend on itself") {
		t.Error(err)
	}
}
