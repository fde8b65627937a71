package health

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/drover-io/drover/auth/conceal"
	"github.com/drover-io/drover/internal/wording"
	"github.com/drover-io/drover/regions"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/status"
	"github.com/drover-io/drover/status/order"
)

// checkRoutes reports services with a route that is closed, or whose traffic goes to another namespace or to a host
// process.
func (o *overview) checkRoutes() {
	taken := map[string][]string{}
	reported, web := map[state.Subject]bool{}, false
	for _, r := range o.routes() {
		subject := state.Subject{Type: "service", ID: r.ServiceName, Name: r.ServiceName, Namespace: r.Namespace}
		if reported[subject] || !o.visible(r.Namespace) || r.Route.SendsOn() {
			continue
		}
		web = web || r.Route.Rule != ""
		route := "TCP port " + strconv.Itoa(r.TCP)
		reasons := r.Conflicts
		if r.TCP != 0 {
			reasons = append(reasons, r.Notes...)
		} else if route = conceal.Rule(r.Route.Rule); route != "" {
			if _, known := taken[r.Namespace]; !known {
				taken[r.Namespace] = o.snap.TakenWebPorts(r.Namespace)
			}
			reasons = slices.Concat(reasons, []string{r.Route.Closed(), o.deniedByOtherGroup(&r)}, taken[r.Namespace])
		}
		if r.NoPort {
			reasons = append(reasons, r.Why)
		}
		if reason := cmp.Or(reasons...); reason != "" {
			reported[subject] = true
			o.add(state.Problem{
				Kind: state.ProblemService, Subject: subject, What: "a route is not being served",
				Why: withPeriod(route + ": " + reason),
				Suggestions: []state.Suggested{{Text: "List the routes",
					Command: wording.Command("ingress list", r.Namespace)}},
			})
		}
	}
	if web {
		o.checkNodeIngress()
		o.checkTakenWebPorts()
	}
	o.checkPublishedPorts(o.snap.BusyPorts())
}

// deniedByOtherGroup returns why a route is not served although its own backends allow ingress traffic, or "".
func (o *overview) deniedByOtherGroup(r *state.IngressRoute) string {
	if r.Why == "" {
		return ""
	}

	denies := func(offer state.Offer) bool {
		c := offer.Group.Callers(offer.Namespace)
		return c != nil && !c.Outside
	}
	offers := o.snap.Offers(r.Namespace, r.ServiceName)
	i := slices.IndexFunc(offers, denies)
	if i < 0 || slices.ContainsFunc(o.snap.RouteBackends(r), denies) {
		return ""
	}

	return fmt.Sprintf("%s also provides the service, and its network.allow_from does not allow ingress traffic; "+
		"give its service another name", offers[i].Name)
}

// checkNodeIngress reports nodes that cannot serve routes, unless an allocation on the node uses the ingress ports
// and there are no others.
func (o *overview) checkNodeIngress() {
	replaces := func(p state.AllocPort) bool { return p.HostPort == 80 || p.HostPort == 443 }
	for n := range o.snap.Nodes() {
		reason := n.Attributes[state.AttrNoIngress]
		if reason == "" || n.Status != state.NodeStatusReady {
			continue
		}
		hasOtherPorts := len(o.snap.IngressConfig().Ports()) > 0
		if hasOtherPorts || !slices.ContainsFunc(slices.Collect(o.snap.AllocsByNode(n.ID)), func(a *state.Alloc) bool {
			return !a.TerminalClient() && slices.ContainsFunc(a.Ports, replaces)
		}) {
			o.add(state.Problem{
				Kind: state.ProblemService, Subject: status.NodeSubject(n),
				What: "ingress is not serving all routes", Why: wording.Sentence(reason),
				Condition: state.ConditionIngressFailing,
			})
		}
	}
}

// checkPublishedPorts reports jobs with a published port that a host process is using.
func (o *overview) checkPublishedPorts(busy map[string][]*state.Node) {
	reported := map[state.JobKey]bool{}
	for _, port := range slices.Sorted(maps.Keys(busy)) {
		number, protocol, _ := strings.Cut(port, "/")
		publishes := func(p state.AllocPort) bool {
			return p.AllocIP != "" && strconv.Itoa(p.HostPort) == number && cmp.Or(p.Protocol, protocol) == protocol
		}
		for _, n := range busy[port] {
			for a := range o.snap.AllocsByNode(n.ID) {
				if a.TerminalClient() || a.TerminalDesired() || reported[order.JobOf(a)] || !o.visible(a.Namespace) ||
					!slices.ContainsFunc(a.Ports, publishes) {
					continue
				}
				reported[order.JobOf(a)] = true
				o.add(state.Problem{
					Kind: state.ProblemService, AllocID: a.ID, What: "a published port is not being served",
					Subject: state.Subject{Type: "job", ID: a.JobID, Name: a.JobID, Namespace: a.Namespace},
					Why: fmt.Sprintf("Port %s belongs to another program on %s. Publish a different port, or "+
						"disable that program and run %s.", port, n.Name,
						wording.InlineCommand("ingress take-port "+number+" --node", "", n.Name)),
				})
			}
		}
	}
}

