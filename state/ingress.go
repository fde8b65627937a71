package state

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/drover-io/drover/state/rule"
)

// Ingress routes external traffic that arrives at any node to a service.
type Ingress struct {
	Hosts    []string      `json:",omitempty"`            // host names or wildcards such as *.example.com; empty matches any
	Path     string        `json:",omitempty"`            // path prefix; the longest match wins; "" means /
	TLS      string        `json:",omitempty" diff:"tls"` // TLSOff, TLSAuto, or "" for both http and https
	Redirect bool          `json:",omitempty"`            // redirect HTTP to HTTPS
	Timeout  time.Duration `json:",omitempty"`            // until the response starts; 0 means no timeout
	Sticky   string        `json:",omitempty"`            // StickyCookie or StickyIP
	Canary   int           `json:",omitempty"`            // percentage of requests for canaries; 0 means an equal share
	Port     int           `json:",omitempty"`            // forward TCP from this port of every node, instead of HTTP

	// From level 7 on.
	RedirectFrom []string `json:",omitempty"` // host names that redirect to the first of Hosts
	Middlewares  []string `json:",omitempty"` // names from the stored configurations, applied in order
}

// TLS modes of a service.
const (
	TLSOff      = "off"      // serve HTTP only
	TLSAuto     = "auto"     // the cluster obtains certificates through ACME
	TLSResolver = "resolver" // from Traefik tags: like TLSAuto, if the servers configure ingress.acme
)

const (
	maxHosts = 100
	maxPath  = 512
	// Ingress blocks with a wildcard or without a host rank below those with an exact host.
	anyHostPriority  = 1
	wildHostPriority = 2
)

func (v validation) ingress(at string, in *Ingress) {
	if in.hasOversizedHost() {
		v.errorf(at+".hosts", "a host name is longer than %d bytes", maxHostBytes)
		return
	}

	v.atMost(at+".hosts", len(in.Hosts), maxHosts)
	for _, host := range in.Hosts[:min(len(in.Hosts), maxHosts)] {
		if _, err := rule.ParseHost(host); err != nil {
			v.errorf(at+".hosts", "%v", err)
		}
	}
	switch {
	case in.Path == "":
	case in.Path[0] != '/' || len(in.Path) > maxPath || strings.ContainsAny(in.Path, "`{}?#"):
		v.errorf(at+".path", "must start with /, be at most %d bytes long and contain none of ` { } ? #", maxPath)
	}
	v.ingressRedirects(at+".redirect_from", in)
	v.ingressTLS(at, in)
	if in.Timeout < 0 {
		v.errorf(at+".timeout", "must not be negative, got %s", in.Timeout)
	}
	v.oneOf(at+".sticky", in.Sticky, "", StickyCookie, StickyIP)
	v.between(at+".canary", in.Canary, 0, 100, "%")
	v.ingressPort(at+".port", in)
}

func (v validation) ingressTLS(at string, in *Ingress) {
	switch in.TLS {
	case "", TLSOff:
	case TLSAuto:
		if len(in.Hosts) == 0 {
			v.errorf(at+".tls", `"auto" obtains a certificate for each host, so hosts must not be empty`)
		}
		hosts := in.allHosts()
		if i := slices.IndexFunc(hosts, func(host string) bool {
			name, _ := rule.ParseHost(host)
			return !Certifiable(host) && !CertifiableWildcard(name)
		}); i >= 0 {
			v.errorf(at+".tls", `"auto" cannot obtain a certificate for %q; list each host name, or set a certificate in the `+
				`agent configuration`, truncate(hosts[i], maxNameBytes))
		}
	default:
		v.errorf(at+".tls", `invalid value %q; use "auto" or "off", or omit it`, truncate(in.TLS, maxNameBytes))
	}
	if in.Redirect && in.TLS == TLSOff {
		v.errorf(at+".redirect", "cannot redirect to HTTPS when tls = %q", in.TLS)
	}
}

// Certifiable reports whether an ACME HTTP challenge can prove ownership of host. It cannot for wildcards and IP
// addresses.
func Certifiable(host string) bool {
	const longest = 253
	_, err := netip.ParseAddr(strings.Trim(host, "[]"))
	return err != nil && !strings.Contains(host, "*") && len(host) <= longest
}

