package jobgen

import "slices"

// Action is what a user does in a step.
type Action string

// Actions.
const (
	Run    Action = "job run"
	Break  Action = "job run, which must fail"
	Scale  Action = "job scale"
	Stop   Action = "job stop"
	Start  Action = "job start"
	Revert Action = "job revert" // to the version of two steps earlier
	Prune  Action = "apply --prune"
)

// Step is an action and its expected result.
type Step struct {
	Action Action
	Edit   string // the name of the change or command
	File   *Job   // the file that is submitted, if any
	Group  int    // the ID of the group that is scaled, broken or deployed
	Want   *Job   // what runs afterwards, unless the action is Stop
	Failed bool   // the job's latest version has failed

	// Deployed is the task whose release `drover deploy` changes, instead of File being submitted.
	Deployed *Task
	// Applied is set if File is submitted as by `drover apply`, which keeps scaled counts.
	Applied bool
}

// A command is an edit that does more than run a changed file. It returns no steps if it does not apply.
type command struct {
	name   string
	weight int
	steps  func(e *editor, earlier []Step) []Step
}

func commands() []command {
	return []command{
		{"break", 9, breakStarted}, {"scale", 5, scale}, {"stop", 3, stopAndStart}, {"revert", 9, revert},
		{"prune", 3, renameJob}, {"misbind", 12, misbind}, {"deploy", 6, deploy}, {"apply", 4, scaleAndApply},
		{"unreachable-image", 5, withhold(NoImage)}, {"missing-secret", 5, withhold(NoVariable, NoItem, NoEnvItem)},
	}
}

func last(steps []Step) Step { return steps[len(steps)-1] }

// breakTask runs a version in which a task crashes or fails its check, and which may also rename the group.
func breakTask(e *editor, earlier []Step) []Step {
	g := e.group
	isScaled := slices.ContainsFunc(e.job.Groups, func(g *Group) bool { return g.Replicas != g.Count })
	if e.job.Batch() || g.Update.StopsAll() || g.Replicas == 0 || isScaled {
		return nil
	}

	t := e.task()
	t.Release, t.Broken = e.job.newID(), "crash"
	isProbed := t.ProbesHealth(Readiness) || t.ProbesHealth(Startup)
	isChecked := isProbed || slices.ContainsFunc(g.Services, func(s *Service) bool {
		return slices.Contains(s.Checks, "http") && g.Tasks[g.Port(s.Port).Task] == t
	})
	if oneOf(e, false, true, true) && isChecked {
		t.Broken = "check"
	}
	if oneOf(e, false, false, true) {
		renameGroup(e)
	}

	want := last(earlier).Want.clone()
	want.LastID = e.job.LastID
	reverts := slices.ContainsFunc(e.job.Groups, func(g *Group) bool { return g.AutoRevert })
	return []Step{{Action: Break, File: e.job, Group: g.ID, Want: want, Failed: !reverts}}
}

// breakStarted is breakTask for a version that starts. Without auto_revert, a group with data returns only if its node
// has seen no traffic, which the model cannot predict.
func breakStarted(e *editor, earlier []Step) []Step {
	if e.group.KeepsData() && !e.group.AutoRevert {
		return nil
	}
	return breakTask(e, earlier)
}

// withhold is like breakTask for a task that cannot start, so that the old version must keep serving in any group.
func withhold(faults ...string) func(*editor, []Step) []Step {
	return func(e *editor, earlier []Step) []Step {
		// A sleeping group gets the version at once, and may then be rolled back together with its data.
		if g := e.group; g.Scaling == ToZero && g.KeepsData() && !g.AutoRevert {
			return nil
		}

		steps := breakTask(e, earlier)
		t := find(e.group.Tasks, func(t *Task) bool { return t.Broken != "" })
		if t == nil {
			return nil
		}

		t.Broken = oneOf(e, faults...)
		if t.Broken == NoEnvItem && e.group.Scaling == ToZero { // without a running allocation, the item is ""
			return nil
		}
		if t.Broken == NoImage && t.Driver != "docker" {
			return nil
		}
		return steps
	}
}

