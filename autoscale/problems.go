package autoscale

import (
	"fmt"
	"strings"

	"github.com/drover-io/drover/internal/wording"
	"github.com/drover-io/drover/state"
)

// Problems converts the problems of a group's load into those of the cluster's overview.
func Problems(snap *state.Snapshot, k Key, load *state.ScalingLoad) (out []state.Problem) {
	j := snap.Job(k.Namespace, k.Job)
	if j == nil || j.Stop || j.Group(k.Group) == nil || !j.Group(k.Group).Scaling.Automatic() {
		return nil // the job has changed since the load was measured
	}
	for _, p := range load.Problems {
		problem := state.Problem{
			Kind: state.ProblemScaling, Subject: state.Subject{Type: "job", ID: j.ID, Name: j.Name,
				Namespace: j.Namespace},
			What: fmt.Sprintf("group %s %s", k.Group, p.What), Why: "Load: " + p.Why + ".",
		}
		fix := state.Suggested{Command: wording.Command("job status", j.Namespace, j.ID)}
		switch p.Kind {
		case state.ScalingAtMax:
			fix.Text = "Raise max in the scaling block, or find the cause of the load"
		case state.ScalingOverridden:
			if o := j.Scaled[k.Group].Override; o == nil || !o.Ceiling {
				continue // the user has lifted it since the load was measured
			}
			args := []string{j.ID, "auto"}
			if len(j.TaskGroups) > 1 {
				args = []string{j.ID, k.Group, "auto"}
			}
			fix.Text, fix.Command = "Resume autoscaling", wording.Command("job scale", j.Namespace, args...)
		case state.ScalingQuota:
			fix.Text, fix.Command = "See the namespace's limits", wording.Command("namespace status", "", j.Namespace)
		default:
			problem.What = fmt.Sprintf("group %s: %s", k.Group, p.What)
			problem.Why = strings.ToUpper(p.Why[:1]) + p.Why[1:] + "."
			fix.Text = "See the group's policy and allocations"
		}
		problem.Suggestions = []state.Suggested{fix}
		out = append(out, problem)
	}
	return out
}
