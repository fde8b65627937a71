package health

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"

	"github.com/drover-io/drover/apply/git/stacksource"
	"github.com/drover-io/drover/images"
	"github.com/drover-io/drover/internal/wording"
	"github.com/drover-io/drover/network/sites"
	"github.com/drover-io/drover/regions"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/status"
	"github.com/drover-io/drover/status/order"
	"github.com/drover-io/drover/upgrade"
	"github.com/drover-io/drover/volumes/csi/csiplan"
)

const (
	// maxProblems limits the number of problems in an overview.
	maxProblems = 50
	// maxExplained limits the number of blocked jobs that are explained in full, which evaluates every node.
	maxExplained = 3
	// maxNamed limits the number of routes, variables or nodes that one problem lists.
	maxNamed = 3
	// maxNodeIDs limits Problem.NodeIDs.
	maxNodeIDs = 16
)

// overview holds the state of one call of Overview.
type overview struct {
	classifier
	scheduler Scheduler
	visible   func(namespace string) bool
	out       *state.Overview

	unreachable       map[state.JobKey]bool  // jobs with allocations that are unreachable or on unready nodes
	lost              map[string]bool        // nodes that are not ready
	reported          map[state.Subject]bool // services that were inspected
	sharedMiddlewares func() state.Lent
	routes            func() []state.IngressRoute

	affected map[state.Subject][]*state.Alloc // the allocations behind each job's problem of kind "failing"
	sleeping map[int]string                   // the group that cannot wake, by the index of its problem

	sites          *sites.Status
	sitePathCauses map[[2]string]string // the ID of the problem of each faulty path, by the names of its sites

	slowUpdates, rollbacks, busyJobs int // number of warnings

	keepsTraffic func(*state.Alloc) bool // see status.KeepsTraffic

	idsByName map[string]map[string]bool // cache of nodeIDsByName; nil until needed

	runs      map[*state.Job]status.Runs // cache of runsOf
	earlyRuns int                        // warnings of checkEarlyRuns
}

func newOverview(in Input) *overview {
	snap := in.Snap
	o := &overview{
		classifier: newClassifier(snap, in.Now), scheduler: in.Scheduler, runs: map[*state.Job]status.Runs{},
		unreachable: map[state.JobKey]bool{}, lost: map[string]bool{},
		reported: map[state.Subject]bool{}, sharedMiddlewares: sync.OnceValue(snap.Lent),
		affected: map[state.Subject][]*state.Alloc{}, sleeping: map[int]string{},
		keepsTraffic: status.KeepsTraffic(snap),
	}
	o.routes = sync.OnceValue(func() []state.IngressRoute {
		return snap.Routing(o.sharedMiddlewares(), o.visible).List()
	})
	for n := range snap.Nodes() {
		if n.Status != state.NodeStatusReady {
			o.lost[n.ID] = true
			for a := range snap.AllocsByNode(n.ID) {
				o.unreachable[order.JobOf(a)] = true
			}
		}
	}
	return o
}

