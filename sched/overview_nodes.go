package sched

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/drover-io/drover/state"
)

// readyNode adds what should work on a ready node and does not. A part that the node never had is a problem only if an
// allocation on the node needs it.
func (o *overview) readyNode(n *state.Node) {
	o.podNetwork(n)
	o.dns(n)
	o.drivers(n)
}

func nodeSubject(n *state.Node) state.Subject {
	return state.Subject{Type: "node", ID: n.ID, Name: n.Name}
}

// wantedOn returns the allocations that should be running on a node and match a condition.
func (o *overview) wantedOn(n *state.Node, match func(*state.Alloc) bool) (out []*state.Alloc) {
	for a := range o.snap.AllocsByNode(n.ID) {
		if !a.TerminalClient() && !a.TerminalDesired() && match(a) {
			out = append(out, a)
		}
	}
	return out
}

// podNetwork adds a node whose pod network has failed, entirely or in part.
func (o *overview) podNetwork(n *state.Node) {
	fault := n.Attributes[state.AttrPodsFault]
	if fault == "" && n.PodsWork() {
		return
	}
	lost := o.wantedOn(n, func(a *state.Alloc) bool { return !n.Reaches(a) })
	if fault == "" && len(lost) == 0 {
		return
	}
	p := state.Problem{
		Kind: state.ProblemNetwork, Subject: nodeSubject(n), What: "has a problem with its pod network",
		Why: sentenceOf(cmp.Or(fault, n.Attributes[state.AttrNoPods], "the node reports no reason")), Count: len(lost),
		Suggestions: []state.Suggested{{Text: "See the node", Command: "drover node status " + n.Name}},
	}
	if !n.PodsWork() {
		p.What = "has no pod network"
		p.Why += " Allocations that need the pod network are not placed on this node."
	}
	if len(lost) > 0 {
		o.markAway(lost)
		p.Why += fmt.Sprintf(" Unreachable allocations: %d.", len(lost))
		p.Suggestions = append(p.Suggestions, state.Suggested{Text: "Move its allocations to other nodes",
			Command: "drover node drain " + n.Name})
	}
	o.add(p)
}

// markAway makes the overview inspect the jobs of allocations whose own reports look healthy.
func (o *overview) markAway(allocs []*state.Alloc) {
	for _, a := range allocs {
		o.away[jobOf(a)] = true
	}
}

// dns adds a node whose DNS server does not resolve service names.
func (o *overview) dns(n *state.Node) {
	if fault := n.Attributes[state.AttrNamesFault]; fault != "" {
		o.add(state.Problem{
			Kind: state.ProblemDNS, Subject: nodeSubject(n), What: "its DNS server does not resolve service names",
			Why:         sentenceOf(fault),
			Suggestions: []state.Suggested{{Text: "See the node", Command: "drover node status " + n.Name}},
		})
	}
}

// drivers adds a node with a task driver that is installed or in use and does not work, or without any that works.
func (o *overview) drivers(n *state.Node) {
	var names []string
	works := slices.ContainsFunc(slices.Collect(maps.Values(n.Drivers)),
		func(d state.DriverInfo) bool { return d.Healthy })
	for name, d := range n.Drivers {
		if !d.Healthy && (d.Detected || !works || o.usesDriver(n, name)) {
			names = append(names, name)
		}
	}
	if len(names) == 0 {
		return
	}
	slices.Sort(names)
	o.add(state.Problem{
		Kind: state.ProblemDriver, Subject: nodeSubject(n),
		What:        "has an unhealthy driver: " + strings.Join(names, ", "),
		Why:         sentenceOf(cmp.Or(n.Drivers[names[0]].HealthDescription, "the node reports no reason")),
		Suggestions: []state.Suggested{{Text: "See its drivers", Command: "drover node status " + n.Name}},
	})
}

// usesDriver reports whether a task that should be running on a node needs a driver.
func (o *overview) usesDriver(n *state.Node, driver string) bool {
	return len(o.wantedOn(n, func(a *state.Alloc) bool {
		j := o.snap.JobVersion(a.Namespace, a.JobID, a.JobVersion)
		return j != nil && j.Group(a.TaskGroup) != nil && slices.ContainsFunc(j.Group(a.TaskGroup).Tasks,
			func(t state.Task) bool { return state.DriverOf(&t) == driver })
	})) > 0
}
