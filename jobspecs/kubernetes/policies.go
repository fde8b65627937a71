package kubernetes

import (
	"cmp"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"sync"
)

// Special entries of allow_from.
const allowIngress, allowNone = "ingress", "none"

// ingressController matches the usual names of the namespaces and pods of ingress controllers.
var ingressController = sync.OnceValue(func() *regexp.Regexp {
	return regexp.MustCompile(`^(ingress|(rke2-)?ingress-nginx|(nginx|haproxy|istio|openshift)-ingress|` +
		`traefik(-system)?|envoy-gateway(-system)?|projectcontour)$`)
})

// admission is the union of the rules that apply to a workload.
type admission struct {
	selectors []*labelSelector // of its policies
	clients   map[*workload][]client
	peers     []networkPolicyPeer

	open       []networkPolicyIngressRule // those that admit every pod
	restricted []networkPolicyIngressRule // those that admit some pods, other than the workload's own
	proxied    []networkPolicyIngressRule // those that admit an ingress controller
	external   []networkPolicyIngressRule // those that admit clients outside the cluster
}

func (c *converter) attachPolicies() {
	c.admissions = map[*workload]*admission{}
	for o, policy := range each[networkPolicySpec](c, "NetworkPolicy") {
		c.checkEgress(policy)
		if len(policy.PolicyTypes) > 0 && !slices.Contains(policy.PolicyTypes, "Ingress") {
			continue
		}
		if len(policy.Ingress) == 0 {
			c.fail(policy.field("ingress"), "a policy that denies all traffic is not supported",
				"list the allowed clients, or use `drover namespace apply --isolated` and "+o.skipHint())
		}

		workloads := c.selected(o.namespace, &policy.PodSelector)
		if len(workloads) == 0 {
			c.note(o.root, "omitted, because it selects no workload in the input; it protects no other jobs")
		}

		for _, w := range workloads {
			c.admissions[w] = cmp.Or(c.admissions[w], &admission{clients: map[*workload][]client{}})
			c.admissions[w].selectors = append(c.admissions[w].selectors, &policy.PodSelector)
		}
		for _, rule := range policy.Ingress {
			c.admit(rule, workloads)
		}
	}

	for _, w := range c.workloads {
		if a := c.admissions[w]; a != nil {
			c.checkProtectedPods(w, a.selectors)
			c.applyAdmission(w, a)
			c.checkHostPorts(w, a)
		}
	}
}

func (c *converter) checkEgress(policy *networkPolicySpec) {
	applies := slices.Contains(policy.PolicyTypes, "Egress") || len(policy.PolicyTypes) == 0 && len(policy.Egress) > 0
	allowsAll := func(r networkPolicyEgressRule) bool { return len(r.To)+len(r.Ports) == 0 }

	if at := policy.field("egress"); applies && !slices.ContainsFunc(policy.Egress, allowsAll) && !c.skips(at) {
		c.refuse(at, "outgoing connections cannot be restricted", "protect the destinations instead")
	}
}

// admit adds a rule to the admissions of some workloads.
func (c *converter) admit(rule networkPolicyIngressRule, workloads []*workload) {
	if len(rule.Ports) > 0 {
		c.note(rule.field("ports"), "omitted: a client that any rule admits can connect to all ports")
	}

	// A rule whose peers were all skipped admits nobody.
	isExternal := isEmpty(rule.field("from").node)
	isOpen := isExternal || slices.ContainsFunc(rule.From, networkPolicyPeer.matchesAll)

	clients, ingress, hasOutsiders := c.clientsOf(rule, isOpen)
	if !c.spend(rule.position, 8*len(workloads)*(nodeCost+len(clients)+len(rule.From))) {
		return
	}
	for _, w := range workloads {
		a := c.admissions[w]
		a.peers = append(a.peers, rule.From...)
		for _, from := range clients {
			a.clients[from.workload] = append(a.clients[from.workload], from)
		}

		if isExternal {
			a.external = append(a.external, rule)
		}
		if isOpen || ingress {
			a.proxied = append(a.proxied, rule)
		}

		isSelf := func(from client) bool { return from.workload == w && from.index == allPods }
		if isOpen {
			a.open = append(a.open, rule)
		} else if hasOutsiders || !slices.ContainsFunc(clients, isSelf) {
			a.restricted = append(a.restricted, rule)
		}
	}
}

// clientsOf returns the clients that a rule admits, and whether it names an ingress controller or other absent pods.
func (c *converter) clientsOf(rule networkPolicyIngressRule, isOpen bool) (clients []client, ingress, absent bool) {
	for _, peer := range rule.From {
		matched := c.peers(peer)
		clients = append(clients, matched...)
		absent = absent || len(matched) == 0

		if len(matched) == 0 && peer.isIngressController() {
			ingress = true
		} else if !isOpen {
			c.note(peer.position, "admits only the matching workloads in this input")
		}
	}
	return clients, ingress, absent
}

