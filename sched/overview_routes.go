package sched

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/drover-io/drover/state"
)

// routes adds the services that have a route which is closed, or whose traffic goes to another namespace or to a host
// process.
func (o *overview) routes() {
	taken := map[string][]string{}
	reported, web := map[state.Subject]bool{}, false
	for _, r := range o.snap.Routing(o.lent(), o.sees).List() {
		subject := state.Subject{Type: "service", ID: r.ServiceName, Name: r.ServiceName, Namespace: r.Namespace}
		if reported[subject] || !o.sees(r.Namespace) || r.Route.SendsOn() {
			continue
		}
		web = web || r.Route.Rule != ""
		what := "TCP port " + strconv.Itoa(r.TCP)
		reasons := r.Conflicts
		if r.TCP != 0 {
			reasons = append(reasons, r.Notes...)
		} else if what = r.Route.Rule; what != "" {
			if _, known := taken[r.Namespace]; !known {
				taken[r.Namespace] = o.snap.TakenWebPorts(r.Namespace)
			}
			reasons = slices.Concat(reasons, []string{r.Route.Closed()}, taken[r.Namespace])
		}
		if why := cmp.Or(reasons...); why != "" {
			reported[subject] = true
			o.add(state.Problem{
				Kind: state.ProblemService, Subject: subject, What: "a route of the service is not served",
				Why: endSentence(what + ": " + why),
				Suggestions: []state.Suggested{{Text: "See its routes",
					Command: "drover ingress list" + inNamespace(r.Namespace)}},
			})
		}
	}
	if web {
		o.nodesWithoutIngress()
	}
	o.publishedPorts(o.snap.BusyPorts())
}

// nodesWithoutIngress adds the nodes that cannot serve routes, unless an allocation replaces the ingress there.
func (o *overview) nodesWithoutIngress() {
	replaces := func(p state.AllocPort) bool { return p.HostPort == 80 || p.HostPort == 443 }
	for n := range o.snap.Nodes() {
		why := n.Attributes[state.AttrNoIngress]
		if why == "" || n.Status != state.NodeStatusReady {
			continue
		}
		if !slices.ContainsFunc(slices.Collect(o.snap.AllocsByNode(n.ID)), func(a *state.Alloc) bool {
			return !a.TerminalClient() && slices.ContainsFunc(a.Ports, replaces)
		}) {
			o.add(state.Problem{
				Kind: state.ProblemService, Subject: state.Subject{Type: "node", ID: n.ID, Name: n.Name},
				What: "its ingress does not serve all routes", Why: sentenceOf(why),
			})
		}
	}
}

// publishedPorts adds the jobs that have an allocation whose published port is left to a host process.
func (o *overview) publishedPorts(busy map[string][]*state.Node) {
	reported := map[state.JobKey]bool{}
	for _, port := range slices.Sorted(maps.Keys(busy)) {
		number, _, _ := strings.Cut(port, "/")
		publishes := func(p state.AllocPort) bool { return p.AllocIP != "" && strconv.Itoa(p.HostPort) == number }
		for _, n := range busy[port] {
			for a := range o.snap.AllocsByNode(n.ID) {
				if a.TerminalClient() || a.TerminalDesired() || reported[jobOf(a)] || !o.sees(a.Namespace) ||
					!slices.ContainsFunc(a.Ports, publishes) {
					continue
				}
				reported[jobOf(a)] = true
				o.add(state.Problem{
					Kind: state.ProblemService, AllocID: a.ID, What: "a published port is not served",
					Subject: state.Subject{Type: "job", ID: a.JobID, Name: a.JobID, Namespace: a.Namespace},
					Why: fmt.Sprintf("A host process listens on port %s on %s. Stop it, or publish another port.",
						port, n.Name),
				})
			}
		}
	}
}