// checkServices reports the services and routes of a job that have no endpoints.
func (o *overview) checkServices(j *state.Job, counts *jobCounts) {
	if why := o.snap.UnregisteredService(j); why != "" {
		o.add(state.Problem{
			Kind: state.ProblemService, Since: j.SubmitTime, What: "a service is not registered", Why: why,
			Subject: status.JobSubject(j),
			Suggestions: []state.Suggested{{
				Text: "View the job's service names", Command: jobCommand("inspect", j),
			}},
		})
	}
	for i := range j.TaskGroups {
		g := &j.TaskGroups[i]
		down := slices.Contains(counts.down, g)
		if !down && counts.unhealthy()+counts.canaries == 0 {
			continue
		}
		for _, def := range g.AllServices() {
			subject := state.Subject{Type: "service", ID: def.Name, Name: def.Name, Namespace: j.Namespace}
			row := o.snap.ServiceName(j.Namespace, def.Name)
			if row != nil && j.CountInForce(g) > 0 && !o.reported[subject] {
				o.checkService(causeInGroup(j, g.Name), subject, row, down, counts.since)
			}
		}
	}
}

// checkService reports a service without endpoints, or else its routes without endpoints. down is set if a group that
// provides the service has no ready allocation. cause is the ID of that group's problem.
func (o *overview) checkService(cause string, subject state.Subject, row *state.ServiceName, down bool, since int64) {
	offers := o.snap.Offers(row.Namespace, row.Name)
	up := slices.ContainsFunc(offers, func(offer state.Offer) bool { return offer.Why == "" })
	if !up && !down {
		return // the group is still starting
	}
	o.reported[subject] = true
	var rules []string
	for _, r := range o.snap.ServiceRoutes(row, offers, o.sharedMiddlewares()) {
		switch {
		case r.Serving > 0, o.servedByOther(&r):
		case r.TCP != 0:
			rules = append(rules, fmt.Sprintf("TCP port %d", r.TCP))
		case r.Route.Rule != "" && !slices.Contains(rules, conceal.Rule(r.Route.Rule)):
			rules = append(rules, conceal.Rule(r.Route.Rule))
		}
	}
	if up && len(rules) == 0 {
		return
	}
	p := state.Problem{
		Kind: state.ProblemService, Subject: subject, Since: since, Cause: cause,
		What: "service has no endpoints", Why: "No allocations are running.",
		Suggestions: []state.Suggested{{
			Text: "View the service's allocations", Command: wording.Command("service why", row.Namespace, row.Name),
		}},
	}
	if up {
		p.What = "a route has no endpoints"
	}
	if i := slices.IndexFunc(offers, func(offer state.Offer) bool { return offer.Why != "" }); i >= 0 {
		p.Why = fmt.Sprintf("%s is not ready: %s", offers[i].Name, withPeriod(offers[i].Why))
	}

	failovers := regions.ActiveFailovers(o.snap, state.ServiceKey{Namespace: row.Namespace, Name: row.Name})
	if len(failovers) > 0 {
		p.Why += " " + regions.DescribeFailovers(failovers)
	} else if len(rules) > 0 {
		p.Why += " Requests are failing for " + strings.Join(rules[:min(len(rules), maxNamed)], ", ") + "."
	}
	o.add(p)
}

// servedByOther reports whether a route's requests go to a ready service with the same rule, as during a rename.
func (o *overview) servedByOther(r *state.IngressRoute) bool {
	return slices.ContainsFunc(o.routes(), func(other state.IngressRoute) bool {
		serves := other.Serving > 0 && other.Why == "" // a route that another one shadows has a reason
		same := other.TCP == r.TCP && other.Route.Rule == r.Route.Rule && other.Route.Entry == r.Route.Entry
		return serves && same && other.Namespace == r.Namespace && other.ServiceName != r.ServiceName
	})
}

// withPeriod ends a message with a period.
func withPeriod(text string) string { return strings.TrimSuffix(strings.TrimSpace(text), ".") + "." }