func (v validation) ingressPort(at string, in *Ingress) {
	v.between(at, in.Port, 0, 1<<16-1, "")
	hasHTTPOptions := len(in.Hosts) > 0 || in.Path+in.TLS+in.Sticky != "" || in.Redirect || in.Timeout != 0 ||
		in.Canary != 0 || in.needsLevel7()
	if in.Port != 0 && hasHTTPOptions {
		v.errorf(at, "a TCP port cannot be combined with HTTP options; remove either port or the other attributes")
	}
	if in.Port == 80 || in.Port == 443 {
		v.errorf(at, "port %d is reserved for HTTP on every node; set hosts or path instead of port", in.Port)
	}
}

// routeKeys returns the host and path combinations, or the TCP port, that the block uses exclusively.
func (in *Ingress) routeKeys() (all []string) {
	if in.Port != 0 {
		return []string{portName(in.Port)}
	}
	path := "/" + strings.Trim(in.Path, "/")
	for _, host := range in.allHosts() {
		if name, err := rule.ParseHost(host); err == nil {
			all = append(all, name+path)
		}
	}
	if len(in.Hosts) == 0 {
		all = []string{path + " on all hosts"}
	}
	return all
}

// routeKeys returns the route keys of all ingress blocks of the job.
func (j *Job) routeKeys() (all []string) {
	for i := range j.TaskGroups {
		for _, s := range j.TaskGroups[i].sharedServices() {
			if s.Ingress != nil {
				all = append(all, s.Ingress.routeKeys()...)
			}
		}
	}
	return all
}

// uniqueRoutes rejects ingress blocks that match the same requests as another block of the job.
func (v validation) uniqueRoutes(j *Job) {
	serviceByKey := map[string]string{}
	check := func(v validation, services []Service) {
		for i := range services {
			if services[i].Ingress == nil || services[i].Ingress.hasOversizedHost() {
				continue
			}
			for _, key := range services[i].Ingress.routeKeys() {
				if other, duplicate := serviceByKey[key]; duplicate {
					v.errorf(fmt.Sprintf("service[%d].ingress", i), "%s is already routed to service %q", key, other)
				}
				serviceByKey[key] = truncate(services[i].Name, maxNameBytes)
			}
		}
	}
	for i := range j.TaskGroups {
		g := &j.TaskGroups[i]
		v.group, v.task = g.Name, ""
		check(v, g.Services)
		for k := range g.Tasks {
			v.task = g.Tasks[k].Name
			check(v, g.Tasks[k].Services)
		}
	}
}

// routes converts the block to routes. Each host gets a separate route, so that priorities are comparable.
func (in *Ingress) routes(since uint64) (out []Route) {
	if in.Port != 0 {
		return nil
	}
	path := strings.TrimRight(in.Path, "/")
	pathRule := fmt.Sprintf("(Path(`%s`) || PathPrefix(`%s/`))", path, path)
	r := Route{Timeout: in.Timeout, Sticky: in.Sticky, Canary: in.Canary, Since: since}
	switch in.TLS {
	case TLSOff:
		r.Entry = EntryHTTP
	case TLSAuto:
		r.Certificate = TLSAuto
	}
	add := func(text string, priority int, toFirstHost bool) {
		r.Rule = text
		r.Priority = cmp.Or(priority, len(text))
		if toFirstHost {
			r.Middlewares = in.redirectToFirstHost("")
		}
		if !in.Redirect {
			out = append(out, r)
			return
		}
		secure, plain := r, r
		secure.Entry, plain.Entry = EntryHTTPS, EntryHTTP
		plain.Middlewares = []Middleware{{Redirect: &RouteRedirect{Scheme: "https", Permanent: true}}}
		if toFirstHost {
			plain.Middlewares = in.redirectToFirstHost(EntryHTTPS)
		}
		out = append(out, secure, plain)
	}
	for i, host := range in.allHosts() {
		text, priority := "Host(`"+host+"`)", 0
		if strings.HasPrefix(host, "*") {
			priority = wildHostPriority
		}
		if path != "" {
			text += " && " + pathRule
		}
		add(text, priority, i >= len(in.Hosts))
	}
	switch {
	case len(in.Hosts) > 0:
	case path == "":
		add("PathPrefix(`/`)", anyHostPriority, false)
	default:
		add(pathRule, anyHostPriority, false)
	}
	return out
}

