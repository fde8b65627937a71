package kubernetes

import (
	"cmp"
	"fmt"
	"net/netip"
	"regexp"
	"slices"
	"strings"
	"sync"

	"github.com/drover-io/drover/jobspecs/internal/hclgen"
	"github.com/drover-io/drover/state"
)

const (
	// Derived node ports are above the agents' dynamic ports, and within the range of Kubernetes.
	firstNodePort, nodePorts = 32001, 767

	dnsPort, httpPort, httpsPort = 53, 80, 443

	// privateNetwork is the host network for a private port that cannot have an entry point.
	privateNetwork = "private"
)

var (
	// restrictedBalancer matches the annotations, as KEY=VALUE, that keep a load balancer from the internet.
	restrictedBalancer = sync.OnceValue(func() *regexp.Regexp {
		return regexp.MustCompile(`(?i)^[^=]*(internal|private|inner|disable-public|source-range|allow-?list|` +
			`allow-rules|deny-rules|allowed-|white-?list|firewall|security-group|acl-|address-pool|tailscale)|` +
			`=(internal|private|intranet)$`)
	})
	balancerAddress = regexp.MustCompile(`(?i)(loadBalancerIPs|ipam.*ips)$`)
)

// exposure is a port of a Service that is reachable from outside the cluster.
type exposure struct {
	servicePort
	service    *serviceSpec
	number     portNumber // on the nodes
	restricted bool       // see isRestricted
}

// exposeServices publishes the ports of NodePort and LoadBalancer Services.
func (c *converter) exposeServices() {
	var all []*exposure
	for _, s := range each[serviceSpec](c, "Service") {
		c.checkType(s)
		if s.Type != "NodePort" && s.Type != "LoadBalancer" || len(s.blocks) == 0 {
			continue
		}
		if slices.ContainsFunc(s.blocks, func(b *serviceBlock) bool { return b.workload.allowFrom != nil }) {
			c.note(s.field("type"), "is not published, because a NetworkPolicy admits no external clients")
			continue
		}

		restricted := c.isRestricted(s)
		for _, p := range s.Ports {
			if c.isOpen(s, p) {
				all = append(all, &exposure{servicePort: p, service: s, restricted: restricted})
			} else {
				c.note(p.position, fmt.Sprintf("port %d is not published, because a NetworkPolicy closes it to "+
					"external clients", p.Port))
			}
		}
		c.noteBalancer(s)
	}

	c.assignPorts(all)
	for _, e := range all {
		if e.restricted {
			c.exposeRestricted(e)
		} else {
			c.expose(e)
		}
	}
}

// checkType reports the fields that have no effect with the Service's type.
func (c *converter) checkType(s *serviceSpec) {
	if s.Type == "LoadBalancer" {
		return
	}

	for _, name := range []string{"loadBalancerSourceRanges", "loadBalancerIP", "loadBalancerClass"} {
		switch at := s.field(name); {
		case isEmpty(at.node):
		case name == "loadBalancerSourceRanges" && s.Type == "NodePort" && s.hasRanges():
			c.fail(at, "does not restrict a NodePort Service", "set type: LoadBalancer, or remove it")
		default:
			c.note(at, "omitted, because the type is not LoadBalancer")
		}
	}

	for _, p := range s.Ports {
		if p.NodePort != 0 && s.Type != "NodePort" {
			c.note(p.field("nodePort"), "omitted, because the type is not NodePort")
		}
	}
}

// isOpen reports whether the policies of all backends admit external clients to a port.
func (c *converter) isOpen(s *serviceSpec, p servicePort) bool {
	return !slices.ContainsFunc(s.blocksOf(p.Port), func(b *serviceBlock) bool {
		a := c.admissions[b.workload]
		return a != nil && !c.admits(a.external, b.workload, b.target, p.Protocol)
	})
}

func (c *converter) noteBalancer(s *serviceSpec) {
	if s.LoadBalancerIP != "" {
		c.note(s.field("loadBalancerIP"), "omitted: clients use the address of a node, or the floating IP")
	}
	for _, key := range sorted(s.object.meta.Annotations) {
		if !bookkeeping().MatchString(key) {
			c.note(s.object.meta.field("annotations").child(key, nil, nil), "omitted: Drover creates no load balancer")
		}
	}
}

