package health

import (
	"cmp"
	"slices"
	"strconv"
	"strings"

	"github.com/drover-io/drover/health/affected"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/status"
	"github.com/drover-io/drover/status/condition"
)

// A consequence sends no alert, so a problem stays independent unless the state shows that another one explains it.

// problemID returns the ID of the first problem of a kind or condition that a subject has.
func problemID(kind string, s state.Subject) string {
	return strings.Join([]string{kind, s.Type, s.Namespace, cmp.Or(s.ID, s.Name)}, "/")
}

// nameOf returns a problem's condition code, or else its kind.
func nameOf(p *state.Problem) string { return cmp.Or(string(p.Condition), p.Kind) }

func ofMachine(p *state.Problem) bool { return p.Subject.Type == "node" || p.Subject.Type == "server" }

// causeFinder links the problems of one overview.
type causeFinder struct {
	*overview
	byID      map[string]*state.Problem
	byMachine map[string][]*state.Problem
	faulty    []*state.Node // the nodes in byMachine
}

// linkCauses sets the ID and the Cause of every problem. A check may have set Cause to a problem that it expects.
func (o *overview) linkCauses() {
	f := causeFinder{overview: o, byID: map[string]*state.Problem{}, byMachine: map[string][]*state.Problem{}}
	all := o.out.Problems
	for i := range all {
		f.index(&all[i])
	}

	for i := range all {
		p := &all[i]
		cause := f.directCause(p)
		if group, sleeps := o.sleeping[i]; sleeps {
			cause = f.wakeCause(p.Subject, group)
		}

		p.Cause = ""
		if cause != nil {
			p.Cause = cause.ID
		}
	}

	for i := range all {
		p := &all[i]
		if root := f.rootOf(p); root == p {
			p.Cause = ""
		} else {
			p.Cause = root.ID
		}
		p.NodeIDs = p.NodeIDs[:min(len(p.NodeIDs), maxNodeIDs)]
	}
}

func (f *causeFinder) index(p *state.Problem) {
	first := problemID(nameOf(p), p.Subject)
	p.ID = first
	for n := 2; f.byID[p.ID] != nil; n++ {
		p.ID = first + "#" + strconv.Itoa(n)
	}
	f.byID[p.ID] = p
	p.NodeIDs = slices.Compact(slices.Sorted(slices.Values(p.NodeIDs)))

	if !ofMachine(p) {
		return
	}
	id := p.Subject.ID
	if n := f.snap.Node(id); n != nil && f.byMachine[id] == nil {
		f.faulty = append(f.faulty, n)
	}
	f.byMachine[id] = append(f.byMachine[id], p)
}

// rootOf follows a problem's causes to the last one. It returns p if they form a cycle.
func (f *causeFinder) rootOf(p *state.Problem) *state.Problem {
	const maxDepth = 10

	root := p
	for range maxDepth {
		if root.Cause == "" {
			return root
		}
		root = f.byID[root.Cause]
	}
	return p
}

// directCause returns the problem that explains p, or nil.
func (f *causeFinder) directCause(p *state.Problem) *state.Problem {
	if expected := f.byID[p.Cause]; expected != nil {
		return expected
	}
	if ofMachine(p) {
		return cmp.Or(f.causeOn(p.Subject.ID, p, nil), f.clusterCause(p))
	}
	if p.Kind == state.ProblemFailing && p.AllocID != "" {
		return f.allocsCause(p)
	}
	if cause := f.commonCause(p); cause != nil {
		return cause
	}

	switch p.Kind {
	case state.ProblemVolume:
		return f.pluginCause(p.Subject)
	case state.ProblemUnplaced, state.ProblemFailing:
		return f.placementCause(p)
	case state.ProblemScaling:
		return f.byID[problemID(state.ProblemFailing, p.Subject)]
	}
	return nil
}

