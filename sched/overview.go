package sched

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"

	"github.com/drover-io/drover/internal/suggest"
	"github.com/drover-io/drover/sched/csivolumes"
	"github.com/drover-io/drover/sched/internal/health"
	"github.com/drover-io/drover/state"
)

const (
	// maxProblems limits the number of problems in an overview.
	maxProblems = 50
	// maxExplained limits the number of blocked jobs that are explained in full, which evaluates every node.
	maxExplained = 3
	// maxNamed limits the number of routes, variables or nodes that one problem lists.
	maxNamed = 3
)

// overview holds the state of one call of Overview.
type overview struct {
	classifier
	visible func(namespace string) bool
	out     *state.Overview

	newestRun         map[state.JobKey]uint64 // newest run by parent job; older runs are not reported
	unreachable       map[state.JobKey]bool   // jobs with allocations that are unreachable or on unready nodes
	reported          map[state.Subject]bool  // services that were inspected
	sharedMiddlewares func() state.Lent

	idsByName map[string]map[string]bool // cache of nodeIDsByName; nil until needed
	dryPass   *pass                      // nil until needed
}

func newOverview(snap *state.Snapshot, now int64) *overview {
	o := &overview{
		classifier: newClassifier(snap, now), newestRun: map[state.JobKey]uint64{},
		unreachable: map[state.JobKey]bool{},
		reported:    map[state.Subject]bool{}, sharedMiddlewares: sync.OnceValue(snap.Lent),
	}
	for n := range snap.Nodes() {
		if n.Status != state.NodeStatusReady {
			for a := range snap.AllocsByNode(n.ID) {
				o.unreachable[jobOf(a)] = true
			}
		}
	}
	return o
}

// Overview summarizes the health of the cluster and lists its problems. cluster is the servers' view of each other.
// Jobs in namespaces for which visible returns false are omitted.
func Overview(
	snap *state.Snapshot, cluster state.ClusterHealth, visible func(namespace string) bool, now int64,
) *state.Overview {
	o := newOverview(snap, now)
	o.visible, o.out = visible, &state.Overview{
		Index: snap.Index(), Now: snap.Date(now), Cluster: cluster,
		Problems: []state.Problem{}, Rollouts: []state.JobRef{}, Namespaces: []string{},
	}
	o.out.Cluster.MayFail = health.FailureTolerance(&cluster)
	o.checkServers()
	o.checkVoters()
	o.checkNodes()
	o.checkTransport()
	o.checkJobs()
	o.checkPoolVolumes()
	o.checkRoutes()
	o.checkCertificates()
	o.checkCatalog()
	o.out.Problems = append(o.out.Problems, csivolumes.Problems(snap, visible)...)
	order := []string{state.ProblemNoLeader, state.ProblemHeld, state.ProblemVolume, state.ProblemPlugin,
		state.ProblemUnplaced,
		state.ProblemFailing,
		state.ProblemService, state.ProblemRollout, state.ProblemResize, state.ProblemStop, state.ProblemVariable,
		state.ProblemPromote, state.ProblemScaling,
		state.ProblemCertificate, state.ProblemServer, state.ProblemNode, state.ProblemDriver,
		state.ProblemEncryption, state.ProblemNetwork, state.ProblemMTU, state.ProblemDNS}
	slices.SortStableFunc(o.out.Problems, func(a, b state.Problem) int {
		return cmp.Or(cmp.Compare(slices.Index(order, a.Kind), slices.Index(order, b.Kind)),
			cmp.Compare(b.Since, a.Since))
	})
	o.insertConditions()
	if more := len(o.out.Problems) - maxProblems; more > 0 {
		o.out.Problems = o.out.Problems[:maxProblems]
		o.out.More = more
	}
	o.explainUnplaced()
	return o.out
}

// insertConditions puts the conditions of machines before the sorted problems, which they may have caused. Only the
// lack of a leader is more urgent.
func (o *overview) insertConditions() {
	at := 0
	if o.out.Cluster.Leader == "" {
		at = 1
	}
	o.out.Problems = slices.Insert(o.out.Problems, at, health.Conditions(o.snap, &o.out.Cluster)...)
}

