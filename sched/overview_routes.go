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

// services adds the services and routes of a job that have no endpoint.
func (o *overview) services(j *state.Job, s *headcount) {
	for i := range j.TaskGroups {
		g := &j.TaskGroups[i]
		down := slices.Contains(s.down, g)
		if !down && s.troubled()+s.canaries == 0 {
			continue
		}
		for _, def := range g.AllServices() {
			subject := state.Subject{Type: "service", ID: def.Name, Name: def.Name, Namespace: j.Namespace}
			row := o.snap.ServiceName(j.Namespace, def.Name)
			if row != nil && j.CountInForce(g) > 0 && !o.reported[subject] {
				o.service(subject, row, down, s.since)
			}
		}
	}
}

// service adds a service that has no endpoint, or else those of its routes that have none. down is set if a group that
// provides the service has no ready allocation.
func (o *overview) service(subject state.Subject, row *state.ServiceName, down bool, since int64) {
	offers := o.snap.Offers(row.Namespace, row.Name)
	up := slices.ContainsFunc(offers, func(of state.Offer) bool { return of.Why == "" })
	if !up && !down {
		return // its group is starting
	}
	o.reported[subject] = true
	var rules []string
	for _, r := range o.snap.ServiceRoutes(row, offers, o.lent()) {
		switch {
		case r.Serving > 0:
		case r.TCP != 0:
			rules = append(rules, fmt.Sprintf("TCP port %d", r.TCP))
		case r.Route.Rule != "" && !slices.Contains(rules, r.Route.Rule):
			rules = append(rules, r.Route.Rule)
		}
	}
	if up && len(rules) == 0 {
		return
	}
	p := state.Problem{
		Kind: state.ProblemService, Subject: subject, Since: since,
		What: "the service has no endpoint", Why: "No allocation is running.",
		Suggestions: []state.Suggested{{
			Text: "See its allocations", Command: "drover service why " + row.Name + inNamespace(row.Namespace),
		}},
	}
	if up {
		p.What = "a route of the service has no endpoint"
	}
	if i := slices.IndexFunc(offers, func(of state.Offer) bool { return of.Why != "" }); i >= 0 {
		p.Why = fmt.Sprintf("%s is not ready: %s", offers[i].Name, endSentence(offers[i].Why))
	}
	if len(rules) > 0 {
		p.Why += " Requests fail for " + strings.Join(rules[:min(len(rules), maxNamed)], ", ") + "."
	}
	o.add(p)
}

// endSentence adds the period that a message may lack.
func endSentence(text string) string { return strings.TrimSuffix(strings.TrimSpace(text), ".") + "." }
