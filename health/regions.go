package health

import (
	"fmt"
	"slices"
	"strings"

	"github.com/drover-io/drover/internal/wording"
	"github.com/drover-io/drover/regions"
	"github.com/drover-io/drover/state"
)

// maxFailoverWarnings limits the services whose failover is reported.
const maxFailoverWarnings = 20

// checkRegions reports the problems of a paired cluster, and the services that other regions serve.
func (o *overview) checkRegions() {
	if !o.snap.Paired() {
		return
	}

	for p := range o.snap.Peers() {
		o.checkPeer(p)
	}

	exported := false
	var services []state.ServiceKey
	var jobs []*state.Job
	for j := range o.snap.Jobs() {
		exports, failovers := j.RegionPorts()
		if len(exports)+len(failovers) > 0 {
			jobs = append(jobs, j)
		}
		exported = exported || slices.ContainsFunc(exports, o.reachesPeer)
		for _, f := range failovers {
			services = append(services, f.Key())
		}
	}

	o.checkAmbiguousPorts(jobs)
	o.checkMismatchedExports(jobs)
	if exported && len(regions.Gateways(o.snap)) == 0 {
		o.add(state.Problem{
			Kind: state.ProblemRegion, Subject: clusterSubject(), What: "exported services have no gateway",
			Why: fmt.Sprintf("Other regions cannot fail over to this one. A gateway is a ready node that "+
				"can run containers and listen on TCP port %d. In a cluster with sites, it also needs a public "+
				"address.", state.DefaultGatewayPort),
		})
	}
	if len(services) > 0 {
		slices.SortFunc(services, state.ServiceKey.Compare)
		o.checkFailovers(slices.Compact(services))
	}
}

func (o *overview) checkAmbiguousPorts(jobs []*state.Job) {
	for _, port := range o.snap.AmbiguousPorts(jobs) {
		if !o.visible(port.Namespace) {
			continue
		}

		o.add(state.Problem{
			Kind:    state.ProblemRegion,
			Subject: state.Subject{Type: "service", ID: port.Name, Name: port.Name, Namespace: port.Namespace},
			What:    "failover and export are disabled",
			Why: fmt.Sprintf("Service blocks with different routes share port %d, and another region cannot tell them "+
				"apart. Give one another name or another listen port.", port.Port),
		})
	}
}

func (o *overview) checkMismatchedExports(jobs []*state.Job) {
	_, backends := o.snap.PortBackends(jobs)
	for _, j := range jobs {
		_, failovers := j.RegionPorts()
		for _, f := range failovers {
			f.Backend = backends[f.ServicePort]
			names := regions.Mismatches(o.snap, &f)
			if len(names) == 0 || !o.visible(f.Namespace) {
				continue
			}

			delete(backends, f.ServicePort) // one problem for each port
			o.add(state.Problem{
				Kind:    state.ProblemRegion,
				Subject: state.Subject{Type: "service", ID: f.Name, Name: f.Name, Namespace: f.Namespace},
				What:    "failover to " + joinNames(names) + " is disabled",
				Why: fmt.Sprintf("A different service block exports port %d there, and this region's routes would "+
					"make it public. Use the same job, group and port label in both regions, or the same routes.",
					f.Port),
			})
		}
	}
}

func (o *overview) reachesPeer(e state.NetExport) bool {
	return slices.ContainsFunc(e.Regions, func(name string) bool { return o.snap.Peer(name) != nil })
}

func (o *overview) checkPeer(peer *state.Peer) {
	p := state.Problem{
		Kind: state.ProblemRegion, Subject: state.Subject{Type: "region", ID: peer.Name, Name: peer.Name},
		Why: withPeriod(wording.Sentence(peer.Message)),
	}

	switch peer.Status {
	case state.PeerUnreachable:
		p.What = "region is unreachable"
		p.Why += " Failover uses its last known gateways. Check its servers, and that their peer port is open."
		p.Suggestions = []state.Suggested{{Text: "View the peers", Command: "drover region list"}}
	case state.PeerRefused, state.PeerUntrusted:
		p.What = "region must be paired again"
		p.Why += " Services do not fail over to it. Run `drover region pair` with the contexts of both regions."
		p.Suggestions = []state.Suggested{{
			Text: "Or remove the peer", Command: wording.Command("region unpair", "", peer.Name),
		}}
	default:
		return
	}
	o.add(p)
}

// checkFailovers adds warnings rather than problems, because a service may run only in another region on purpose.
func (o *overview) checkFailovers(services []state.ServiceKey) {
	warned := 0
	for _, k := range services {
		if !o.visible(k.Namespace) || warned == maxFailoverWarnings {
			continue
		}

		active := regions.ActiveFailovers(o.snap, k)
		if len(active) == 0 {
			continue
		}

		what := "service has no endpoints in any region"
		if slices.ContainsFunc(active, func(f regions.Failover) bool { return f.Blocked || f.Doubtful }) {
			what = "service may not reach another region"
		} else if slices.ContainsFunc(active, func(f regions.Failover) bool { return f.Region != "" }) {
			what = "service fails over to another region"
		} else if slices.ContainsFunc(active, func(f regions.Failover) bool { return f.Stranded }) {
			what = "service may have no reachable endpoints in any region"
		}

		warned++
		o.warn(state.Problem{
			Kind:    state.ProblemFailover,
			Subject: state.Subject{Type: "service", ID: k.Name, Name: k.Name, Namespace: k.Namespace},
			What:    what, Why: describeFailovers(active),
			Suggestions: []state.Suggested{{
				Text: "View the service's allocations", Command: wording.Command("service why", k.Namespace, k.Name),
			}},
		})
	}
}

func describeFailovers(all []regions.Failover) string {
	var sentences []string
	for _, f := range all[:min(len(all), maxNamed)] {
		sentences = append(sentences, f.String())
	}
	return strings.Join(sentences, " ")
}