// admits reports whether one of the rules applies to a port of a workload. allow_from applies to all ports, so the
// others must not be published.
func (c *converter) admits(rules []networkPolicyIngressRule, w *workload, port portNumber, protocol string) bool {
	containers := w.containers()
	covers := func(p networkPolicyPort) bool {
		first := findPort(p.Port, containers...)
		inRange := p.Port == "" || port >= first && port <= max(first, p.EndPort)
		return inRange && cmp.Or(p.Protocol, "TCP") == cmp.Or(protocol, "TCP")
	}

	return w.pod.HostNetwork || slices.ContainsFunc(rules, func(rule networkPolicyIngressRule) bool {
		affordable := c.spend(rule.position, nodeCost*len(rule.Ports))
		return !affordable || len(rule.Ports) == 0 || slices.ContainsFunc(rule.Ports, covers)
	})
}

// checkHostPorts refuses the host ports that a policy closes, and that allow_from would open along with the ingress.
func (c *converter) checkHostPorts(w *workload, a *admission) {
	for _, ct := range w.containers() {
		for _, p := range ct.Ports {
			if p.HostPort != 0 && len(a.proxied) > 0 && !c.admits(a.external, w, p.ContainerPort, p.Protocol) {
				c.refuse(p.field("hostPort"),
					"would publish a port that a NetworkPolicy closes to external clients", "")
			}
		}
	}
}

func (p networkPolicyPeer) matchesAll() bool {
	anyPod := p.PodSelector == nil || p.PodSelector.matchesAll()
	return anyPod && p.NamespaceSelector != nil && p.NamespaceSelector.matchesAll()
}

func (p networkPolicyPeer) isIngressController() bool {
	var values []string
	for _, s := range []*labelSelector{p.NamespaceSelector, p.PodSelector} {
		s = cmp.Or(s, &labelSelector{})
		values = slices.AppendSeq(values, maps.Values(s.MatchLabels))
		for _, e := range s.MatchExpressions {
			if e.Operator == "In" {
				values = append(values, e.Values...)
			}
		}
	}
	return p.NamespaceSelector != nil && slices.ContainsFunc(values, ingressController().MatchString)
}

// peers returns the clients that a peer selects.
func (c *converter) peers(p networkPolicyPeer) (all []client) {
	if p.NamespaceSelector == nil {
		for _, w := range c.selected(p.object.namespace, p.PodSelector) {
			all = append(all, c.clientsIn(w, p.PodSelector)...)
		}
		return all
	}

	pods := cmp.Or(p.PodSelector, &labelSelector{})
	for _, w := range c.workloads {
		labels := c.namespaceLabels(w.namespace)
		if !c.spend(p.position, 4*(len(labels)+p.NamespaceSelector.size()+pods.size())) {
			return nil
		}
		if p.NamespaceSelector.matches(labels) {
			all = append(all, c.clientsIn(w, pods)...)
		}
	}
	return all
}

func (c *converter) applyAdmission(w *workload, a *admission) {
	if len(a.open) > 0 {
		c.checkOpenPorts(w, a)
		return
	}
	if w.pod.HostNetwork {
		c.note(w.pod.field("hostNetwork"), "network policies do not apply to the host network")
		return
	}

	if len(a.proxied) > 0 {
		w.allowFrom = []string{allowIngress}
	}
	for _, client := range c.workloads {
		for _, name := range c.identities(client, a) {
			if client.namespace != w.namespace || name == allowIngress || name == allowNone {
				name = client.namespace + "/" + name
			}
			w.allowFrom = append(w.allowFrom, name)
		}
	}

	if w.allowFrom == nil {
		w.allowFrom = []string{allowNone}
	}
}

// checkOpenPorts refuses the rules that would protect nothing, because another rule opens a different port to everyone.
func (c *converter) checkOpenPorts(w *workload, a *admission) {
	open := map[string]bool{}
	for _, rule := range a.open {
		if len(rule.Ports) == 0 {
			return
		}
		for _, p := range rule.Ports {
			open[p.String()] = true
		}
	}

	isClosed := func(p networkPolicyPort) bool { return !open[p.String()] }
	for _, rule := range a.restricted {
		if len(rule.Ports) == 0 || slices.ContainsFunc(rule.Ports, isClosed) {
			c.fail(rule.position, "policies apply to all ports, and another rule opens a port of "+w.String()+
				" to everyone", "list the clients in every rule, or "+rule.object.skipHint())
		}
	}
}

// String returns the range and its protocol.
func (p networkPolicyPort) String() string {
	return fmt.Sprintf("%s-%d/%s", p.Port, p.EndPort, cmp.Or(p.Protocol, "TCP"))
}