// misbind runs a version in which a routed service listens on a wrong port or address, and then reverts it. The port
// has no check, so the deployment succeeds.
func misbind(e *editor, earlier []Step) []Step {
	g := e.group
	s := some(e, g.Services)
	isNoticed := slices.ContainsFunc(g.Services, func(o *Service) bool {
		return o.Port == s.Port && (len(o.Checks) > 0 || o.Connect)
	})
	keepsRunning := !e.job.Batch() && g.Scaling != ToZero && min(g.Count, g.Replicas) > 0
	if len(s.Routes) == 0 || isNoticed || !keepsRunning || g.Provider(s).Probes != nil {
		return nil
	}

	steps := runChanged(e, last(earlier).Want)
	p := g.Port(s.Port)
	p.Misbound = oneOf(e, WrongPort, WrongAddress)
	g.Tasks[p.Task].Release = e.job.newID()

	undo := revert(e, slices.Concat(earlier, steps))
	if undo == nil {
		return nil
	}
	return append(steps, undo...)
}

// deploy changes one container without a job file. Everything else must stay, including scaled counts.
func deploy(e *editor, earlier []Step) []Step {
	t := e.task()
	if e.job.Batch() || last(earlier).Failed || t.Driver != "docker" {
		return nil
	}

	t.Release = e.job.newID()
	return []Step{{Action: Run, File: e.job, Group: e.group.ID, Deployed: t, Want: e.job}}
}

func scale(e *editor, earlier []Step) []Step {
	replicas := oneOf(e, 2, 3, 1, 0)
	if e.job.PerNode() || e.job.Exits || last(earlier).Failed || replicas == e.group.Replicas {
		return nil
	}

	e.group.Replicas = replicas
	return []Step{{Action: Scale, Group: e.group.ID, Want: e.job}}
}

// scaleAndApply scales a group, and then applies a file with another release. The group must keep its count.
func scaleAndApply(e *editor, earlier []Step) []Step {
	steps := scale(e, earlier)
	if steps == nil || e.job.Batch() {
		return nil
	}

	steps[0].Want = e.job.clone()
	e.task().Release = e.job.newID()
	return append(steps, Step{Action: Run, File: e.job, Applied: true, Want: e.job})
}

func stopAndStart(e *editor, earlier []Step) []Step {
	if last(earlier).Failed {
		return nil
	}
	return []Step{{Action: Stop, Want: e.job}, {Action: Start, Want: e.job}}
}

// revert undoes the last `job run`.
func revert(e *editor, earlier []Step) []Step {
	wasRun := last(earlier).Action == Run || last(earlier).Failed
	if len(earlier) < 2 || !wasRun || earlier[len(earlier)-2].Failed {
		return nil
	}

	want := earlier[len(earlier)-2].Want.clone()
	want.LastID = e.job.LastID
	for _, g := range want.Groups {
		switch now := e.job.Group(g.ID); {
		case g.Scaling == NoScaling:
		case now != nil && now.Name == g.Name && now.Scaling != NoScaling:
			g.Replicas = now.Replicas
		case g.Replicas != g.Count:
			return nil // the manual does not say which of the two applies
		}
	}
	return []Step{{Action: Revert, Want: want}}
}

// renameJob applies the same file under another name, and prunes the old job.
func renameJob(e *editor, _ []Step) []Step {
	e.job.Name = e.job.newName("app")
	for _, g := range e.job.Groups {
		g.Replicas = g.Count
	}
	return []Step{{Action: Prune, File: e.job, Want: e.job}}
}

// runChanged runs a changed file.
func runChanged(e *editor, before *Job) []Step {
	e.job.adjust()
	for _, g := range e.job.Groups {
		old := before.Group(g.ID)
		isAutoscaled := old != nil && old.Scaling != NoScaling && g.Scaling != NoScaling
		if !isAutoscaled || old.Name != g.Name || old.Count != g.Count {
			g.Replicas = g.Count
		}
	}
	return []Step{{Action: Run, File: e.job, Want: e.job}}
}
