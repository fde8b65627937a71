package health

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/drover-io/drover/auth/conceal"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/status"
	"github.com/drover-io/drover/status/condition"
)

// pathFault is a failing path between two machines, or a single machine to which failing paths lead.
type pathFault struct {
	machines []string // IDs
	state.Condition
}

// checkPaths reports the conditions that several machines may raise for one fault.
func (o *overview) checkPaths() {
	agents, withPods := map[string]state.Subject{}, map[string]state.Subject{}
	reports := map[string][]state.Condition{}
	for n := range o.snap.Nodes() {
		if n.Status != state.NodeStatusReady {
			continue
		}
		agents[n.ID] = status.NodeSubject(n)
		if n.PodsWork() {
			withPods[n.ID] = status.NodeSubject(n)
		}
		if len(n.Conditions) > 0 {
			betweenSites := func(c state.Condition) bool { return o.sites.Covers(n, c) }
			reports[n.ID] = slices.DeleteFunc(slices.Clone(n.Conditions), betweenSites)
		}
	}
	for _, s := range o.out.Cluster.Servers {
		if o.snap.Node(s.ID) == nil {
			agents[s.ID] = serverSubject(s)
			reports[s.ID] = o.out.Cluster.Conditions[s.ID]
		}
	}

	gossip := pathProblems("gossip", agents, reports, state.ConditionGossipFailing)
	pods := pathProblems("pod network", withPods, reports, state.ConditionPodPathFailing,
		state.ConditionPodNetworkIsolated)
	if len(gossip) > 0 {
		o.explainUnreachableServers(&gossip[0], reports)
	}
	o.out.Problems = slices.Concat(o.out.Problems, gossip, pods, o.routeProblems(reports, pods))
}

// explainUnreachableServers makes a gossip problem the cause for the servers that appear dead although they are known
// to run. A server whose own gossip is blocked takes all others for dead.
func (o *overview) explainUnreachableServers(cause *state.Problem, reports map[string][]state.Condition) {
	responds := map[string]bool{}
	for _, all := range reports {
		for _, c := range all {
			if c.Code == state.ConditionGossipFailing {
				responds[c.Subject] = true
			}
		}
	}

	for _, s := range o.out.Cluster.Servers {
		runs := responds[s.ID] || o.snap.Node(s.ID) != nil
		i := slices.IndexFunc(o.out.Problems, func(p state.Problem) bool {
			return p.Kind == state.ProblemServer && p.Condition == "" && p.Subject.ID == s.ID
		})
		if s.Alive || !s.Voter || !runs || o.lost[s.ID] || i < 0 {
			continue
		}

		p := &o.out.Problems[i]
		p.Cause = problemID(nameOf(cause), cause.Subject)
		p.Why, p.Suggestions = "It is running, but gossip does not reach it.", nil
	}
}

// pathProblems returns the fewest problems that explain the conditions with the given codes between the machines.
func pathProblems(
	network string, machines map[string]state.Subject, reports map[string][]state.Condition,
	codes ...state.ConditionCode,
) (problems []state.Problem) {
	faults := failingPaths(machines, reports, codes)
	if len(faults) == 0 || len(machines) < 2 {
		return nil
	}

	faults = blame(faults)
	var ids []string
	for _, f := range faults {
		p := f.problem(machines[f.machines[0]])
		if len(f.machines) == 2 {
			p.What += " to " + machines[f.machines[1]].Name
		} else if f.Code != state.ConditionPodNetworkIsolated {
			p.What = fmt.Sprintf("%s has failing %s paths to other nodes", p.Subject.Type, network)
		}
		problems, ids = append(problems, p), append(ids, f.machines...)
	}

	noneWorks := len(faults) >= len(machines)-1
	if !noneWorks && len(faults) <= maxNamed {
		return problems
	}

	all := pathFault{ids, faults[0].Condition}
	all.Code = codes[0]
	if noneWorks {
		all.machines = slices.Collect(maps.Keys(machines))
	}
	p := all.problem(status.ClusterSubject())
	p.What = fmt.Sprintf("%s is failing on %s", network, machineNames(all.machines, machines))
	return []state.Problem{p}
}

// failingPaths returns each reported path once. It omits those with an end that is not among the machines.
func failingPaths(
	machines map[string]state.Subject, reports map[string][]state.Condition, codes []state.ConditionCode,
) (faults []pathFault) {
	seen := map[[2]string]bool{}
	for _, from := range slices.Sorted(maps.Keys(reports)) {
		for _, c := range reports[from] {
			to := cmp.Or(c.Subject, from)
			ends := [2]string{min(from, to), max(from, to)}
			if slices.Contains(codes, c.Code) && machines[from].ID != "" && machines[to].ID != "" && !seen[ends] {
				seen[ends] = true
				faults = append(faults, pathFault{slices.Compact(ends[:]), c})
			}
		}
	}
	return faults
}

