package regions

import (
	"fmt"
	"slices"
	"strings"

	"github.com/drover-io/drover/internal/wording"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/status"
)

const (
	// maxFailoverWarnings limits the services whose failover is reported.
	maxFailoverWarnings = 20
	// maxNamed limits the regions or failovers that one problem lists.
	maxNamed = 3
)

// Problems reports the problems of a paired cluster, and warns of the visible services that other regions serve.
func Problems(snap *state.Snapshot, visible func(namespace string) bool) (problems, warnings []state.Problem) {
	if !snap.Paired() {
		return nil, nil
	}

	for peer := range snap.Peers() {
		if p, has := peerProblem(peer); has {
			problems = append(problems, p)
		}
	}

	reachesPeer := func(e state.NetExport) bool {
		return slices.ContainsFunc(e.Regions, func(name string) bool { return snap.Peer(name) != nil })
	}
	exported := false
	var services []state.ServiceKey
	var jobs []*state.Job
	for j := range snap.Jobs() {
		exports, failovers := j.RegionPorts()
		if len(exports)+len(failovers) > 0 {
			jobs = append(jobs, j)
		}
		exported = exported || slices.ContainsFunc(exports, reachesPeer)
		for _, f := range failovers {
			services = append(services, f.Key())
		}
	}

	problems = slices.Concat(problems, ambiguousPorts(snap, jobs, visible), mismatchedExports(snap, jobs, visible))
	if exported && len(Gateways(snap)) == 0 {
		problems = append(problems, state.Problem{
			Kind: state.ProblemRegion, Subject: status.ClusterSubject(), What: "exported services have no gateway",
			Why: fmt.Sprintf("Other regions cannot fail over to this one. A gateway is a ready node that "+
				"can run containers and listen on TCP port %d. In a cluster with sites, it also needs a public "+
				"address.", state.DefaultGatewayPort),
		})
	}

	slices.SortFunc(services, state.ServiceKey.Compare)
	return problems, failoverWarnings(snap, slices.Compact(services), visible)
}

func ambiguousPorts(snap *state.Snapshot, jobs []*state.Job, visible func(string) bool) (problems []state.Problem) {
	for _, port := range snap.AmbiguousPorts(jobs) {
		if !visible(port.Namespace) {
			continue
		}

		problems = append(problems, state.Problem{
			Kind:    state.ProblemRegion,
			Subject: state.Subject{Type: "service", ID: port.Name, Name: port.Name, Namespace: port.Namespace},
			What:    "failover and export are disabled",
			Why: fmt.Sprintf("Service blocks with different routes share port %d, and another region cannot tell them "+
				"apart. Give one another name or another listen port.", port.Port),
		})
	}
	return problems
}

func mismatchedExports(snap *state.Snapshot, jobs []*state.Job, visible func(string) bool) (problems []state.Problem) {
	_, backends := snap.PortBackends(jobs)
	for _, j := range jobs {
		_, failovers := j.RegionPorts()
		for _, f := range failovers {
			f.Backend = backends[f.ServicePort]
			names := Mismatches(snap, &f)
			if len(names) == 0 || !visible(f.Namespace) {
				continue
			}

			delete(backends, f.ServicePort) // one problem for each port
			problems = append(problems, state.Problem{
				Kind:    state.ProblemRegion,
				Subject: state.Subject{Type: "service", ID: f.Name, Name: f.Name, Namespace: f.Namespace},
				What:    "failover to " + wording.FirstNames(names, maxNamed) + " is disabled",
				Why: fmt.Sprintf("A different service block exports port %d there, and this region's routes would "+
					"make it public. Use the same job, group and port label in both regions, or the same routes.",
					f.Port),
			})
		}
	}
	return problems
}

func peerProblem(peer *state.Peer) (p state.Problem, has bool) {
	p = state.Problem{
		Kind: state.ProblemRegion, Subject: state.Subject{Type: "region", ID: peer.Name, Name: peer.Name},
		Why: wording.Sentence(peer.Message),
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
		return p, false
	}
	return p, true
}

// failoverWarnings reports failovers as warnings, because a service may run only in another region on purpose.
func failoverWarnings(
	snap *state.Snapshot, services []state.ServiceKey, visible func(string) bool,
) (warnings []state.Problem) {
	for _, k := range services {
		if !visible(k.Namespace) || len(warnings) == maxFailoverWarnings {
			continue
		}

		active := ActiveFailovers(snap, k)
		if len(active) == 0 {
			continue
		}

		what := "service has no endpoints in any region"
		if slices.ContainsFunc(active, func(f Failover) bool { return f.Blocked || f.Doubtful }) {
			what = "service may not reach another region"
		} else if slices.ContainsFunc(active, func(f Failover) bool { return f.Region != "" }) {
			what = "service fails over to another region"
		} else if slices.ContainsFunc(active, func(f Failover) bool { return f.Stranded }) {
			what = "service may have no reachable endpoints in any region"
		}

		warnings = append(warnings, state.Problem{
			Kind:    state.ProblemFailover,
			Subject: state.Subject{Type: "service", ID: k.Name, Name: k.Name, Namespace: k.Namespace},
			What:    what, Why: DescribeFailovers(active),
			Suggestions: []state.Suggested{{
				Text: "View the service's allocations", Command: wording.Command("service why", k.Namespace, k.Name),
			}},
		})
	}
	return warnings
}

// DescribeFailovers returns the text of a problem for the first few failovers.
func DescribeFailovers(all []Failover) string {
	var sentences []string
	for _, f := range all[:min(len(all), maxNamed)] {
		sentences = append(sentences, f.String())
	}
	return strings.Join(sentences, " ")
}
