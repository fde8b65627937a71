package state

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/drover-io/drover/internal/rule"
)

// Ingress leads requests from outside to a service, through any node.
type Ingress struct {
	Hosts    []string      `json:",omitempty"` // that clients ask for, also *.example.com; none: any
	Path     string        `json:",omitempty"` // with all below it; of several that fit, the longest; "" is /
	TLS      string        `json:",omitempty"` // TLSOff, TLSAuto, or "" for both http and https
	Redirect bool          `json:",omitempty"` // from http to https
	Timeout  time.Duration `json:",omitempty"` // until an answer begins; 0: none
	Sticky   string        `json:",omitempty"` // StickyCookie or StickyIP
	Canary   int           `json:",omitempty"` // percent of the requests that canaries get; 0: as many as others
	Port     int           `json:",omitempty"` // TCP instead of HTTP, at this port of every node
}

// What a service wants of TLS.
const (
	TLSOff      = "off"      // it answers at http only
	TLSAuto     = "auto"     // the cluster orders its certificates
	TLSResolver = "resolver" // of Traefik's tags: the same, if the servers' configuration has ingress.acme
)

const (
	maxHosts = 100
	maxPath  = 512
	// Blocks that name no host, or a part of one, come after all that name it.
	anyHostPriority  = 1
	wildHostPriority = 2
)

func (v validation) ingress(at string, in *Ingress) {
	v.atMost(at+".hosts", len(in.Hosts), maxHosts)
	for _, host := range in.Hosts[:min(len(in.Hosts), maxHosts)] {
		if _, err := rule.Host(host); err != nil {
			v.refuse(at+".hosts", "%v", err)
		}
	}
	switch {
	case in.Path == "":
	case in.Path[0] != '/' || len(in.Path) > maxPath || strings.ContainsAny(in.Path, "`{}?#"):
		v.refuse(at+".path", "must begin with /, have at most %d bytes and none of ` { } ? #", maxPath)
	}
	v.ingressTLS(at, in)
	if in.Timeout < 0 {
		v.refuse(at+".timeout", "must not be negative, is %s", in.Timeout)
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
			v.refuse(at+".tls", `"auto" orders a certificate for each of hosts: name some`)
		}
		if i := slices.IndexFunc(in.Hosts, func(host string) bool { return !Certifiable(host) }); i >= 0 {
			v.refuse(at+".tls", `"auto" cannot order a certificate for %q: name each host, or a certificate in the `+
				`configuration of the agents`, truncate(in.Hosts[i], maxNameBytes))
		}
	default:
		v.refuse(at+".tls", `may not be %q; leave it out, or write "auto" or "off"`, truncate(in.TLS, maxNameBytes))
	}
	if in.Redirect && in.TLS == TLSOff {
		v.refuse(at+".redirect", "leads to https, which tls = %q turns off", in.TLS)
	}
}

// Certifiable reports whether answering at a host proves who has it: not so for *.example.com, and for addresses.
func Certifiable(host string) bool {
	const longest = 253
	_, err := netip.ParseAddr(strings.Trim(host, "[]"))
	return err != nil && !strings.Contains(host, "*") && len(host) <= longest
}

func (v validation) ingressPort(at string, in *Ingress) {
	v.between(at, in.Port, 0, 1<<16-1, "")
	more := len(in.Hosts) > 0 || in.Path+in.TLS+in.Sticky != "" || in.Redirect || in.Timeout != 0 || in.Canary != 0
	if in.Port != 0 && more {
		v.refuse(at, "is for TCP, where nothing but a port is known: leave out all others, or port")
	}
	if in.Port == 80 || in.Port == 443 {
		v.refuse(at, "%d is for HTTP on every node: write hosts or a path instead of a port", in.Port)
	}
}

// holds are the hosts and paths, or the port, that no other block may have.
func (in *Ingress) holds() (all []string) {
	if in.Port != 0 {
		return []string{portName(in.Port)}
	}
	path := "/" + strings.Trim(in.Path, "/")
	for _, host := range in.Hosts {
		if name, err := rule.Host(host); err == nil {
			all = append(all, name+path)
		}
	}
	if len(in.Hosts) == 0 {
		all = []string{path + " of all hosts"}
	}
	return all
}

// holds is what the blocks of a job hold.
func (j *Job) holds() (all []string) {
	for i := range j.TaskGroups {
		for _, s := range j.TaskGroups[i].AllServices() {
			if s.Ingress != nil {
				all = append(all, s.Ingress.holds()...)
			}
		}
	}
	return all
}

