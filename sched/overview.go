package sched

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/drover-io/drover/state"
)

const (
	// maxProblems bounds the problems of an overview.
	maxProblems = 50
	// maxExplained bounds the jobs whose missing room is explained in full: each is held against every node.
	maxExplained = 3
)

// overview is one in the making.
type overview struct {
	snap *state.Snapshot
	sees func(namespace string) bool
	now  int64
	out  *state.Overview

	newestRun map[state.JobKey]uint64 // by the job that started it: only the last run of a periodic job is news
	away      map[state.JobKey]bool   // jobs with allocations on nodes that are not ready; nil where nobody looked
}

// Overview says whether the cluster is well and what is not. cluster is what the servers know of each other. Jobs in
// namespaces that sees does not want are left out.
func Overview(
	snap *state.Snapshot, cluster state.ClusterHealth, sees func(namespace string) bool, now int64,
) *state.Overview {
	o := overview{snap: snap, sees: sees, now: now, newestRun: map[state.JobKey]uint64{}, out: &state.Overview{
		Index: snap.Index(), Now: snap.Date(now), Cluster: cluster,
		Problems: []state.Problem{}, Rollouts: []state.JobRef{}, Namespaces: []string{},
	}}
	o.servers()
	o.nodes()
	o.jobs()
	o.certificates()
	order := []string{state.ProblemNoLeader, state.ProblemHeld, state.ProblemUnplaced, state.ProblemFailing,
		state.ProblemRollout, state.ProblemPromote, state.ProblemCertificate, state.ProblemServer, state.ProblemNode}
	slices.SortStableFunc(o.out.Problems, func(a, b state.Problem) int {
		return cmp.Or(cmp.Compare(slices.Index(order, a.Kind), slices.Index(order, b.Kind)),
			cmp.Compare(b.Since, a.Since))
	})
	if more := len(o.out.Problems) - maxProblems; more > 0 {
		o.out.Problems, o.out.More = o.out.Problems[:maxProblems], more
	}
	o.explain()
	return o.out
}

func (o *overview) add(p state.Problem) {
	p.Since = o.snap.Date(p.Since)
	o.out.Problems = append(o.out.Problems, p)
}

// servers finds what is wrong among the servers.
func (o *overview) servers() {
	c := &o.out.Cluster
	if c.Leader == "" {
		o.add(state.Problem{
			Kind: state.ProblemNoLeader, Subject: state.Subject{Type: "cluster", Name: "The servers"},
			What: "have no leader",
			Why: fmt.Sprintf("What runs goes on running, and nothing can be changed. %d of %d servers must answer.",
				c.Voters/2+1, c.Voters),
			Suggestions: []state.Suggested{{Text: "See which servers answer", Command: "drover server members"}},
		})
	}
	for _, s := range c.Servers {
		p := state.Problem{Kind: state.ProblemServer, Subject: state.Subject{Type: "server", ID: s.ID, Name: s.Name}}
		switch {
		case !s.Alive && s.Voter:
			p.What = "is a server and does not answer"
			p.Why = fmt.Sprintf("%d more of %d servers may fail before nothing can be decided.", c.MayFail, c.Voters)
			p.Suggestions = []state.Suggested{{Text: "Remove it, if it is gone for good",
				Command: "drover operator raft remove-peer " + s.Name}}
		case s.Full != "":
			p.What = "has a disk that is nearly full"
			p.Why = fmt.Sprintf("Free space in %s: a server without room cannot lead.", s.Full)
		default:
			continue
		}
		o.add(p)
	}
	for _, why := range c.Held {
		o.add(state.Problem{
			Kind: state.ProblemHeld, Subject: state.Subject{Type: "cluster", Name: "Much of the cluster"},
			What: "is silent, and no work is moved", Why: why,
			Suggestions: []state.Suggested{{Text: "If these nodes are gone for good, let their work move",
				Command: "drover operator evictions allow"}},
		})
	}
}

// nodes counts the nodes and the room on them, and finds those that are lost.
func (o *overview) nodes() {
	n, room := &o.out.Nodes, &o.out.Room
	o.away = map[state.JobKey]bool{}
	var ready []state.Amount // memory of each ready node
	for node := range o.snap.Nodes() {
		n.Total++
		if node.Status != state.NodeStatusReady {
			for a := range o.snap.AllocsByNode(node.ID) {
				o.away[jobOf(a)] = true
			}
		}
		switch node.Status {
		case state.NodeStatusReady:
			n.Ready++
		case state.NodeStatusDown:
			n.Down++
			o.lostNode(node)
			continue
		default:
			n.Silent++
			o.lostNode(node)
			continue
		}
		if node.Drain != nil {
			n.Draining++
		} else if node.Eligibility != state.NodeEligible {
			n.Ineligible++
		}
		h := o.snap.HeldOn(node.ID)
		add := func(a *state.Amount, total, used int) { a.Total, a.Used = a.Total+total, a.Used+used }
		add(&room.CPU, node.Resources.CPU, h.CPU)
		add(&room.MemoryMB, node.Resources.MemoryMB, h.MemoryMB)
		add(&room.DiskMB, node.Resources.DiskMB, h.DiskMB)
		ready = append(ready, state.Amount{Total: node.Resources.MemoryMB, Used: h.MemoryMB})
	}
	room.MayFail = mayFail(ready, room.MemoryMB)
}

// mayFail is how many nodes may fail, the largest first, so that what is taken still fits into the others.
func mayFail(nodes []state.Amount, all state.Amount) int {
	slices.SortFunc(nodes, func(a, b state.Amount) int { return cmp.Compare(b.Total, a.Total) })
	for i, n := range nodes {
		if all.Total -= n.Total; all.Total < all.Used || i == len(nodes)-1 {
			return i
		}
	}
	return 0
}