// Overview summarizes the health of the cluster. It lists the problems that it finds together with extra.
func (in Input) Overview(
	cluster state.ClusterHealth, visible func(namespace string) bool, extra []state.Problem,
) *state.Overview {
	o, snap := newOverview(in), in.Snap
	o.visible, o.out = visible, &state.Overview{
		Index: snap.Index(), Now: snap.Date(in.Now), Cluster: cluster,
		Problems: []state.Problem{}, Rollouts: []state.JobRef{}, Namespaces: []string{},
	}
	o.out.Cluster.MayFail = FailureTolerance(&cluster)
	o.sites, o.sitePathCauses = sites.StatusOf(snap, &cluster, nil), map[[2]string]string{}

	o.checkPassive()
	o.checkServers()
	o.checkVoters()
	o.checkNodes()
	o.checkUnregistered()
	o.checkSites()
	o.checkTransport()
	o.checkJobs()
	o.include(stacksource.Problems(snap, o.now, visible))
	o.checkQuotas()
	o.include(images.Problems(snap, o.out.Now, visible))
	o.checkPoolVolumes()
	o.checkVolumeNames()
	o.checkRoutes()
	o.checkSharedRoutes()
	o.checkCertificates()
	o.checkNamespaceNetworks()
	o.checkProjectNetworks()
	o.checkOldAgents()
	o.checkCatalog()
	o.checkConditions()
	o.checkPaths()
	o.checkSiteNames()
	o.include(upgrade.Problems(snap, o.out.Now, visible))
	o.checkOutdatedHelpers()
	o.include(regions.Problems(snap, visible))
	o.out.Problems = slices.Concat(o.out.Problems, csiplan.Problems(snap, visible), extra)

	o.linkCauses()
	all := o.out.Problems
	sortBySeverity(all)
	o.out.Problems = groupByCause(all)
	o.out.Omitted = omitted(all, o.out.Problems)
	o.out.More = len(o.out.Omitted)

	o.explainUnplaced()
	o.addJobConditions(o.out.Problems)
	o.addJobConditions(o.out.Warnings)
	return o.out
}

// omitted returns the problems that are not listed.
func omitted(all, listed []state.Problem) (rest []state.Problem) {
	for _, p := range all {
		if !slices.ContainsFunc(listed, func(l state.Problem) bool { return l.ID == p.ID }) {
			rest = append(rest, p)
		}
	}
	return rest
}

func serverSubject(s state.ServerHealth) state.Subject {
	return state.Subject{Type: "server", ID: s.ID, Name: s.Name}
}

func volumeSubject(v *state.Volume) state.Subject {
	return state.Subject{Type: "volume", ID: v.Name, Name: v.Name, Namespace: v.Namespace}
}

func (o *overview) add(p state.Problem) {
	p.Since = cmp.Or(o.snap.Date(p.Since), o.conditionSince(&p))
	o.out.Problems = append(o.out.Problems, p)
}

// warn adds a warning. Unlike problems, warnings are not truncated, so callers add one for all nodes rather than one
// per node.
func (o *overview) warn(p state.Problem) {
	p.Since = cmp.Or(o.snap.Date(p.Since), o.conditionSince(&p))
	o.out.Warnings = append(o.out.Warnings, p)
}

// include adds what the package of another subject has found.
func (o *overview) include(problems, warnings []state.Problem) {
	for _, p := range problems {
		o.add(p)
	}
	for _, p := range warnings {
		o.warn(p)
	}
}

// checkServers reports problems with the servers.
func (o *overview) checkServers() {
	c := &o.out.Cluster
	if c.Leader == "" {
		o.add(state.Problem{
			Kind: state.ProblemNoLeader, Subject: status.ClusterSubject(), NodeIDs: logsWithoutQuorum(c),
			What: "no leader is elected",
			Why: fmt.Sprintf("%s A quorum of %d of %d servers must be reachable.", o.effectOfNoLeader(),
				c.Voters/2+1, c.Voters),
			Suggestions: []state.Suggested{{Text: "See which servers are reachable", Command: "drover server members"}},
		})
	}
	for _, s := range c.Servers {
		p := state.Problem{Kind: state.ProblemServer, Subject: serverSubject(s)}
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
			Kind: state.ProblemHeld, Subject: status.ClusterSubject(),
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
		Kind: state.ProblemNode, Subject: status.NodeSubject(n),
		Since: n.StatusUpdatedAt, Why: wording.Sentence(n.StatusDescription), What: "node is down",
		Suggestions: []state.Suggested{o.suggestRemoval(n.ID, n.Name)},
	}
	if n.Status != state.NodeStatusDown {
		p.What = "node is unreachable"
	}
	o.add(p)
}