// clusterCause returns the problem of the whole cluster that covers a machine's problem, or nil.
func (f *causeFinder) clusterCause(p *state.Problem) *state.Problem {
	switch {
	case condition.KindOf(p.Condition).NeedsLeader:
		return f.byID[problemID(state.ProblemNoLeader, status.ClusterSubject())]
	case f.isLostNode(p) && f.snap.Node(p.Subject.ID).Status != state.NodeStatusDown:
		return f.byID[problemID(state.ProblemHeld, status.ClusterSubject())]
	}
	return nil
}

// commonCause returns a problem of a machine if p occurs only on machines whose problems explain it.
func (f *causeFinder) commonCause(p *state.Problem) (first *state.Problem) {
	for _, id := range p.NodeIDs {
		cause := f.causeOn(id, p, nil)
		if cause == nil {
			return nil
		}
		first = cmp.Or(first, cause)
	}
	return first
}

// causeOn returns a problem of the given machine that explains p, or nil. If g is set, p concerns only that group.
func (f *causeFinder) causeOn(machineID string, p *state.Problem, g *state.TaskGroup) *state.Problem {
	for _, candidate := range f.byMachine[machineID] {
		if candidate != p && f.explains(candidate, p, g) {
			return candidate
		}
	}
	return nil
}

func (f *causeFinder) isLostNode(p *state.Problem) bool {
	return p.Kind == state.ProblemNode && p.Condition == "" && f.lost[p.Subject.ID]
}

// explains reports whether the problem of a machine can cause p on that machine.
func (f *causeFinder) explains(cause, p *state.Problem, g *state.TaskGroup) bool {
	if p.Condition == state.ConditionDuplicateNode {
		return false // it occurs on another machine
	}
	if f.isLostNode(cause) {
		ofDisk := p.Condition == state.ConditionDiskFailing || p.Condition == state.ConditionRaftLogFailing
		return !ofDisk && !slices.Contains(condition.KindOf(p.Condition).Causes, state.ProblemNode)
	}
	if !slices.Contains(condition.KindOf(cause.Condition).Causes, nameOf(p)) {
		return false
	}
	if cause.Condition == state.ConditionStoragePoolFailing && p.Subject.Type == "volume" {
		v := f.snap.Volume(f.snap.VolumeKey(p.Subject.Namespace, p.Subject.ID, false))
		return v != nil && v.Pool != nil
	}
	if p.Subject.Type != "job" {
		return true
	}

	j, n := f.snap.Job(p.Subject.Namespace, p.Subject.ID), f.snap.Node(cause.Subject.ID)
	if g != nil {
		return f.dependsOn(j, g, cause, n)
	}
	depends := func(g state.TaskGroup) bool { return f.dependsOn(j, &g, cause, n) }
	return j != nil && slices.ContainsFunc(j.TaskGroups, depends)
}

// dependsOn reports whether a group uses the part of node n that has a problem.
func (f *causeFinder) dependsOn(j *state.Job, g *state.TaskGroup, p *state.Problem, n *state.Node) bool {
	switch p.Kind {
	case state.ProblemDriver:
		return slices.ContainsFunc(g.Tasks, func(t state.Task) bool { return !n.Drivers[state.DriverOf(&t)].Healthy })
	case state.ProblemNetwork:
		losesPods := !n.PodsWork() || n.Attributes[state.AttrPodsUnreachable] != "" // otherwise it is only degraded
		return losesPods && g.HasAddress()
	case state.ProblemVolume:
		isShare := func(v *state.Volume) bool { return v.Network != nil }
		return slices.ContainsFunc(affected.Volumes(f.snap, j, g), isShare)
	}
	return true
}

// allocsCause returns a problem of a node or a volume if such problems explain all of a job's failing allocations.
func (f *causeFinder) allocsCause(p *state.Problem) (first *state.Problem) {
	j, allocs := f.snap.Job(p.Subject.Namespace, p.Subject.ID), f.affected[p.Subject]
	for i, nodeID := range f.nodesOf(allocs) {
		g := j.Group(allocs[i].TaskGroup)
		cause := f.causeOn(nodeID, p, g)
		if cause == nil && g != nil && allocs[i].WaitsForVolume() {
			cause = f.volumeCause(p, j, g)
		}

		if cause == nil {
			return nil
		}
		first = cmp.Or(first, cause)
	}
	return first
}

