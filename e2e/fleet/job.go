package fleet

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/drover-io/drover/state"
)

// Shapes returns the names of the placement rules that jobs can use.
func Shapes() []string {
	return []string{"constraint", "plain", "affinity", "spread", "distinct_hosts"}
}

// CheckShape returns an error if shape is unknown.
func CheckShape(shape string) error {
	if !slices.Contains(Shapes(), shape) {
		return fmt.Errorf("unknown shape %q; choose from %s", shape, strings.Join(Shapes(), ", "))
	}
	return nil
}

// Job returns the i-th job with the given name prefix. It has one group of count allocations with one task of the fake
// driver.
func Job(name, shape string, i, count int) *state.Job {
	restart := state.RestartPolicy{Attempts: 2, Interval: 30 * time.Minute, Delay: 15 * time.Second,
		Mode: state.RestartModeFail}
	id := fmt.Sprintf("%s-%05d", name, i)
	j := &state.Job{
		Namespace: "default", ID: id, Name: id, Type: state.JobTypeService, Region: "global",
		Datacenters: []string{"*"}, NodePool: "default", Priority: 50,
		TaskGroups: []state.TaskGroup{{
			Name: "g", Count: count, RestartPolicy: restart,
			ReschedulePolicy: state.ReschedulePolicy{Delay: 30 * time.Second, DelayFunction: state.DelayExponential,
				MaxDelay: time.Hour, Unlimited: true},
			Update:        state.UpdateStrategy{MaxParallel: 1},
			EphemeralDisk: state.EphemeralDisk{SizeMB: allocDiskMB},
			Tasks: []state.Task{{
				Name: taskName, Driver: "fake", Resources: state.Resources{CPU: allocCPU, MemoryMB: allocMemoryMB},
				RestartPolicy: restart, KillTimeout: 5 * time.Second,
				LogConfig: state.LogConfig{MaxFiles: 2, MaxFileSizeMB: 1},
			}},
		}},
	}
	shapeJob(j, shape, i)
	return j
}

func shapeJob(j *state.Job, shape string, i int) {
	var half []string
	for rack := i % 2; rack < Racks; rack += 2 {
		half = append(half, rackName(rack))
	}
	in := state.Constraint{LTarget: "${meta.rack}", RTarget: strings.Join(half, ","),
		Operand: state.OperandSetContainsAny}
	switch shape {
	case "constraint":
		j.Constraints = []state.Constraint{in}
	case "affinity":
		j.Affinities = []state.Affinity{{LTarget: in.LTarget, RTarget: in.RTarget, Operand: in.Operand, Weight: 50}}
	case "spread":
		j.Spreads = []state.Spread{{Attribute: "${meta.rack}", Weight: 50}}
	case "distinct_hosts":
		j.Constraints = []state.Constraint{{Operand: state.OperandDistinctHosts}}
	}
}
