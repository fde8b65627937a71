package state

import (
	"cmp"
	"errors"
	"fmt"
	"net/netip"
	"strconv"
	"strings"

	"github.com/drover-io/drover/state/internal/stabletext"
	"github.com/drover-io/drover/state/internal/traefik"
)

// confined reports whether the jobs of a namespace are denied the network of the nodes. Their middlewares must not
// reach more than their allocations can.
func (s *Snapshot) confined(namespace string) bool {
	n := s.Namespace(namespace)
	return n != nil && !n.Capabilities.allowsNetwork(NetworkHost)
}

// ownerOf returns the namespace in which a middleware's references to services are resolved, and whether the middleware
// is confined.
func (t *tagParser) ownerOf(g *tagObject) (namespace string, confined bool) {
	namespace = t.namespace
	if g.stored || g.borrowed {
		namespace = NamespaceDefault
	}
	return namespace, !g.stored && t.routing.snap.confined(namespace)
}

// resolveURL points the target of middleware g at the service that its URL names, if any. It returns an error if the
// middleware may not use the target.
func (t *tagParser) resolveURL(g *tagObject, to *RouteTarget) error {
	u, ok := traefik.ParseURL(to.URL)
	if !ok {
		return errors.New("the server's URL must start with http:// or https://")
	}
	if t.routing == nil {
		return nil
	}
	owner, confined := t.ownerOf(g)
	to.Confined = confined
	host, isService := traefik.ParseServiceHost(u.Hostname())
	if !isService {
		if confined && t.routing.snap.isInternalHost(u.Hostname()) {
			return fmt.Errorf("namespace %q has no host access, so it cannot use the address %s; name a service, such "+
				"as auth.service.consul", owner, u.Hostname())
		}
		return nil
	}
	to.Service = host.Name
	to.Port, _ = strconv.Atoi(u.Port())
	namespaces := []string{cmp.Or(host.Namespace, owner)}
	if host.Tagged {
		namespaces = append(namespaces, NamespaceDefault)
	}
	for _, namespace := range namespaces {
		if t.routing.hasService(namespace, host.Name) {
			to.Namespace = namespace
			return t.resolvePort(g, to)
		}
		if tag, name, found := strings.Cut(host.Name, "."); found && host.Tagged &&
			t.routing.hasService(namespace, name) {
			to.Namespace, to.Service, to.Tag = namespace, name, tag
			return t.resolvePort(g, to)
		}
	}
	if host.Optional {
		return nil
	}
	return fmt.Errorf("namespace %q has no service %q", namespaces[0], truncate(host.Name, maxNameBytes))
}

func (r *Routing) hasService(namespace, name string) bool {
	return r.snap.ServiceName(namespace, name) != nil ||
		r.planned != nil && r.planned.Namespace == namespace && len(r.planned.servicesNamed(name)) > 0
}

// isInternalHost reports whether a host is known to denote a node or an address of the pod network. The proxy checks
// the addresses that other hosts resolve to.
func (s *Snapshot) isInternalHost(host string) bool {
	ip, err := netip.ParseAddr(host)
	if err != nil {
		return stabletext.EqualFold(host, "localhost")
	}
	if ip = ip.Unmap(); !ip.IsGlobalUnicast() || s.PodRange().Contains(ip) {
		return true
	}
	for n := range s.Nodes() {
		if n.HostIP == ip.String() || n.PublicAddress == ip.String() {
			return true
		}
	}
	return false
}

// resolvePort translates the port of a target that is a service. It returns an error if the middleware is confined and
// the allocations of the route's service could not connect there themselves.
func (t *tagParser) resolvePort(g *tagObject, to *RouteTarget) error {
	offers := t.routing.offersOf(to.Namespace, to.Service)
	if len(offers) > 0 && !t.routing.snap.isOneOfSeveralPorts(offers, to.Port) {
		if to.Port == offers[0].Listen() {
			to.Port = 0
		}
		to.Port = offers[0].targetPort(to.Port)
	}
	owner, confined := t.ownerOf(g)
	if !confined {
		return nil
	}
	for i := range offers {
		o := &offers[i]
		policy := o.Group.Callers(o.Namespace)
		job := t.routing.snap.Job(o.Namespace, o.JobID)
		restricted := policy != nil || t.routing.snap.IsIsolated(o.Namespace) || (job != nil && job.NetworksClosed)
		if restricted && o.Namespace != owner && !policy.lists(ServiceKey{t.namespace, t.service}) {
			return fmt.Errorf("network.allow_from of service %q does not allow %s/%s", to.Service, t.namespace,
				t.service)
		}
		if o.atNode() && to.Port != 0 && !o.hasPort(to.Port) {
			return fmt.Errorf("port %d does not belong to service %q", to.Port, to.Service)
		}
	}
	if reason := t.routing.snap.forbiddenPort(offers, to.Port); reason != "" {
		return errors.New(reason)
	}
	return nil
}

// resolveErrors points an errors middleware at the Traefik service that it names.
func (t *tagParser) resolveErrors(g *tagObject, e *RouteErrors, written string) error {
	if t.routing == nil {
		return nil
	}
	name, provider, _ := strings.Cut(stabletext.ToLower(written), "@")
	owner, confined := t.ownerOf(g)
	if s := t.lent.stored(storedServices, name); s != nil && (provider == "file" || provider == "" && g.stored) {
		if confined { // its query could read any path of that server
			return fmt.Errorf("namespace %q has no host access, so it cannot use the stored service %q", owner, name)
		}
		e.Target.URL, e.OwnHost = s.get("url"), s.get("passhostheader") == "false"
		if s.isTrue("insecureskipverify") {
			e.Target.TLS = &RouteClientTLS{SkipVerify: true}
		}
		return t.resolveURL(s, &e.Target)
	}
	e.Target.Service = name
	b := t.routing.backend(owner, name)
	if b == nil {
		return fmt.Errorf("namespace %q has no service %q", owner, truncate(written, maxNameBytes))
	}
	e.Target = RouteTarget{URL: "http://" + b.service, Namespace: owner, Service: b.service}
	if b.options != nil {
		const lb = "loadbalancer."
		e.Target.Port, _ = strconv.Atoi(b.options.options[lb+"server.port"])
		e.OwnHost = stabletext.EqualFold(b.options.options[lb+"passhostheader"], "false")
		if stabletext.EqualFold(b.options.options[lb+"server.scheme"], EntryHTTPS) {
			e.Target.URL, e.Target.TLS = "https://"+b.service, &RouteClientTLS{SkipVerify: true} // as for any backend
		}
	}
	return t.resolvePort(g, &e.Target)
}
