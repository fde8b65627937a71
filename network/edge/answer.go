package edge

import (
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"github.com/miekg/dns"

	"github.com/drover-io/drover/state"
)

// Domain is below what every name of the cluster is: SERVICE.NAMESPACE.drover.internal. The domain .internal belongs to
// private networks for good.
const Domain = "drover.internal"

// Seconds that answers may be kept. A service's address is its own for good, its pods come and go, and a name that is
// not there yet may be there in a moment.
const (
	serviceTTL = 5
	podTTL     = 1
	noneTTL    = 1
)

const defaultNamespace = "default"

// otherDomains are those under which programs written for Nomad and Consul ask.
var otherDomains = []string{".service.consul", ".service.nomad"}

// nodeDomain is where Consul has the names of machines. There are none here, and who asks further waits for nothing.
const nodeDomain = ".node.consul"

// Zone answers questions for the cluster's names from one table. Nothing in it changes.
type Zone struct {
	table    *state.NetTable
	direct   bool
	services map[string]*state.NetService // by name.namespace in lower case
	spaces   map[string]bool              // the namespaces that have services
	aliases  map[aliasKey][]*state.NetAliases
}

// NewZone reads a table. direct says that this node's kernel leads no connections to services and pods: names then mean
// the nodes where allocations serve at the node's own address.
func NewZone(table *state.NetTable, direct bool) *Zone {
	z := &Zone{table: table, direct: direct, services: make(map[string]*state.NetService, len(table.Services)),
		spaces: map[string]bool{}, aliases: indexAliases(table)}
	for i := range table.Services {
		s := &table.Services[i]
		z.services[strings.ToLower(s.Name+"."+s.Namespace)] = s
		z.spaces[strings.ToLower(s.Namespace)] = true
	}
	return z
}

// Answer is what there is to say to a question.
type Answer struct {
	Rcode   int // dns.RcodeSuccess without Records: the name exists, but has none of the type
	Records []dns.RR
	Extra   []dns.RR // addresses of the names in Records
}

// Answer answers somebody in a namespace; "" is somebody of whom that is not known. ours is false for names that the
// machine's own resolvers may know.
func (z *Zone) Answer(q dns.Question, namespace string) (a Answer, ours bool) {
	name := strings.TrimSuffix(strings.ToLower(q.Name), ".")
	if addr, ok := reversed(name); ok && z.table.Range.Contains(addr) {
		return z.whose(q, addr), true
	}
	if namespace == "" {
		namespace = defaultNamespace
	}
	namespace = strings.ToLower(namespace)
	if t, found := z.target(name, namespace); found {
		return z.records(q, t), true
	}
	inner, ours := cutDomain(name)
	if !ours {
		return Answer{Rcode: dns.RcodeNameError}, strings.HasSuffix(name, nodeDomain)
	}
	inner, space := cutLast(inner)
	if inner == "" && (space == "" || z.spaces[space]) { // there are names below, which "no such name" would deny
		return Answer{}, true
	}
	return Answer{Rcode: dns.RcodeNameError}, true
}

// cutDomain takes our domain off a name.
func cutDomain(name string) (inner string, ours bool) {
	if name == Domain {
		return "", true
	}
	return strings.CutSuffix(name, "."+Domain)
}

// cutLast takes the last label off a name.
func cutLast(name string) (rest, last string) {
	i := strings.LastIndexByte(name, '.')
	return name[:max(i, 0)], name[i+1:]
}

// withoutOther takes Nomad's or Consul's domain off a name. other is false for a name without.
func withoutOther(name string) (inner string, other bool) {
	for _, d := range otherDomains {
		if inner, ok := strings.CutSuffix(name, d); ok {
			return inner, true
		}
	}
	return name, false
}

// target is what a name means.
type target struct {
	service *state.NetService
	pods    []state.Endpoint // instead of the service's own address
}

// target finds what a name means to somebody in a namespace.
func (z *Zone) target(name, namespace string) (target, bool) {
	inner, ours := cutDomain(name)
	if !ours {
		return z.foreign(name, namespace)
	}
	inner, space := cutLast(inner)
	if inner, other := withoutOther(inner); other {
		return z.findTagged(inner, space)
	}
	return z.find(inner, space)
}