// wakeCause returns what would keep a sleeping group from being placed, or nil.
func (f *causeFinder) wakeCause(job state.Subject, group string) *state.Problem {
	j, p := f.snap.Job(job.Namespace, job.ID), &state.Problem{Kind: state.ProblemUnplaced, Subject: job}
	return cmp.Or(f.volumeCause(p, j, j.Group(group)), f.onlyNodeCause(p, j, j.Group(group)))
}

// pluginCause returns the problem of a CSI volume's plugin, or nil.
func (f *causeFinder) pluginCause(volume state.Subject) *state.Problem {
	v := f.snap.Volume(f.snap.VolumeKey(volume.Namespace, volume.ID, false))
	if v == nil || v.CSI == nil {
		return nil
	}
	return f.byID[problemID(state.ProblemPlugin, state.Subject{Type: "plugin", ID: v.CSI.PluginID})]
}

// placementCause returns what keeps a job's allocations from being placed, or nil.
func (f *causeFinder) placementCause(p *state.Problem) (first *state.Problem) {
	j := f.snap.Job(p.Subject.Namespace, p.Subject.ID)
	for i := range j.TaskGroups {
		g := &j.TaskGroups[i]
		if j.Blocked == nil || j.Blocked.Groups[g.Name] == 0 {
			continue
		}

		cause := cmp.Or(f.volumeCause(p, j, g), f.formerNodeCause(p, j, g), f.onlyNodeCause(p, j, g))
		if cause == nil {
			return nil
		}
		first = cmp.Or(first, cause)
	}
	return first
}

// volumeCause returns the problem that makes a volume of the group unavailable, or nil.
func (f *causeFinder) volumeCause(p *state.Problem, j *state.Job, g *state.TaskGroup) *state.Problem {
	for _, v := range affected.Volumes(f.snap, j, g) {
		cause := f.causeOn(v.NodeID, p, g)
		hasNoPrimary := v.Pool != nil && f.snap.PrimaryFault(v) != ""
		if cause == nil && (hasNoPrimary || v.Missing || v.CSI != nil || f.snap.AwaitsData(v.Key())) {
			cause = f.byID[problemID(state.ProblemVolume, volumeSubject(v))]
		}
		if cause != nil {
			return cause
		}
	}
	return nil
}

// formerNodeCause returns the problem of a node on which the group has lost an allocation that awaits its replacement.
func (f *causeFinder) formerNodeCause(p *state.Problem, j *state.Job, g *state.TaskGroup) *state.Problem {
	if len(f.faulty) == 0 || state.OnEveryNode(j.Type) { // no other node replaces a system job's allocation
		return nil
	}

	upToDate := f.scheduler.UpToDate(j)
	for a := range f.snap.AllocsByJob(j.Namespace, j.ID) {
		if a.TaskGroup != g.Name || a.NextAllocation != "" || f.byMachine[a.NodeID] == nil {
			continue
		}

		status := f.snap.ClientStatus(a)
		ended := status == state.ClientLost || status == state.ClientUnknown || status == state.ClientFailed
		if cause := f.causeOn(a.NodeID, p, g); cause != nil && ended && upToDate(a) {
			return cause
		}
	}
	return nil
}

// onlyNodeCause returns the problem of a node if the group's constraints admit only nodes with such problems.
func (f *causeFinder) onlyNodeCause(p *state.Problem, j *state.Job, g *state.TaskGroup) (first *state.Problem) {
	if len(f.faulty) == 0 {
		return nil
	}
	admits := f.scheduler.Admits(j, g)
	if !slices.ContainsFunc(f.faulty, admits) {
		return nil
	}

	for n := range f.snap.PresentNodes() {
		if !admits(n) {
			continue
		}
		cause := f.causeOn(n.ID, p, g)
		if cause == nil {
			return nil
		}
		first = cmp.Or(first, cause)
	}
	return first
}
