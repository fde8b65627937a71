package sched

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"

	"github.com/drover-io/drover/state"
)

const (
	// maxProblems bounds the problems of an overview.
	maxProblems = 50
	// maxExplained bounds the jobs whose missing room is explained in full: each is held against every node.
	maxExplained = 3
	// maxNamed bounds the routes or variables that one problem names.
	maxNamed = 3
)

// overview is one in the making.
type overview struct {
	assessor
	sees func(namespace string) bool
	out  *state.Overview

	newestRun map[state.JobKey]uint64 // by the job that started it: only the last run of a periodic job is news
	away      map[state.JobKey]bool   // jobs with allocations on nodes that are not ready, or cannot reach them
	reported  map[state.Subject]bool  // services that were inspected
	lent      func() state.Lent

	named map[string]map[string]bool // see machinesByName; nil until needed
}

func newOverview(snap *state.Snapshot, now int64) *overview {
	o := &overview{
		assessor: newAssessor(snap, now), newestRun: map[state.JobKey]uint64{}, away: map[state.JobKey]bool{},
		reported: map[state.Subject]bool{}, lent: sync.OnceValue(snap.Lent),
	}
	for n := range snap.Nodes() {
		if n.Status != state.NodeStatusReady {
			for a := range snap.AllocsByNode(n.ID) {
				o.away[jobOf(a)] = true
			}
		}
	}
	return o
}

// Overview says whether the cluster is well and what is not. cluster is what the servers know of each other. Jobs in
// namespaces that sees does not want are left out.
func Overview(
	snap *state.Snapshot, cluster state.ClusterHealth, sees func(namespace string) bool, now int64,
) *state.Overview {
	o := newOverview(snap, now)
	o.sees, o.out = sees, &state.Overview{
		Index: snap.Index(), Now: snap.Date(now), Cluster: cluster,
		Problems: []state.Problem{}, Rollouts: []state.JobRef{}, Namespaces: []string{},
	}
	o.servers()
	o.voters()
	o.nodes()
	o.transport()
	o.jobs()
	o.routes()
	o.certificates()
	order := []string{state.ProblemNoLeader, state.ProblemHeld, state.ProblemUnplaced, state.ProblemFailing,
		state.ProblemService, state.ProblemRollout, state.ProblemStop, state.ProblemVariable, state.ProblemPromote,
		state.ProblemCertificate, state.ProblemServer, state.ProblemNode, state.ProblemDriver,
		state.ProblemEncryption, state.ProblemNetwork, state.ProblemMTU, state.ProblemDNS}
	slices.SortStableFunc(o.out.Problems, func(a, b state.Problem) int {
		return cmp.Or(cmp.Compare(slices.Index(order, a.Kind), slices.Index(order, b.Kind)),
			cmp.Compare(b.Since, a.Since))
	})
	if more := len(o.out.Problems) - maxProblems; more > 0 {
		o.out.Problems = o.out.Problems[:maxProblems]
		o.out.More = more
	}
	o.explain()
	return o.out
}

func (o *overview) add(p state.Problem) {
	p.Since = o.snap.Date(p.Since)
	o.out.Problems = append(o.out.Problems, p)
}

// warn adds a warning. Unlike problems, warnings are not truncated: add one for all nodes, not one for each.
func (o *overview) warn(p state.Problem) {
	p.Since = o.snap.Date(p.Since)
	o.out.Warnings = append(o.out.Warnings, p)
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
			p.Suggestions = []state.Suggested{o.removal(s.ID, s.Name)}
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
	var ready []state.Amount // memory of each ready node
	for node := range o.snap.Nodes() {
		if node.Status == state.NodeStatusDown && o.snap.WasRemoved(node.ID) {
			continue
		}
		n.Total++
		switch node.Status {
		case state.NodeStatusReady:
			n.Ready++
			o.readyNode(node)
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
		Since: n.StatusUpdatedAt, Why: sentenceOf(n.StatusDescription), What: "is down",
		Suggestions: []state.Suggested{o.removal(n.ID, n.Name)},
	}
	if n.Status != state.NodeStatusDown {
		p.What = "does not answer"
	}
	o.add(p)
}

// jobs counts the jobs and their allocations, and finds those that are not well.
func (o *overview) jobs() {
	o.findNewestRuns()
	namespaces := map[string]bool{}
	for j := range o.snap.Jobs() {
		if _, known := namespaces[j.Namespace]; !known {
			namespaces[j.Namespace] = o.sees(j.Namespace)
		}
		if !namespaces[j.Namespace] || j.StartsRuns() {
			continue
		}
		if wanted, ok := o.settled(j); ok {
			o.out.Allocs.Wanted += wanted
			o.out.Allocs.Running += wanted
		} else {
			o.job(j)
		}
		if !j.Stop {
			o.out.Jobs++
			o.rollout(j)
			o.variables(j)
		}
	}
	maps.DeleteFunc(namespaces, func(_ string, seen bool) bool { return !seen })
	o.out.Namespaces = slices.AppendSeq(o.out.Namespaces, maps.Keys(namespaces))
	slices.Sort(o.out.Namespaces)
}

// rolloutFailed reports whether a job's deployment has failed and its version is not running everywhere.
func (o *overview) rolloutFailed(j *state.Job) bool { return j.Rollout.Failed() && !o.allCurrent(j) }

// rollout notes a deployment that is in progress, waits for a user or has failed.
func (o *overview) rollout(j *state.Job) {
	r := j.Rollout
	if r == nil {
		return
	}
	if !r.Ended() {
		o.out.Rollouts = append(o.out.Rollouts, state.JobRef{Namespace: j.Namespace, ID: j.ID})
	}
	p := state.Problem{Subject: subjectOf(j), Since: j.SubmitTime}
	suggest := func(text, command string) {
		p.Suggestions = []state.Suggested{{Text: text, Command: command + " " + j.ID + inNamespace(j.Namespace)}}
	}
	switch {
	case o.rolloutFailed(j):
		p.Kind = state.ProblemRollout
		p.What = fmt.Sprintf("version %d failed its roll-out", j.Version)
		p.Why = sentenceOf(r.Description)
		suggest("Compare the versions", "drover job history --diff")
	case r.Status == state.RolloutPaused:
		p.Kind = state.ProblemRollout
		p.What = fmt.Sprintf("the deployment of version %d is paused", j.Version)
		p.Why = "No allocation is replaced until it is resumed."
		suggest("Resume it", "drover deployment resume")
	case !r.Ended() && awaitsUser(r):
		p.Kind = state.ProblemPromote
		p.What = fmt.Sprintf("version %d waits to be promoted", j.Version)
		p.Why = "Its canaries are healthy."
		suggest("Promote it", "drover deployment promote")
	default:
		return
	}
	o.add(p)
}

// awaitsUser reports whether the canaries of a group are healthy and not promoted.
func awaitsUser(r *state.Rollout) bool {
	for _, g := range r.Groups {
		if g.Ready && !g.Promoted {
			return true
		}
	}
	return false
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
		explained++
		if all == nil {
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