// lostNode adds a node that is down or does not answer.
func (o *overview) lostNode(n *state.Node) {
	p := state.Problem{
		Kind: state.ProblemNode, Subject: state.Subject{Type: "node", ID: n.ID, Name: n.Name},
		Since: n.StatusUpdatedAt, Why: sentenceOf(n.StatusDescription), What: "is down; what ran there runs elsewhere",
	}
	if n.Status != state.NodeStatusDown {
		p.What = "does not answer"
		p.Suggestions = []state.Suggested{{Text: "If it is gone for good, replace what ran there now",
			Command: "drover node lost " + n.Name}}
	}
	o.add(p)
}

// jobs counts the jobs and their allocations, and finds those that are not well.
func (o *overview) jobs() {
	namespaces := map[string]bool{}
	for j := range o.snap.Jobs() {
		namespaces[j.Namespace] = o.sees(j.Namespace)
		if j.ParentID != "" {
			parent := state.JobKey{Namespace: j.Namespace, ID: j.ParentID}
			o.newestRun[parent] = max(o.newestRun[parent], j.CreateIndex)
		}
	}
	maps.DeleteFunc(namespaces, func(_ string, seen bool) bool { return !seen })
	o.out.Namespaces = slices.AppendSeq(o.out.Namespaces, maps.Keys(namespaces))
	slices.Sort(o.out.Namespaces)
	for j := range o.snap.Jobs() {
		if j.Stop || j.StartsRuns() || !namespaces[j.Namespace] {
			continue
		}
		o.out.Jobs++
		if !o.allServe(j) {
			o.job(j)
		}
		o.rollout(j)
	}
}

// mayBeAway reports whether an allocation of a job may be on a node that is not ready.
func (o *overview) mayBeAway(j *state.Job) bool {
	return o.away == nil || o.away[state.JobKey{Namespace: j.Namespace, ID: j.ID}]
}

// allServe counts a job whose allocations all serve, without a look at them.
func (o *overview) allServe(j *state.Job) bool {
	if j.Type != state.JobTypeService || j.Blocked != nil || o.out.Nodes.Silent > 0 && o.mayBeAway(j) {
		return false
	}
	key, wanted, measured := state.JobKey{Namespace: j.Namespace, ID: j.ID}, 0, true
	for i := range j.TaskGroups {
		wanted += j.CountInForce(&j.TaskGroups[i])
		measured = measured && j.TaskGroups[i].Update.HealthCheck != ""
	}
	if o.snap.AllocsServing(key) < wanted || !measured && o.snap.AllocsRestarted(key) > 0 { // they may be crashing
		return false
	}
	o.out.Allocs.Wanted += wanted
	o.out.Allocs.Running += wanted
	return true
}

// rollout notes a roll-out that goes on, waits for a word or failed.
func (o *overview) rollout(j *state.Job) {
	r := j.Rollout
	if r == nil {
		return
	}
	p := state.Problem{Subject: subjectOf(j), Since: j.SubmitTime}
	switch {
	case r.Status == state.RolloutFailed:
		p.Kind, p.What, p.Why = state.ProblemRollout, fmt.Sprintf("version %d failed its roll-out", j.Version),
			sentenceOf(r.Description)
		p.Suggestions = []state.Suggested{{Text: "Compare the versions",
			Command: "drover job history --diff " + j.ID + inNamespace(j.Namespace)}}
	case r.Ended():
		return
	default:
		o.out.Rollouts = append(o.out.Rollouts, state.JobRef{Namespace: j.Namespace, ID: j.ID})
		ready := slices.ContainsFunc(slices.Collect(maps.Values(r.Groups)),
			func(g state.GroupRollout) bool { return g.Ready && !g.Promoted })
		if !ready {
			return
		}
		p.Kind, p.What = state.ProblemPromote, fmt.Sprintf("version %d waits to be promoted", j.Version)
		p.Why = "Its canaries are healthy."
		p.Suggestions = []state.Suggested{{Text: "Promote it",
			Command: "drover deployment promote " + j.ID + inNamespace(j.Namespace)}}
	}
	o.add(p)
}

// explain adds what would help the first jobs that have allocations without a place.
func (o *overview) explain() {
	explained := 0
	var all *fleet
	for i := range o.out.Problems {
		p := &o.out.Problems[i]
		if p.Kind != state.ProblemUnplaced || explained == maxExplained {
			continue
		}
		if explained++; all == nil {
			all = newFleet(o.snap)
		}
		job := o.snap.Job(p.Subject.Namespace, p.Subject.ID)
		for _, g := range outline(all, o.snap, job, o.now).Groups {
			o.explainGroup(p, &g)
		}
	}
}

// explainGroup says which node comes nearest to what a group asks for, and what would make room.
func (o *overview) explainGroup(p *state.Problem, g *state.GroupExplanation) {
	if g.Unplaced == 0 {
		return
	}
	if near := g.NearestMiss; near != nil {
		p.Why = fmt.Sprintf("Group %s comes nearest to a place on %s. %s", g.TaskGroup, near.NodeName,
			sentenceOf(strings.Join(near.Failed, "; ")))
	}
	for _, s := range g.Suggestions[:min(2, len(g.Suggestions))] {
		p.Suggestions = append(p.Suggestions, state.Suggested{
			Text:    fmt.Sprintf("%s (%s)", upperFirst(s.Change), nodesFit(s.Nodes)),
			Command: "drover job why " + p.Subject.ID + inNamespace(p.Subject.Namespace),
		})
	}
}

func nodesFit(n int) string {
	if n == 1 {
		return "1 node would fit"
	}
	return fmt.Sprintf("%d nodes would fit", n)
}
