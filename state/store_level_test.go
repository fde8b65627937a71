package state

import (
	"bytes"
	"errors"
	"testing"
)

func levelOf(cmd Command) int { return cmd.info().level }

// TestLevelOfFields checks that a command that sets a level 2 field requires level 2, and that its bytes are unchanged
// without the field.
func TestLevelOfFields(t *testing.T) {
	for name, alter := range map[string]func(j *Job){
		"affinity":         func(j *Job) { j.Affinities = []Affinity{testAffinity(1)} },
		"group's affinity": func(j *Job) { group(j).Affinities = []Affinity{testAffinity(1)} },
		"task's affinity":  func(j *Job) { task(j).Affinities = []Affinity{testAffinity(1)} },
		"spread":           func(j *Job) { j.Spreads = []Spread{{Attribute: "x", Weight: 1}} },
		"group's spread":   func(j *Job) { group(j).Spreads = []Spread{{Attribute: "x", Weight: 1}} },
		"cores":            func(j *Job) { task(j).Resources = Resources{Cores: 1, MemoryMB: 10} },
		"thousandths":      func(j *Job) { task(j).Resources = Resources{MilliCores: 1, MemoryMB: 10} },
		"memory_max":       func(j *Job) { task(j).Resources.MemoryMaxMB = 512 },
		"device":           func(j *Job) { task(j).Resources.Devices = []RequestedDevice{{Name: "gpu", Count: 1}} },
	} {
		h := newTestStore(t)
		j := testJob("a", 1)
		alter(j)
		if got := levelOf(RegisterJob{Job: j}); got != 2 {
			t.Errorf("a job with %s needs level %d", name, got)
		}
		h.mustFail(RegisterJob{Job: j}, ErrLevel)
		h.raise().must(RegisterJob{Job: j})
	}
	for _, cmd := range []Command{
		RegisterJob{Job: testJob("a", 1)}, RegisterJob{}, RegisterNode{Node: testNode("n")}, RegisterNode{},
		ApplyPlan{Records: []PlanRecord{{}}},
	} {
		data, _ := Encode(cmd)
		for _, word := range []string{"Affinit", "Spread", "Cores", "MemoryMax", "Device", "MHzPerCore"} {
			if levelOf(cmd) != 1 || bytes.Contains(data, []byte(word)) {
				t.Errorf("%s at level %d contains %q: %s", cmd.info().kind, levelOf(cmd), word, data)
			}
		}
	}
	for _, rec := range []PlanRecord{{Cores: []int{1}}, {Devices: []string{"g0"}}} {
		if got := levelOf(ApplyPlan{Records: []PlanRecord{{}, rec}}); got != 2 {
			t.Errorf("plan %+v needs level %d", rec, got)
		}
	}
}

// TestLevel3 checks that templates, and names with characters other than ASCII letters, digits, dots and dashes,
// require level 3.
func TestLevel3(t *testing.T) {
	for name, alter := range map[string]func(j *Job){
		"job":   func(j *Job) { j.ID = "team/müller" },
		"group": func(j *Job) { group(j).Name = "my group" },
		"task":  func(j *Job) { task(j).Name = "größe" },

		"templates":         func(j *Job) { task(j).Templates = []Template{testTemplate()} },
		"render_templates":  func(j *Job) { task(j).RestartPolicy.RenderTemplates = true },
		"group's rendering": func(j *Job) { group(j).RestartPolicy.RenderTemplates = true },
	} {
		h := newTestStore(t)
		j := testJob("a", 1)
		alter(j)
		h.must(RaiseLevel{Term: testTerm, Level: 2})
		h.mustFail(RegisterJob{Job: j}, ErrLevel)
		h.raise().must(RegisterJob{Job: j})
		if h.snap().Job(j.Namespace, j.ID) == nil {
			t.Errorf("%s: job %q was not found", name, j.ID)
		}
	}
}

func TestDevicesOfNodesNeedLevel2(t *testing.T) {
	h := newTestStore(t)
	n := richNode("n1")
	h.mustFail(RegisterNode{Node: n}, ErrLevel)
	h.raise().must(RegisterNode{Node: n})
	if got := len(h.snap().Node("n1").Resources.Devices); got != 3 {
		t.Errorf("%d devices", got)
	}
}

// TestEntryOfAnotherTerm checks that a command from one term is rejected when it is proposed in another.
func TestEntryOfAnotherTerm(t *testing.T) {
	h := newTestStore(t)
	late := func() any { return h.store.ApplyCommand(h.index+1, testTerm+1, ApplyPlan{Term: testTerm}) }
	if result, bad := late().(error); bad {
		t.Errorf("a level 1 cluster must still apply the command: %v", result)
	}
	h.index++
	h.raise()
	err, _ := late().(error)
	h.index++
	if !errors.Is(err, ErrStaleTerm) {
		t.Errorf("got %v, want %v", err, ErrStaleTerm)
	}
	h.must(ApplyPlan{Term: testTerm})
}