// foreign finds names that others may have, too; what we do not know is theirs. Consul has no namespaces, so programs
// written for it mean all: we look in the asker's first. Short names are for programs that do not look into search
// domains, and for musl, which looks there only for names without a dot.
func (z *Zone) foreign(name, namespace string) (target, bool) {
	if inner, other := withoutOther(name); other {
		t, found := z.findTagged(inner, namespace)
		if !found {
			t, found = z.findTagged(inner, defaultNamespace)
		}
		return t, found
	}
	if t, found := z.find(name, namespace); found {
		return t, true
	}
	inner, space := cutLast(name)
	return z.find(inner, space)
}

// findTagged looks for what find does, and for primary.db and _db._primary: the allocations of db that have the tag
// primary. Only Consul's names say tags: web.prod is the service of a namespace.
func (z *Zone) findTagged(name, namespace string) (target, bool) {
	if t, found := z.find(name, namespace); found {
		return t, true
	}
	tag, service := cutLast(name)
	if first, second, both := strings.Cut(name, "._"); both && strings.HasPrefix(first, "_") {
		tag, service = second, first[1:]
	}
	s := z.services[service+"."+namespace]
	if s == nil || tag == "" {
		return target{}, false
	}
	pods := []state.Endpoint{}
	for _, e := range s.Endpoints {
		if slices.ContainsFunc(strings.Split(e.Tags, "\n"), func(t string) bool { return strings.EqualFold(t, tag) }) {
			pods = append(pods, e)
		}
	}
	return target{s, pods}, true
}

// find looks for web, pods.web, 0.web, 10-64-2-1.web and _web._tcp in a namespace.
func (z *Zone) find(name, namespace string) (target, bool) {
	if strings.HasPrefix(name, "_") { // RFC 2782
		for _, proto := range []string{"._tcp", "._udp"} {
			name = strings.TrimSuffix(name, proto)
		}
		name = name[1:]
	}
	if s := z.services[name+"."+namespace]; s != nil {
		return target{service: s}, true
	}
	which, name, _ := strings.Cut(name, ".")
	s := z.services[name+"."+namespace]
	if s == nil {
		return target{}, false
	}
	if which == "pods" {
		return target{s, append([]state.Endpoint{}, s.Endpoints...)}, true
	}
	var pods []state.Endpoint
	addr := undashed(which)
	for _, e := range s.Endpoints {
		if addr.IsValid() && z.addr(e) == addr || which == strconv.Itoa(e.Index) {
			pods = append(pods, e)
		}
	}
	return target{s, pods}, pods != nil
}

// records are those of a target that a question wants.
func (z *Zone) records(q dns.Question, t target) Answer {
	switch q.Qtype {
	case dns.TypeA, dns.TypeAAAA, dns.TypeANY:
		return Answer{Records: z.addresses(q.Name, q.Qtype, t)}
	case dns.TypeSRV:
		return z.places(q.Name, t)
	}
	return Answer{}
}

// addresses are the service's own, or those of pods.
func (z *Zone) addresses(name string, kind uint16, t target) (rrs []dns.RR) {
	if t.pods == nil && !z.direct {
		return address(name, kind, z.serviceAddr(t.service), serviceTTL)
	}
	if t.pods == nil {
		t.pods = t.service.Endpoints
	}
	var seen []netip.Addr
	for _, e := range t.pods {
		if addr := z.addr(e); addr.IsValid() && !slices.Contains(seen, addr) {
			seen = append(seen, addr)
			rrs = append(rrs, address(name, kind, addr, podTTL)...)
		}
	}
	return rrs
}

// places say at which ports a service, or each of its pods, is.
func (z *Zone) places(name string, t target) (a Answer) {
	host := t.service.Name + "." + t.service.Namespace + "." + Domain + "."
	add := func(host string, port, weight int, addr netip.Addr, ttl uint32) {
		a.Records = append(a.Records, &dns.SRV{Hdr: header(name, dns.TypeSRV, ttl), Port: uint16(port),
			Priority: 1, Weight: uint16(weight), Target: host})
		a.Extra = append(a.Extra, address(host, dns.TypeANY, addr, ttl)...)
	}
	if t.pods == nil && !z.direct {
		var ports []int
		for _, e := range t.service.Endpoints {
			if !slices.Contains(ports, e.Listen) {
				ports = append(ports, e.Listen)
				add(host, e.Listen, 1, z.serviceAddr(t.service), serviceTTL)
			}
		}
		return a
	}
	if t.pods == nil {
		t.pods = t.service.Endpoints
	}
	for _, e := range t.pods {
		if addr := z.addr(e); addr.IsValid() {
			add(dashed(addr)+"."+host, e.Port, max(e.Weight, 1), addr, podTTL)
		}
	}
	return a
}