// assignPorts chooses the ports on the nodes. Load balancers have no address of their own, so one whose port is taken
// is published like a NodePort Service.
func (c *converter) assignPorts(all []*exposure) {
	owners := map[portNumber]*exposure{}
	take := func(e *exposure, number portNumber) {
		owner := cmp.Or(owners[number], e)
		if e.number == 0 && owner.service == e.service && owner.Port == e.Port {
			e.number, owners[number] = number, owner
		} else if e.number == 0 {
			c.shapedBy(owner.object, e.service.blocks, use{onlyPresence: true})
		}
	}

	for _, e := range all {
		const sshPort = 22
		usedByNodes := e.Port == sshPort || e.Port >= state.DefaultHTTPPort && e.Port <= state.DefaultGatewayPort

		// A restricted entry point is tried first, and would take its clients' requests for all other routes.
		usedByRoutes := e.restricted && (e.Port == httpPort || e.Port == httpsPort)
		if e.service.Type == "LoadBalancer" && !usedByNodes && !usedByRoutes {
			take(e, e.Port)
		}
	}

	for _, e := range all {
		if e.NodePort != 0 {
			take(e, e.NodePort)
		}
	}

	for _, e := range all {
		start := int(checksum(fmt.Sprintf("%s/%s:%d", e.object.namespace, e.object.name, e.Port)) % nodePorts)
		for i := 0; i < nodePorts && e.number+e.NodePort == 0; i++ {
			take(e, portNumber(firstNodePort+(start+i)%nodePorts))
		}
		c.reportPort(e)
	}
}

func (c *converter) reportPort(e *exposure) {
	switch {
	case e.number == 0:
		c.fail(e.field("nodePort"), "another Service uses this port", "set a free port")
	case e.service.Type == "LoadBalancer" && e.number != e.Port:
		c.note(e.position, fmt.Sprintf("port %d is published as port %d, because the nodes or another Service use it",
			e.Port, e.number))
	case e.service.Type == "NodePort" && e.NodePort == 0:
		c.note(e.position, fmt.Sprintf("port %d is published as port %d of the nodes", e.Port, e.number))
	case e.NodePort != 0 && e.number != e.NodePort:
		c.note(e.field("nodePort"), "omitted: the nodes listen on the load balancer's port")
	}
}

// needsStaticPort reports whether the ingress cannot serve the port. A static port carries both protocols.
func (e *exposure) needsStaticPort() bool {
	return e.Protocol == "UDP" || e.number == dnsPort || slices.ContainsFunc(e.service.Ports, func(p servicePort) bool {
		return p.Protocol == "UDP" && p.Port == e.Port && (p.NodePort == e.NodePort || e.number == e.Port)
	})
}

func (c *converter) addStaticPort(e *exposure, hostIP string) {
	for _, b := range e.service.blocksOf(e.Port) {
		if b.index != nil && !c.widen(e.position, b.workload, podSet{exceptions: []int{*b.index}}) {
			c.fail(e.position, "a published UDP or DNS port cannot be limited to one pod of "+b.workload.String(),
				"select the whole workload, or use the type ClusterIP")
		}

		port := containerPort{position: e.position, ContainerPort: b.target, HostPort: e.number, HostIP: hostIP}
		b.workload.staticPorts = append(b.workload.staticPorts, port)
	}
}

func (e *exposure) routerName() string {
	return fmt.Sprintf("%s-%d", dnsLabel(e.object.name, 40), e.Port)
}

func (c *converter) expose(e *exposure) {
	if e.needsStaticPort() {
		c.checkPrivateTCP(e)
		c.addStaticPort(e, "")
		return
	}

	for _, b := range e.service.blocksOf(e.Port) {
		switch {
		case b.workload.pod.HostNetwork && b.target == e.number:
			c.note(e.position, "a pod on the host network is reachable at this port only on its own node")
		case e.number == httpsPort:
			b.tags = append(b.tags, routerTags("tcp", e.routerName(), anyConnection, "entrypoints=websecure",
				"tls.passthrough=true")...)
			c.note(e.position, "port 443 receives the TLS connections for which no other route exists")
		case e.number == httpPort:
			b.ingress = new(hclgen.Body)
			b.ingress.Set("tls", "off")
			c.servesAllHosts[e.object.namespace] = e.object
			c.note(e.position, "port 80 receives the HTTP requests for which no other route exists")
		default:
			b.ingress = new(hclgen.Body)
			b.ingress.Set("port", e.number)
		}
	}
}

// checkPrivateTCP refuses a static port for UDP that would also publish a container's TCP port.
func (c *converter) checkPrivateTCP(e *exposure) {
	isTCP := func(p servicePort) bool { return p.Port == e.Port && p.Protocol != "UDP" }
	if slices.ContainsFunc(e.service.Ports, isTCP) {
		return
	}

	for _, b := range e.service.blocksOf(e.Port) {
		servesTCP := func(ct *container) bool {
			return slices.ContainsFunc(ct.Ports, func(p containerPort) bool {
				return p.ContainerPort == b.target && p.Protocol != "UDP"
			})
		}
		if !b.workload.pod.HostNetwork && slices.ContainsFunc(b.workload.containers(), servesTCP) {
			c.fail(e.position, fmt.Sprintf("publishing it would also publish TCP port %d of %s", b.target, b.workload),
				"add that port to this Service if it may be public, or use different numbers")
		}
	}
}