// servicesNamed returns the job's services with the given name. It is called for each service of a job, so it copies
// only those that it returns.
func (j *Job) servicesNamed(name string) (all []Service) {
	add := func(services []Service, task string) {
		for i := range services {
			if services[i].Name == name {
				all = append(all, services[i])
				all[len(all)-1].TaskName = cmp.Or(task, services[i].TaskName)
			}
		}
	}
	for i := range j.TaskGroups {
		g := &j.TaskGroups[i]
		add(g.Services, "")
		for k := range g.Tasks {
			add(g.Tasks[k].Services, g.Tasks[k].Name)
		}
	}
	return all
}

// distinctOffers returns one of the job's offers for each distinct set of tags, newest version first and canaries last.
func (s *Snapshot) distinctOffers(job string, offers []Offer) (all []*Offer) {
	var own []*Offer
	for i := range offers {
		if offers[i].JobID == job {
			own = append(own, &offers[i])
		}
	}
	slices.SortStableFunc(own, func(a, b *Offer) int {
		if a.Canary != b.Canary {
			return map[bool]int{true: 1, false: -1}[a.Canary]
		}
		return cmp.Compare(b.JobVersion, a.JobVersion)
	})
	known := map[string]bool{}
	for _, o := range own {
		if tags := strings.Join(s.tagsOf(o), "\n"); !known[tags] {
			known[tags] = true
			all = append(all, o)
		}
	}
	return all
}

// targetPort translates a node port from a Traefik tag to the corresponding port inside the allocation. It returns 0
// for the service's own port.
func (o *Offer) targetPort(port int) int {
	if p := o.Port(); port == 0 || p != nil && (port == p.HostPort || port == p.To) {
		return 0
	}
	for _, p := range o.Ports {
		if p.HostPort == port && p.AllocIP != "" && p.To > 0 {
			return p.To
		}
	}
	return port
}

// NetPort is a TCP port that every node forwards to a service.
type NetPort struct {
	Port   int // port on the nodes
	Listen int // Endpoint.Listen of the backends
}

// nodePorts returns the TCP ports that ingress blocks open for a service, in ascending order. While an update changes
// a block's port, the port with the most ready instances is used.
func (s *Snapshot) nodePorts(offers []Offer) (out []NetPort) {
	ready := map[NetPort]int{}
	for i := range offers {
		in := offers[i].Service.Ingress
		if in == nil || in.Port == 0 || !s.hasClaimed(offers[i].Namespace, offers[i].JobID, portName(in.Port)) {
			continue
		}
		p := NetPort{in.Port, offers[i].Listen()}
		if offers[i].Why == "" {
			ready[p]++
		}

		at, known := slices.BinarySearchFunc(out, p, func(a, b NetPort) int { return a.Port - b.Port })
		if !known {
			out = slices.Insert(out, at, p)
		} else if ready[p] > ready[out[at]] {
			out[at] = p
		}
	}
	return out
}

// staticPortKeys returns the job's static ports in the format of Ingress.routeKeys. No ingress block may use them.
func (j *Job) staticPortKeys() (all []string) {
	for i := range j.TaskGroups {
		for _, p := range j.TaskGroups[i].network().ReservedPorts {
			if p.HostNetwork == "" {
				all = append(all, portName(p.Value))
			}
		}
	}
	return all
}

// deniesIngress reports whether the network policy of any of the offers rejects external traffic.
func deniesIngress(offers []Offer) bool {
	return slices.ContainsFunc(offers, func(o Offer) bool {
		c := o.Group.Callers(o.Namespace)
		return c != nil && !c.Outside
	})
}

// ingressAllowed rejects an ingress block in a group whose network policy rejects external traffic.
func (v validation) ingressAllowed(at string, g *TaskGroup) {
	if from := g.AllowFrom(); len(from) > 0 && !slices.Contains(from, AllowIngress) {
		v.errorf(at, "network.allow_from does not allow ingress traffic; add %q to it", AllowIngress)
	}
}