// heldOnce refuses services that want the requests of another one of the job.
func (v validation) heldOnce(j *Job) {
	by := map[string]string{}
	check := func(v validation, services []Service) {
		for i := range services {
			if services[i].Ingress == nil {
				continue
			}
			for _, held := range services[i].Ingress.holds() {
				if other, twice := by[held]; twice {
					v.refuse(fmt.Sprintf("service[%d].ingress", i), "%s leads to service %q already", held, other)
				}
				by[held] = truncate(services[i].Name, maxNameBytes)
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

// routes are what the block comes down to: one for each host, so that their priorities compare.
func (in *Ingress) routes(since uint64) (out []Route) {
	if in.Port != 0 {
		return nil
	}
	path := strings.TrimRight(in.Path, "/")
	below := fmt.Sprintf("(Path(`%s`) || PathPrefix(`%s/`))", path, path)
	r := Route{Timeout: in.Timeout, Sticky: in.Sticky, Canary: in.Canary, Since: since}
	switch in.TLS {
	case TLSOff:
		r.Entry = EntryHTTP
	case TLSAuto:
		r.Certificate = TLSAuto
	}
	add := func(text string, priority int) {
		r.Rule = text
		r.Priority = cmp.Or(priority, len(text))
		if !in.Redirect {
			out = append(out, r)
			return
		}
		secure, plain := r, r
		secure.Entry, plain.Entry = EntryHTTPS, EntryHTTP
		plain.Middlewares = []Middleware{{Redirect: &RouteRedirect{Scheme: "https", Permanent: true}}}
		out = append(out, secure, plain)
	}
	for _, host := range in.Hosts {
		text, priority := "Host(`"+host+"`)", 0
		if strings.HasPrefix(host, "*") {
			priority = wildHostPriority
		}
		if path != "" {
			text += " && " + below
		}
		add(text, priority)
	}
	switch {
	case len(in.Hosts) > 0:
	case path == "":
		add("PathPrefix(`/`)", anyHostPriority)
	default:
		add(below, anyHostPriority)
	}
	return out
}

// servicesNamed is called for each service of a job, so it copies only those that it returns.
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

// differing are allocations of a job that have different tags: first those of its newest version, but canaries last.
func (s *Snapshot) differing(job string, offers []Offer) (all []*Offer) {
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

// inside is the port at which the allocation itself has what a tag says of a port, which Traefik would ask for at the
// node; 0 for that of the service.
func (o *Offer) inside(port int) int {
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

// NetPort is a port of every node that leads to a service.
type NetPort struct {
	Port   int // of the nodes
	Listen int // Endpoint.Listen of those who answer there
}

// nodePorts are the ports that ingress blocks open for a service, ascending.
func (s *Snapshot) nodePorts(offers []Offer) (out []NetPort) {
	for i := range offers {
		in := offers[i].Service.Ingress
		if in == nil || in.Port == 0 || !s.hasClaimed(offers[i].Namespace, offers[i].JobID, portName(in.Port)) {
			continue
		}
		p := NetPort{in.Port, offers[i].Listen()}
		at, known := slices.BinarySearchFunc(out, p, func(a, b NetPort) int { return a.Port - b.Port })
		if !known {
			out = slices.Insert(out, at, p)
		}
	}
	return out
}

// pinned are the ports that the job has for itself on its nodes, in the words of Ingress.holds: no block may lead them
// elsewhere.
func (j *Job) pinned() (all []string) {
	for i := range j.TaskGroups {
		for _, p := range j.TaskGroups[i].network().ReservedPorts {
			if p.HostNetwork == "" {
				all = append(all, portName(p.Value))
			}
		}
	}
	return all
}

// closed reports whether somebody who serves lets nobody in from outside.
func closed(offers []Offer) bool {
	return slices.ContainsFunc(offers, func(o Offer) bool {
		c := o.Group.Callers(o.Namespace)
		return c != nil && !c.Outside
	})
}

// open refuses ingress blocks of a group that lets nobody in from outside.
func (v validation) open(at string, g *TaskGroup) {
	if from := g.AllowFrom(); len(from) > 0 && !slices.Contains(from, AllowIngress) {
		v.refuse(at, "network.allow_from lets nobody in from outside: add %q to it", AllowIngress)
	}
}
