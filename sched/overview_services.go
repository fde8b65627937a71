package sched

import (
	"fmt"
	"slices"
	"strings"

	"github.com/drover-io/drover/state"
)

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