// isRestricted reports whether a load balancer may be meant for only some clients.
func (c *converter) isRestricted(s *serviceSpec) bool {
	isPrivate := func(addresses string) bool {
		first, _, _ := strings.Cut(addresses, ",")
		ip, err := netip.ParseAddr(strings.TrimSpace(first))
		return addresses != "" && (err != nil || ip.IsPrivate() || netip.MustParsePrefix("100.64.0.0/10").Contains(ip))
	}

	if s.Type != "LoadBalancer" {
		return false
	}
	for _, key := range c.annotationKeys(s.object) {
		value := shorten(s.object.meta.Annotations[key])
		restricts := value != "false" && !bookkeeping().MatchString(key) &&
			restrictedBalancer().MatchString(key+"="+value)
		if restricts || balancerAddress.MatchString(key) && isPrivate(value) {
			return true
		}
	}

	return s.hasRanges() || isPrivate(s.LoadBalancerIP) || s.LoadBalancerClass != "" || s.isInternalByDefault()
}

func (s *serviceSpec) hasRanges() bool {
	return len(s.LoadBalancerSourceRanges) > 0 && !slices.Contains(s.LoadBalancerSourceRanges, "0.0.0.0/0")
}

// isInternalByDefault reports whether the AWS Load Balancer Controller would use its default scheme, which is internal.
func (s *serviceSpec) isInternalByDefault() bool {
	aws := func(name string) string {
		return s.object.meta.Annotations["service.beta.kubernetes.io/aws-load-balancer-"+name]
	}
	return slices.Contains([]string{"external", "nlb-ip"}, aws("type")) && aws("scheme")+aws("internal") == ""
}

// exposeRestricted routes a port from its own entry point, which is closed until an operator defines it.
func (c *converter) exposeRestricted(e *exposure) {
	allowed := c.sourceRanges(e.service)
	if allowed != "" && (e.number == dnsPort || e.Protocol == "UDP") {
		c.fail(e.position, "source ranges cannot be enforced for UDP or port 53",
			"replace them with loadBalancerClass: private, which keeps the port closed until you configure it")
	}

	if e.number == dnsPort {
		c.addStaticPort(e, privateNetwork)
		c.note(e.position, "port 53 of a private load balancer needs nodes with a host_network named "+privateNetwork)
		return
	}

	name := e.routerName()

	// Servers suggest the port with which the name ends.
	entryPoint := fmt.Sprintf("%s.%s-%d", e.object.name, e.object.namespace, e.number)
	protocol, options := "tcp", []string{anyConnection}
	if e.Protocol == "UDP" {
		protocol, options = "udp", nil
	}

	// The job has its own allow list, so that changing the manifest's ranges takes effect.
	tags := routerTags(protocol, name, append(options, "entrypoints="+entryPointName(entryPoint))...)
	if allowed != "" {
		tags = append(tags, routerTags(protocol, name, "middlewares="+name)...)
		tags = append(tags,
			fmt.Sprintf("traefik.%s.middlewares.%s.ipallowlist.sourcerange=%s", protocol, name, allowed))
	}
	c.addTags(e.position, e.service.blocksOf(e.Port), tags)

	c.note(e.position, "the load balancer is private or restricted, so the port is closed until you add its entry "+
		"point; unlike later suggestions, this command has the networks of the manifest",
		fmt.Sprintf("drover ingress entrypoint set %s --port %d --allow %s", entryPointName(entryPoint), e.number,
			cmp.Or(allowed, "private")))
}

// sourceRanges returns the networks that may use a load balancer, separated by commas.
func (c *converter) sourceRanges(s *serviceSpec) string {
	all := cmp.Or(strings.Join(s.LoadBalancerSourceRanges, ","),
		s.object.meta.Annotations["service.beta.kubernetes.io/load-balancer-source-ranges"])
	all = strings.Join(strings.Fields(all), "")

	for network := range strings.SplitSeq(all, ",") {
		if _, err := netip.ParsePrefix(network); err != nil && all != "" {
			c.fail(s.field("loadBalancerSourceRanges"), "invalid network", "write networks such as 10.0.0.0/8")
			return ""
		}
	}
	return all
}