// blame replaces the paths that have a machine in common with that machine. Machines that have reported themselves come
// first, and then those with the most failing paths.
func blame(faults []pathFault) (causes []pathFault) {
	blamed, pathsOf := map[string]bool{}, map[string][]pathFault{}
	for _, f := range faults {
		if len(f.machines) == 1 {
			causes, blamed[f.machines[0]] = append(causes, f), true
		}
		for _, id := range f.machines {
			pathsOf[id] = append(pathsOf[id], f)
		}
	}

	explained := func(f pathFault) bool {
		return slices.ContainsFunc(f.machines, func(id string) bool { return blamed[id] })
	}
	mostFirst := func(a, b string) int { return cmp.Or(len(pathsOf[b])-len(pathsOf[a]), strings.Compare(a, b)) }
	for _, id := range slices.SortedFunc(maps.Keys(pathsOf), mostFirst) {
		if paths := slices.DeleteFunc(pathsOf[id], explained); len(paths) > 1 {
			causes, blamed[id] = append(causes, pathFault{[]string{id}, paths[0].Condition}), true
		}
	}
	return append(causes, slices.DeleteFunc(faults, explained)...)
}

func (f pathFault) problem(subject state.Subject) state.Problem {
	p := describe(state.ProblemNetwork, subject, f.Condition)
	p.NodeIDs = f.machines
	p.Suggestions = []state.Suggested{{Text: "Test each port in both directions", Command: "drover doctor"}}
	return p
}

// machineNames lists the names of a few machines.
func machineNames(ids []string, machines map[string]state.Subject) string {
	var names []string
	for _, id := range ids {
		names = append(names, machines[id].Name)
	}
	slices.Sort(names)

	if more := len(names) - maxNamed; more > 1 {
		return fmt.Sprintf("%s and %d more nodes", strings.Join(names[:maxNamed], ", "), more)
	}
	return strings.Join(names, ", ")
}

// routeProblems returns a problem for each visible service with a route to whose endpoints a node cannot connect. paths
// holds the problems of the pod network.
func (o *overview) routeProblems(reports map[string][]state.Condition, paths []state.Problem) (all []state.Problem) {
	failing := map[string]pathFault{} // by subject, with the reporting nodes
	for _, id := range slices.Sorted(maps.Keys(reports)) {
		for _, c := range reports[id] {
			if c.Code == state.ConditionRouteFailing {
				failing[c.Subject] = pathFault{append(failing[c.Subject].machines, id), c}
			}
		}
	}
	if len(failing) == 0 {
		return nil
	}

	reported := map[*state.ServiceName]bool{}
	for _, r := range o.routes() {
		row := o.snap.ServiceName(r.Namespace, r.ServiceName)
		if row == nil || reported[row] || r.Serving == 0 || !o.visible(r.Namespace) {
			continue
		}
		if f, found := failing[condition.RouteSubject(row.Number, &r.Route, r.TCP)]; found {
			reported[row] = true
			all = append(all, o.routeProblem(&r, f, paths))
		}
	}
	return all
}

func (o *overview) routeProblem(r *state.IngressRoute, f pathFault, paths []state.Problem) state.Problem {
	var nodeIDs []string
	var example *state.Alloc
	inPodNetwork := true
	for _, offer := range o.snap.RouteBackends(r) {
		servesPort := r.TCP == 0 || offer.Service.Ingress != nil && offer.Service.Ingress.Port == r.TCP
		if offer.Why == "" && servesPort {
			nodeIDs, example = append(nodeIDs, offer.NodeID), offer.Alloc
			inPodNetwork = inPodNetwork && offer.Slot > 0
		}
	}
	nodeIDs = slices.Compact(slices.Sorted(slices.Values(nodeIDs)))

	nodes := map[string]state.Subject{}
	for _, id := range slices.Concat(nodeIDs, f.machines) {
		if n := o.snap.Node(id); n != nil {
			nodes[id] = status.NodeSubject(n)
		}
	}
	f.Message = fmt.Sprintf("%s, from %s to the allocations on %s: %s",
		cmp.Or(conceal.Rule(r.Route.Rule), fmt.Sprint("ingress port ", r.TCP)), machineNames(f.machines, nodes),
		machineNames(nodeIDs, nodes), f.Message)

	subject := state.Subject{Type: "service", ID: r.ServiceName, Name: r.ServiceName, Namespace: r.Namespace}
	p := describe(state.ProblemService, subject, f.Condition)
	p.What, p.NodeIDs = "all connections of a route fail", nodeIDs
	if example != nil {
		p.Suggestions = []state.Suggested{{Text: "View the logs", Command: allocCommand("logs", example)}}
	}
	if inPodNetwork {
		p.Cause = pathCause(f.machines, nodeIDs, paths)
	}
	p.Cause = cmp.Or(p.Cause, o.sitePathCause(f.machines, nodeIDs))
	return p
}

// pathCause returns the ID of one of the problems if they cover all paths between two sets of nodes, or "".
func pathCause(sources, targets []string, paths []state.Problem) (cause string) {
	for _, from := range sources {
		for _, to := range targets {
			i := slices.IndexFunc(paths, func(p state.Problem) bool { return coversPath(&p, from, to) })
			if i < 0 {
				return ""
			}
			cause = problemID(nameOf(&paths[i]), paths[i].Subject)
		}
	}
	return cause
}

// coversPath reports whether a problem of the pod network keeps one node from reaching the pods of another.
func coversPath(p *state.Problem, from, to string) bool {
	hasSource, hasTarget := slices.Contains(p.NodeIDs, from), slices.Contains(p.NodeIDs, to)
	switch {
	case from == to:
		return false
	case ofMachine(p) && len(p.NodeIDs) == 2: // a single path
		return hasSource && hasTarget
	}
	return hasSource || hasTarget
}