func (o *overview) add(p state.Problem) {
	p.Since = o.snap.Date(p.Since)
	o.out.Problems = append(o.out.Problems, p)
}

// warn adds a warning. Unlike problems, warnings are not truncated, so callers add one for all nodes rather than one
// per node.
func (o *overview) warn(p state.Problem) {
	p.Since = o.snap.Date(p.Since)
	o.out.Warnings = append(o.out.Warnings, p)
}

// checkServers reports problems with the servers.
func (o *overview) checkServers() {
	c := &o.out.Cluster
	if c.Leader == "" {
		o.add(state.Problem{
			Kind: state.ProblemNoLeader, Subject: state.Subject{Type: "cluster", Name: "Cluster"},
			What: "no leader is elected",
			Why: fmt.Sprintf("%s A quorum of %d of %d servers must be reachable.", o.effectOfNoLeader(),
				c.Voters/2+1, c.Voters),
			Suggestions: []state.Suggested{{Text: "See which servers are reachable", Command: "drover server members"}},
		})
	}
	for _, s := range c.Servers {
		p := state.Problem{Kind: state.ProblemServer, Subject: state.Subject{Type: "server", ID: s.ID, Name: s.Name}}
		switch {
		case !s.Alive && s.Voter:
			p.What = "server is unreachable"
			p.Why = describeQuorum(c)
			p.Suggestions = []state.Suggested{o.suggestRemoval(s.ID, s.Name)}
		case s.Full != "":
			p.What = "server's disk is nearly full"
			p.Why = fmt.Sprintf("Free up disk space in %s. A server with a full disk cannot be the leader.", s.Full)
		default:
			continue
		}
		o.add(p)
	}
	for _, reason := range c.Held {
		o.add(state.Problem{
			Kind: state.ProblemHeld, Subject: state.Subject{Type: "cluster", Name: "Cluster"},
			What: "too many nodes are unreachable; rescheduling is paused", Why: reason,
			Suggestions: []state.Suggested{{Text: "If these nodes have failed permanently, allow rescheduling",
				Command: "drover operator evictions allow"}},
		})
	}
}

// describeQuorum describes how many more server failures the cluster tolerates.
func describeQuorum(c *state.ClusterHealth) string {
	switch {
	case c.Leader == "":
		return fmt.Sprintf("A quorum requires %d of %d servers.", c.Voters/2+1, c.Voters)
	case c.MayFail == 0:
		return "One more server failure loses quorum."
	}
	return fmt.Sprintf("Failure tolerance: %d of %d servers.", c.MayFail, c.Voters)
}

// checkNodes counts the nodes and their resources, and reports nodes that are down or unreachable.
func (o *overview) checkNodes() {
	n, capacity := &o.out.Nodes, &o.out.Room
	var ready []state.Amount // memory of each ready node
	for node := range o.snap.Nodes() {
		if node.Status == state.NodeStatusDown && o.snap.WasRemoved(node.ID) {
			continue
		}
		n.Total++
		switch node.Status {
		case state.NodeStatusReady:
			n.Ready++
			o.checkReadyNode(node)
		case state.NodeStatusDown:
			n.Down++
			o.reportLostNode(node)
			continue
		default:
			n.Silent++
			o.reportLostNode(node)
			continue
		}
		if node.Drain != nil {
			n.Draining++
		} else if node.Eligibility != state.NodeEligible {
			n.Ineligible++
		}
		h := o.snap.HeldOn(node.ID)
		add := func(a *state.Amount, total, used int) {
			a.Total += total
			a.Used += used
		}
		add(&capacity.CPU, node.Resources.CPU, h.CPU)
		add(&capacity.MemoryMB, node.Resources.MemoryMB, h.MemoryMB)
		add(&capacity.DiskMB, node.Resources.DiskMB, h.DiskMB)
		ready = append(ready, state.Amount{Total: node.Resources.MemoryMB, Used: h.MemoryMB})
	}
	capacity.MayFail = failureTolerance(ready, capacity.MemoryMB)
}