func (z *Zone) serviceAddr(s *state.NetService) netip.Addr {
	return state.ServiceAddr(z.table.Range, s.Number)
}

// addr is where an endpoint is reached from this node; the zero Addr for nowhere.
func (z *Zone) addr(e state.Endpoint) netip.Addr {
	if e.Slot > 0 {
		if z.direct {
			return netip.Addr{}
		}
		return state.PodAddr(z.table.Range, e.Node, e.Slot)
	}
	i, found := slices.BinarySearchFunc(z.table.Nodes, e.Node, func(n state.NetNode, number int) int {
		return n.Number - number
	})
	if !found {
		return netip.Addr{}
	}
	return z.table.Nodes[i].HostIP
}

// whose names the owner of an address of the range, for programs that log or check who connects. They would wait for
// the machine's resolvers otherwise.
func (z *Zone) whose(q dns.Question, addr netip.Addr) Answer {
	for i := range z.table.Services {
		s := &z.table.Services[i]
		name := s.Name + "." + s.Namespace + "." + Domain + "."
		if z.serviceAddr(s) != addr {
			j := slices.IndexFunc(s.Endpoints, func(e state.Endpoint) bool { return e.Slot > 0 && z.addr(e) == addr })
			if j < 0 {
				continue
			}
			name = strconv.Itoa(s.Endpoints[j].Index) + "." + name
		}
		if q.Qtype != dns.TypePTR && q.Qtype != dns.TypeANY {
			return Answer{}
		}
		return Answer{Records: []dns.RR{&dns.PTR{Hdr: header(q.Name, dns.TypePTR, podTTL), Ptr: name}}}
	}
	return Answer{Rcode: dns.RcodeNameError}
}

// reversed reads 1.2.64.10.in-addr.arpa.
func reversed(name string) (netip.Addr, bool) {
	text, ok := strings.CutSuffix(name, ".in-addr.arpa")
	if !ok {
		return netip.Addr{}, false
	}
	labels := strings.Split(text, ".")
	slices.Reverse(labels)
	addr, err := netip.ParseAddr(strings.Join(labels, "."))
	return addr, err == nil && addr.Is4()
}

// dashed is an address as a label of a name.
func dashed(addr netip.Addr) string {
	return strings.NewReplacer(".", "-", ":", "-").Replace(addr.String())
}

// undashed reads what dashed wrote; the zero Addr is anything else.
func undashed(label string) netip.Addr {
	for _, dot := range []string{".", ":"} {
		if addr, err := netip.ParseAddr(strings.ReplaceAll(label, "-", dot)); err == nil {
			return addr
		}
	}
	return netip.Addr{}
}

func header(name string, kind uint16, ttl uint32) dns.RR_Header {
	return dns.RR_Header{Name: name, Rrtype: kind, Class: dns.ClassINET, Ttl: ttl}
}

// address is the record of an address, if it is of a kind.
func address(name string, kind uint16, addr netip.Addr, ttl uint32) []dns.RR {
	switch {
	case addr.Is4() && kind != dns.TypeAAAA:
		return []dns.RR{&dns.A{Hdr: header(name, dns.TypeA, ttl), A: addr.AsSlice()}}
	case addr.Is6() && kind != dns.TypeA:
		return []dns.RR{&dns.AAAA{Hdr: header(name, dns.TypeAAAA, ttl), AAAA: addr.AsSlice()}}
	}
	return nil
}

// denial says how long "there is none" may be kept, which programs and other resolvers want to know.
func denial() dns.RR {
	return &dns.SOA{Hdr: header(Domain+".", dns.TypeSOA, noneTTL), Ns: "ns." + Domain + ".",
		Mbox: "root." + Domain + ".", Serial: 1, Refresh: 60, Retry: 60, Expire: 60, Minttl: noneTTL}
}