// checkJobs counts the jobs and their allocations, and reports unhealthy jobs.
func (o *overview) checkJobs() {
	namespaces := map[string]bool{}
	for j := range o.snap.Jobs() {
		if _, known := namespaces[j.Namespace]; !known {
			namespaces[j.Namespace] = o.visible(j.Namespace)
		}
		if namespaces[j.Namespace] {
			o.checkEarlyRuns(j)
			o.checkOmittedRun(j)
			o.checkMissedRun(j)
			o.checkInterruptedRun(j)
			o.checkHold(j)
		}
		if !namespaces[j.Namespace] || j.StartsRuns() || j.OneOff != nil {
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
			o.checkBefore(j)
			o.checkSnapshots(j)
			o.warnOfRollback(j)
			o.checkPreparations(j)
			o.checkVariables(j)
			o.checkRestarts(j)
			o.checkResizes(j)
			o.checkSleeping(j)
		}
	}
	maps.DeleteFunc(namespaces, func(_ string, seen bool) bool { return !seen })
	o.out.Namespaces = slices.AppendSeq(o.out.Namespaces, maps.Keys(namespaces))
	slices.Sort(o.out.Namespaces)
}

// checkRollout records a deployment that is in progress, is waiting for a user or has failed.
func (o *overview) checkRollout(j *state.Job) {
	r := j.Rollout
	if r == nil {
		return
	}
	if !r.Ended() {
		o.out.Rollouts = append(o.out.Rollouts, state.JobRef{Namespace: j.Namespace, ID: j.ID})
	}
	p := state.Problem{Subject: status.JobSubject(j), Since: j.SubmitTime}
	advise := func(text, verb string) {
		p.Suggestions = []state.Suggested{{Text: text, Command: wording.Command(verb, j.Namespace, j.ID)}}
	}
	switch o.deploymentCode(j) {
	case state.JobDeploymentFailed:
		p.Kind = state.ProblemRollout
		p.What = fmt.Sprintf("deployment of %s%s failed", o.nameOf(j, j.Version), o.ofCommit(j, j.Version))
		p.Why = wording.Sentence(r.Description)
		p.Cause = o.rolloutCause(j)
		advise("Compare the versions", "job history --diff")
		o.explainBefore(j, &p)
	case state.JobIsPaused:
		p.Kind = state.ProblemRollout
		p.What = fmt.Sprintf("deployment of %s is paused", o.nameOf(j, j.Version))
		p.Why = "No allocations are replaced until the deployment is resumed."
		advise("Resume the deployment", "deployment resume")
	case state.JobAwaitsPromotion:
		p.Kind = state.ProblemPromote
		p.What = o.nameOf(j, j.Version) + " is waiting for promotion"
		p.Why = "All canaries are healthy."
		advise("Promote the deployment", "deployment promote")
	default:
		return
	}
	o.add(p)
}

// explainUnplaced adds explanations and suggestions to the first few placement problems.
func (o *overview) explainUnplaced() {
	explained := 0
	for i := range o.out.Problems {
		p := &o.out.Problems[i]
		if p.Kind != state.ProblemUnplaced || explained == maxExplained {
			continue
		}
		explained++
		job := o.snap.Job(p.Subject.Namespace, p.Subject.ID)
		for _, g := range o.scheduler.Explain(job, o.visible) {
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
			wording.Sentence(strings.Join(closest.Failed, "; ")))
	}
	for _, s := range g.Suggestions[:min(2, len(g.Suggestions))] {
		p.Suggestions = append(p.Suggestions, state.Suggested{
			Text:    fmt.Sprintf("%s (%s)", wording.Capitalize(s.Change), nodesFit(s.Nodes)),
			Command: wording.Command("job why", p.Subject.Namespace, p.Subject.ID),
		})
	}
}

func nodesFit(n int) string {
	if n == 1 {
		return "it would then fit on 1 node"
	}
	return fmt.Sprintf("it would then fit on %d nodes", n)
}

// checkPoolVolumes reports the problems of pool volumes and storage pools.
func (o *overview) checkPoolVolumes() {
	found := o.scheduler.PoolVolumes(o.visible)
	for _, p := range found.Problems {
		o.add(p)
	}
	for _, p := range found.Warnings {
		o.warn(p)
	}
}
