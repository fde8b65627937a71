package health

import (
	"fmt"
	"strings"

	"github.com/drover-io/drover/internal/wording"
	"github.com/drover-io/drover/state"
)

// checkNamespaceNetworks reports namespaces whose isolation is incomplete or whose share of routes is nearly used.
func (o *overview) checkNamespaceNetworks() {
	o.checkShortNames()

	for n := range o.snap.Namespaces() {
		if !o.visible(n.Name) {
			continue
		}
		p := state.Problem{
			Kind:    state.ProblemNetwork,
			Subject: state.Subject{Type: "namespace", ID: n.Name, Name: n.Name},
			Suggestions: []state.Suggested{
				{Text: "View the namespace", Command: wording.Command("namespace status", "", n.Name)},
			},
		}

		oldAgents, hostNetwork := o.snap.IsolationGaps(n.Name)
		if len(oldAgents) > 0 {
			p.What, p.Why = "namespace is not isolated on every node", wording.Sentence(oldAgents[0])
			o.add(p)
		}
		if len(hostNetwork) > 0 {
			p.What, p.Why = "namespace is not isolated in the host network", wording.Sentence(hostNetwork[0])
			o.warn(p)
		}

		if usage := o.highRouteUsage(n.Name); usage != "" {
			p.Kind, p.What, p.Why = state.ProblemService, "namespace is running out of routes", usage
			p.Suggestions = []state.Suggested{
				{Text: "List the routes", Command: wording.Command("ingress list", n.Name)},
			}
			o.warn(p)
		}
	}
}

// highRouteUsage describes the share of routes that a namespace has nearly used, or returns "".
func (o *overview) highRouteUsage(namespace string) string {
	const manyRoutes, manyBytes = state.RouteShare * 9 / 10, state.RouteBytesShare * 3 / 4
	if !o.snap.HasShares(namespace) {
		return ""
	}

	if used := o.snap.RouteCount(namespace); used >= manyRoutes {
		return fmt.Sprintf("It has %d routes. Jobs that exceed its share of %d are rejected.", used, state.RouteShare)
	}
	if o.snap.Routing(o.sharedMiddlewares(), nil).RouteBytes(namespace, manyBytes) > manyBytes {
		return fmt.Sprintf("Its routes take more than %d MiB. Jobs that exceed its share of %d MiB are rejected.",
			manyBytes>>20, state.RouteBytesShare>>20)
	}
	return ""
}

// addOverLimit reports the hosts for which a namespace has no certificate left.
func (o *overview) addOverLimit(namespace string, hosts []string) {
	o.add(state.Problem{
		Kind: state.ProblemCertificate, What: "namespace has used its share of the certificates",
		Subject: state.Subject{Type: "namespace", ID: namespace, Name: namespace},
		Why: fmt.Sprintf("No certificate is ordered for hosts such as %s. Remove hosts, or use a wildcard.",
			strings.Join(hosts[:min(len(hosts), maxNamed)], ", ")),
		Suggestions: []state.Suggested{
			{Text: "List the hosts", Command: wording.Command("ingress certificates", namespace)},
		},
	})
}