// failureTolerance returns how many nodes can fail, largest first, before the used memory no longer fits on the rest.
func failureTolerance(nodes []state.Amount, all state.Amount) int {
	slices.SortFunc(nodes, func(a, b state.Amount) int { return cmp.Compare(b.Total, a.Total) })
	for i, n := range nodes {
		if all.Total -= n.Total; all.Total < all.Used || i == len(nodes)-1 {
			return i
		}
	}
	return 0
}

// reportLostNode reports a node that is down or unreachable.
func (o *overview) reportLostNode(n *state.Node) {
	p := state.Problem{
		Kind: state.ProblemNode, Subject: state.Subject{Type: "node", ID: n.ID, Name: n.Name},
		Since: n.StatusUpdatedAt, Why: toSentence(n.StatusDescription), What: "node is down",
		Suggestions: []state.Suggested{o.suggestRemoval(n.ID, n.Name)},
	}
	if n.Status != state.NodeStatusDown {
		p.What = "node is unreachable"
	}
	o.add(p)
}

// checkJobs counts the jobs and their allocations, and reports unhealthy jobs.
func (o *overview) checkJobs() {
	o.findNewestRuns()
	namespaces := map[string]bool{}
	for j := range o.snap.Jobs() {
		if _, known := namespaces[j.Namespace]; !known {
			namespaces[j.Namespace] = o.visible(j.Namespace)
		}
		if !namespaces[j.Namespace] || j.StartsRuns() {
			continue
		}
		if wanted, ok := o.allReady(j); ok {
			o.out.Allocs.Wanted += wanted
			o.out.Allocs.Running += wanted
		} else {
			o.checkJob(j)
		}
		if !j.Stop {
			o.out.Jobs++
			o.checkRollout(j)
			o.checkVariables(j)
			o.checkResizes(j)
			o.checkSleeping(j)
		}
	}
	maps.DeleteFunc(namespaces, func(_ string, seen bool) bool { return !seen })
	o.out.Namespaces = slices.AppendSeq(o.out.Namespaces, maps.Keys(namespaces))
	slices.Sort(o.out.Namespaces)
}

// rolloutFailed reports whether a job's deployment has failed and its version is not running everywhere.
func (o *overview) rolloutFailed(j *state.Job) bool { return j.Rollout.Failed() && !o.allCurrent(j) }

// checkRollout records a deployment that is in progress, is waiting for a user or has failed.
func (o *overview) checkRollout(j *state.Job) {
	r := j.Rollout
	if r == nil {
		return
	}
	if !r.Ended() {
		o.out.Rollouts = append(o.out.Rollouts, state.JobRef{Namespace: j.Namespace, ID: j.ID})
	}
	p := state.Problem{Subject: subjectOf(j), Since: j.SubmitTime}
	advise := func(text, verb string) {
		p.Suggestions = []state.Suggested{{Text: text, Command: suggest.Command(verb, j.Namespace, j.ID)}}
	}
	switch {
	case o.rolloutFailed(j):
		p.Kind = state.ProblemRollout
		p.What = fmt.Sprintf("deployment of version %d failed", j.Version)
		p.Why = toSentence(r.Description)
		advise("Compare the versions", "job history --diff")
	case r.Status == state.RolloutPaused:
		p.Kind = state.ProblemRollout
		p.What = fmt.Sprintf("deployment of version %d is paused", j.Version)
		p.Why = "No allocations are replaced until the deployment is resumed."
		advise("Resume the deployment", "deployment resume")
	case !r.Ended() && needsPromotion(r):
		p.Kind = state.ProblemPromote
		p.What = fmt.Sprintf("version %d is waiting for promotion", j.Version)
		p.Why = "All canaries are healthy."
		advise("Promote the deployment", "deployment promote")
	default:
		return
	}
	o.add(p)
}

