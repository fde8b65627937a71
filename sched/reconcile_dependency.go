package sched

import (
	"fmt"

	"github.com/drover-io/drover/state"
)

// hold is something that a group waits for before it starts.
type hold struct {
	what string // "waits for job db to be healthy"
	why  string // how that stands: "0 of 1"
}

// String is the hold in one sentence.
func (h hold) String() string { return h.what + ": " + h.why }

// holdsOn are the dependencies of a group that are not there yet. They hold back its start only: who asks has seen that
// nothing of the group was placed since its job was started.
func holdsOn(snap *state.Snapshot, job *state.Job, g *state.TaskGroup) (out []hold) {
	for _, d := range job.Dependencies(g) {
		if why := unmet(snap, job, d); why != "" {
			out = append(out, hold{waitingFor(job, d), why})
		}
	}
	return out
}

func waitingFor(job *state.Job, d state.Dependency) string {
	what := fmt.Sprintf("job %s", d.On(job))
	switch {
	case d.On(job) == job.ID:
		what = fmt.Sprintf("group %s", d.Group)
	case d.Group != "":
		what = fmt.Sprintf("group %s of job %s", d.Group, d.Job)
	}
	state := map[string]string{
		state.DependsStarted: "to start", state.DependsHealthy: "to be healthy", state.DependsCompleted: "to complete",
	}[d.Condition]
	return fmt.Sprintf("waits for %s %s", what, state)
}

// unmet says how far a dependency is, "" when it is there.
func unmet(snap *state.Snapshot, job *state.Job, d state.Dependency) string {
	on := snap.Job(job.Namespace, d.On(job))
	switch {
	case on == nil:
		return "it does not exist yet"
	case on.Stop:
		return "it is stopped"
	case d.Group != "" && on.Group(d.Group) == nil:
		return "the job has no such group"
	}
	count := inItsSlots
	if state.OnEveryNode(on.Type) {
		count = onItsNodes
	}
	wanted, there := count(snap, on, d)
	if there == wanted {
		return ""
	}
	return fmt.Sprintf("%d of %d", there, wanted)
}

// inItsSlots counts the allocations that a job wants, and those that are as far as is asked.
func inItsSlots(snap *state.Snapshot, on *state.Job, d state.Dependency) (wanted, there int) {
	ready := map[string][]bool{}
	for i := range on.TaskGroups {
		if g := &on.TaskGroups[i]; d.Group == "" || d.Group == g.Name {
			n := on.CountInForce(g)
			ready[g.Name], wanted = make([]bool, n), wanted+n
		}
	}
	for a := range snap.AllocsByJob(on.Namespace, on.ID) {
		if slots := ready[a.TaskGroup]; a.Index < len(slots) && !slots[a.Index] && meets(snap, a, d.Condition) {
			slots[a.Index] = true
			there++
		}
	}
	return wanted, there
}

// onItsNodes is inItsSlots of a job that runs on every node: on at least one, and on all that answer.
func onItsNodes(snap *state.Snapshot, on *state.Job, d state.Dependency) (wanted, there int) {
	for a := range snap.AllocsByJob(on.Namespace, on.ID) {
		n := snap.Node(a.NodeID)
		if a.TerminalDesired() || d.Group != "" && d.Group != a.TaskGroup {
			continue
		}
		if n == nil || n.Status != state.NodeStatusReady {
			continue
		}
		wanted++
		if meets(snap, a, d.Condition) {
			there++
		}
	}
	return max(wanted, 1), there
}

// meets reports whether an allocation is as far as a condition asks. One that has ended well was healthy before.
func meets(snap *state.Snapshot, a *state.Alloc, condition string) bool {
	if a.TerminalDesired() || a.Canary {
		return false
	}
	switch status := snap.ClientStatus(a); {
	case status == state.ClientComplete:
		return true
	case status != state.ClientRunning || condition == state.DependsCompleted:
		return false
	}
	return condition == state.DependsStarted || a.Serves()
}

// sees notes that something of the group was placed since its job was last started; g may be nil.
func (g *groupDiff) sees(a *state.Alloc, job *state.Job) {
	if g != nil && (a.CreateIndex > job.StartIndex || a.IsToRun()) {
		g.started = true
	}
}

// hold notes what keeps a group from starting. What has started is not held back again, whatever becomes of the others.
func (g *groupDiff) hold(d *jobDiff) {
	if !g.started && len(g.slots) > 0 && len(d.job.Dependencies(g.ask.group)) > 0 {
		g.young = true
		g.holds = holdsOn(d.snap, d.job, g.ask.group)
	}
}

// awaited are the jobs on which the start of an outcome's groups depends: what is there now may be gone when there is
// room.
func (o *outcome) awaited() (jobs []state.JobKey) {
	for i := range o.groups {
		if g := &o.groups[i]; g.young {
			for _, d := range o.diff.job.Dependencies(g.ask.group) {
				jobs = append(jobs, state.JobKey{Namespace: o.diff.job.Namespace, ID: d.On(o.diff.job)})
			}
		}
	}
	return jobs
}

// missingJobs warns of dependencies that only somebody else can bring about.
func missingJobs(snap *state.Snapshot, job *state.Job) (out []string) {
	said := map[string]bool{}
	for i := range job.TaskGroups {
		for _, d := range job.Dependencies(&job.TaskGroups[i]) {
			on := snap.Job(job.Namespace, d.On(job))
			text := ""
			switch {
			case d.On(job) == job.ID:
			case on == nil:
				text = fmt.Sprintf("depends_on: job %q does not exist yet; this job waits for it", d.Job)
			case on.Stop:
				text = fmt.Sprintf("depends_on: job %q is stopped; this job waits until it runs again", d.Job)
			case d.Group != "" && on.Group(d.Group) == nil:
				text = fmt.Sprintf("depends_on: job %q has no group %q yet; this job waits for it", d.Job, d.Group)
			case d.Condition == state.DependsCompleted && on.Type == state.JobTypeService:
				text = fmt.Sprintf("depends_on: job %q is a service, which does not complete by itself", d.Job)
			}
			if text != "" && !said[text] {
				said[text] = true
				out = append(out, text)
			}
		}
	}
	return out
}