// needsPromotion reports whether a group has healthy canaries that have not been promoted.
func needsPromotion(r *state.Rollout) bool {
	for _, g := range r.Groups {
		if g.Ready && !g.Promoted {
			return true
		}
	}
	return false
}

// explainUnplaced adds explanations and suggestions to the first few placement problems.
func (o *overview) explainUnplaced() {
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
		for _, g := range explainBriefly(all, o.snap, job, o.now).Groups {
			o.explainGroup(p, &g)
		}
	}
}

// explainGroup adds a group's closest fit and the changes that would make it fit to p.
func (o *overview) explainGroup(p *state.Problem, g *state.GroupExplanation) {
	if g.Unplaced == 0 {
		return
	}
	if closest := g.NearestMiss; closest != nil {
		p.Why = fmt.Sprintf("Closest fit for group %s: %s. %s", g.TaskGroup, closest.NodeName,
			toSentence(strings.Join(closest.Failed, "; ")))
	}
	for _, s := range g.Suggestions[:min(2, len(g.Suggestions))] {
		p.Suggestions = append(p.Suggestions, state.Suggested{
			Text:    fmt.Sprintf("%s (%s)", upperFirst(s.Change), nodesFit(s.Nodes)),
			Command: suggest.Command("job why", p.Subject.Namespace, p.Subject.ID),
		})
	}
}

func nodesFit(n int) string {
	if n == 1 {
		return "it would then fit on 1 node"
	}
	return fmt.Sprintf("it would then fit on %d nodes", n)
}

// Standings returns a function that computes the summary status of a job in snap. The result agrees with Overview. The
// function reads a job's allocations only if the job may have a problem.
func Standings(snap *state.Snapshot, now int64) func(j *state.Job) state.Standing {
	o := newOverview(snap, now)
	runs := sync.OnceFunc(o.findNewestRuns) // needed only for child jobs
	return func(j *state.Job) state.Standing {
		if j.ParentID != "" {
			runs()
		}
		return o.jobStatus(j)
	}
}

func (o *overview) jobStatus(j *state.Job) state.Standing {
	switch {
	case j.Stop:
		return state.StandingStopped
	case j.StartsRuns():
		return state.StandingScheduled
	}
	byRollout := o.rolloutStatus(j)
	if _, settled := o.allReady(j); settled || byRollout == state.StandingFailing {
		return byRollout
	}
	counts := o.countAllocs(j)
	return counts.jobStatus(j, byRollout, o.isLatestRun(j))
}

// jobStatus derives a job's status from its allocations. byRollout is the status derived from its deployment.
func (counts *jobCounts) jobStatus(j *state.Job, byRollout state.Standing, latestRun bool) state.Standing {
	unhealthy := counts.unhealthy()+counts.canaries > 0
	switch {
	case j.Blocked != nil && len(j.Blocked.Groups) > 0:
		return state.StandingUnplaced
	case unhealthy && latestRun, len(counts.stuck) > 0:
		return state.StandingFailing
	case counts.slots[condUnreachable] > 0:
		return state.StandingMissing
	case byRollout != state.StandingRunning:
		return byRollout
	case counts.wanted > counts.ready && !unhealthy:
		return state.StandingStarting
	case counts.ready > 0, j.HasSleepingGroup():
		return state.StandingRunning
	}
	return state.StandingComplete
}

// rolloutStatus derives a job's status from its deployment alone.
func (o *overview) rolloutStatus(j *state.Job) state.Standing {
	switch r := j.Rollout; {
	case o.rolloutFailed(j):
		return state.StandingFailing
	case r == nil || r.Ended():
		return state.StandingRunning
	case needsPromotion(r):
		return state.StandingPromote
	}
	return state.StandingRollout
}

// findNewestRuns records the newest run of each parent job. Problems of older runs are not reported.
func (o *overview) findNewestRuns() {
	for j := range o.snap.Jobs() {
		if j.ParentID != "" {
			parent := state.JobKey{Namespace: j.Namespace, ID: j.ParentID}
			o.newestRun[parent] = max(o.newestRun[parent], j.CreateIndex)
		}
	}
}
