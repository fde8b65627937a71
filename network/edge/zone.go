package edge

import (
	"cmp"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"github.com/miekg/dns"

	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/status/netview"
)

// Domain is the DNS domain of the cluster. Services are named SERVICE.NAMESPACE.drover.internal. The top-level domain
// .internal is permanently reserved for private networks.
const Domain = "drover.internal"

// TTLs in seconds. A service's address never changes, whereas its pods change often and a missing name may be
// registered at any moment.
const (
	serviceTTL  = 5
	podTTL      = 1
	negativeTTL = 1
)

const defaultNamespace = "default"

// compatDomains are the domains that programs written for Consul and Nomad query.
var compatDomains = []string{".service.consul", ".service.nomad"}

// nodeDomain is Consul's domain for nodes. Queries for unknown names in it get NXDOMAIN immediately, because forwarding
// them would only add delay.
const nodeDomain = ".node.consul"

// withoutDatacenter removes the datacenter from Consul's names, such as web.service.dc1.consul. A service has the same
// address in all datacenters.
func withoutDatacenter(name string) string {
	inner, isConsul := strings.CutSuffix(name, ".consul")
	inner, last := cutLastLabel(inner)
	if isConsul && last != "service" && last != "node" &&
		(strings.HasSuffix(inner, ".service") || strings.HasSuffix(inner, ".node")) {
		return inner + ".consul"
	}
	return name
}

// Zone answers DNS queries for the cluster's names from one table. It is immutable.
type Zone struct {
	table      *state.NetTable
	direct     bool
	services   map[string]int      // indexes into table.Services, by lower-case name, a slash and the namespace
	namespaces map[string][]string // the namespaces that have services, by lower-case name
	aliases    map[aliasKey][]*state.NetAliases
	projects   projectIndex
}

// NewZone returns the zone of a table. direct means that this node has no pod network. Names then resolve to the
// addresses of the nodes on which allocations use the host network.
func NewZone(table *state.NetTable, direct bool) *Zone {
	z := &Zone{table: table, direct: direct, services: make(map[string]int, len(table.Services)),
		namespaces: map[string][]string{}, aliases: indexAliases(table), projects: indexProjects(table)}
	for i := range table.Services {
		s := &table.Services[i]
		z.services[strings.ToLower(s.Name)+"/"+s.Namespace] = i
		if lower := strings.ToLower(s.Namespace); !slices.Contains(z.namespaces[lower], s.Namespace) {
			z.namespaces[lower] = append(z.namespaces[lower], s.Namespace)
		}
	}

	for _, variants := range z.namespaces { // the one in lower case comes first
		slices.Sort(variants)
		slices.Reverse(variants)
	}
	return z
}

// with returns the zone of a later table. It indexes the names again only if services were added or removed.
func (z *Zone) with(table *state.NetTable, direct bool) *Zone {
	next := *z
	next.table, next.direct = table, direct
	sameAliases := true
	for before, after := range netview.ChangedServices(z.table.Services, table.Services) {
		if before == nil || after == nil {
			return NewZone(table, direct)
		}
		sameAliases = sameAliases && netview.SameSlice(before.Aliases, after.Aliases)
	}
	if !sameAliases {
		next.aliases, next.projects = indexAliases(table), indexProjects(table)
	}
	return &next
}

// service returns the service with a lower-case name, or nil.
func (z *Zone) service(name, namespace string) *state.NetService {
	if i, found := z.services[name+"/"+namespace]; found {
		return &z.table.Services[i]
	}
	return nil
}

// Answer is the result of a DNS query.
type Answer struct {
	Rcode   int // dns.RcodeSuccess without Records means that the name has no records of this type
	Records []dns.RR
	Extra   []dns.RR // addresses of the names in Records
}

// Answer answers a query from a client in the given namespace, which is "" if it is unknown. authoritative is false if
// the query should be forwarded to the machine's resolvers.
func (z *Zone) Answer(q dns.Question, namespace string) (a Answer, authoritative bool) {
	name := withoutDatacenter(strings.TrimSuffix(strings.ToLower(q.Name), "."))
	if node, ok := strings.CutSuffix(name, nodeDomain); ok {
		return z.nodeLookup(q, node), true
	}
	if addr, ok := parseReverseName(name); ok && z.table.Range.Contains(addr) {
		return z.reverseLookup(q, addr), true
	}
	if t, found := z.lookup(name, namespace); found {
		return z.records(q, t), true
	}
	if a, found := z.answerClusterLocal(q, name, namespace); found {
		return a, true
	}
	inner, authoritative := cutDomain(name)
	if !authoritative {
		return Answer{Rcode: dns.RcodeNameError}, false
	}
	inner, ns := cutLastLabel(inner)
	hasNames := ns == "" || z.namespaces[ns] != nil || name == shortDomain
	if inner == "" && hasNames { // NXDOMAIN would also deny the names below this one
		return Answer{}, true
	}
	return Answer{Rcode: dns.RcodeNameError}, true
}

// nodeLookup answers a query for the address of a node.
func (z *Zone) nodeLookup(q dns.Question, node string) Answer {
	i := slices.IndexFunc(z.table.Nodes, func(n state.NetNode) bool { return strings.EqualFold(n.Name, node) })
	switch {
	case i < 0:
		return Answer{Rcode: dns.RcodeNameError}
	case q.Qtype != dns.TypeA && q.Qtype != dns.TypeAAAA && q.Qtype != dns.TypeANY:
		return Answer{}
	}
	addr := z.addr(state.Endpoint{Node: z.table.Nodes[i].Number})
	return Answer{Records: addressRecord(q.Name, q.Qtype, addr, serviceTTL)}
}

// cutDomain removes the cluster's domain from a name, and reports whether the name was in that domain.
func cutDomain(name string) (inner string, found bool) {
	if name == Domain {
		return "", true
	}
	return strings.CutSuffix(name, "."+Domain)
}

// cutLastLabel splits the last label off a name.
func cutLastLabel(name string) (rest, last string) {
	i := strings.LastIndexByte(name, '.')
	return name[:max(i, 0)], name[i+1:]
}

// cutCompatDomain removes Consul's or Nomad's domain from a name, and reports whether the name was in one of them.
func cutCompatDomain(name string) (inner string, found bool) {
	if inner, ok := strings.CutSuffix(name, ".virtual.consul"); ok { // used with a transparent proxy
		return inner, true
	}
	for _, d := range compatDomains {
		if inner, ok := strings.CutSuffix(name, d); ok {
			return inner, true
		}
	}
	return name, false
}

// target is what a name resolves to.
type target struct {
	service *state.NetService
	pods    []state.Endpoint // if not nil, used instead of the service's address

	absent     bool // the name does not exist at the moment
	kubernetes bool // the name is in the domain of Kubernetes
	onePort    bool // service is a copy with only the endpoints of one port
}

// findTagged is like find, but also resolves primary.db and _db._primary to the allocations of db that have the tag
// primary. Only Consul-style names can contain tags, because elsewhere web.prod means the service web in the namespace
// prod.
func (z *Zone) findTagged(name, namespace string) (target, bool) {
	if t, found := z.find(name, namespace); found {
		return t, true
	}
	tag, service := cutLastLabel(name)
	if first, second, found := strings.Cut(name, "._"); found && strings.HasPrefix(first, "_") {
		tag, service = second, first[1:]
	}
	s := z.service(service, namespace)
	if s == nil || tag == "" {
		return target{}, false
	}
	pods := []state.Endpoint{}
	for _, e := range s.Endpoints {
		if slices.ContainsFunc(strings.Split(e.Tags, "\n"), func(t string) bool { return strings.EqualFold(t, tag) }) {
			pods = append(pods, e)
		}
	}
	return target{service: s, pods: pods}, true
}

// find resolves names of the forms web, pods.web, 0.web, 10-64-2-1.web, HOSTNAME.web, _web._tcp and _http._tcp.web in a
// namespace.
func (z *Zone) find(name, namespace string) (target, bool) {
	if strings.HasPrefix(name, "_") { // RFC 2782
		if t, found := z.findPort(name, namespace); found {
			return t, true
		}
		for _, proto := range []string{"._tcp", "._udp"} {
			name = strings.TrimSuffix(name, proto)
		}
		name = name[1:]
	}
	if s := z.service(name, namespace); s != nil {
		return serviceTarget(s), true
	}
	if t, found := z.findMember(name, namespace); found {
		return t, true
	}

	label, name, _ := strings.Cut(name, ".")
	s := z.service(name, namespace)
	if s == nil {
		return target{}, false
	}
	if label == "pods" {
		return target{service: s, pods: append([]state.Endpoint{}, s.Endpoints...)}, true
	}
	addr := labelToAddr(label)
	named := func(e state.Endpoint) bool {
		return addr.IsValid() && z.addr(e) == addr || label == strconv.Itoa(e.Index)
	}
	pods := selectMembers(s, named)
	if pods == nil {
		pods = unreadyMembers(s, named)
	}
	return target{service: s, pods: pods}, pods != nil
}

// unreadyMembers returns the matching allocations of ordered groups that are not ready. Their names resolve all the
// same, because the members of a cluster must find each other to become ready.
func unreadyMembers(s *state.NetService, match func(state.Endpoint) bool) (pods []state.Endpoint) {
	if s.Catalog == nil {
		return nil
	}
	for _, e := range s.Catalog.Unready {
		if detailsOf(s, e).Ordered && match(e) {
			pods = append(pods, e)
		}
	}
	return pods
}

// records returns the records of a target that have the queried type.
func (z *Zone) records(q dns.Question, t target) Answer {
	if t.absent {
		return Answer{Rcode: dns.RcodeNameError}
	}

	switch q.Qtype {
	case dns.TypeA, dns.TypeAAAA, dns.TypeANY:
		return Answer{Records: z.addresses(q.Name, q.Qtype, t)}
	case dns.TypeSRV:
		if isOfPods(t.service) {
			return withEqualShares(z.srvRecords(q.Name, t))
		}
		return z.srvRecords(q.Name, t)
	}
	return Answer{}
}

// addresses returns the A and AAAA records of a service or of its pods.
func (z *Zone) addresses(name string, qtype uint16, t target) (rrs []dns.RR) {
	if t.pods == nil && !z.direct {
		return addressRecord(name, qtype, z.serviceAddr(t.service), serviceTTL)
	}
	if t.pods == nil {
		t.pods = t.service.Endpoints
	}
	var seen []netip.Addr
	for _, e := range z.table.Reachable(t.pods, nil) {
		if addr := z.addr(e); addr.IsValid() && !slices.Contains(seen, addr) {
			seen = append(seen, addr)
			rrs = append(rrs, addressRecord(name, qtype, addr, podTTL)...)
		}
	}
	return rrs
}

// srvRecords returns the SRV records of a service or of its pods.
func (z *Zone) srvRecords(name string, t target) (a Answer) {
	host := t.host()
	add := func(host string, port, weight int, addr netip.Addr, ttl uint32) {
		a.Records = append(a.Records, &dns.SRV{Hdr: header(name, dns.TypeSRV, ttl), Port: uint16(port),
			Priority: 1, Weight: uint16(weight), Target: host})
		a.Extra = append(a.Extra, addressRecord(host, dns.TypeANY, addr, ttl)...)
	}
	if t.pods == nil && !z.direct {
		var ports []int
		addPort := func(port int) {
			if !slices.Contains(ports, port) {
				ports = append(ports, port)
				add(host, port, 1, z.serviceAddr(t.service), serviceTTL)
			}
		}
		for _, e := range t.service.Endpoints {
			addPort(e.Listen)
		}
		for _, p := range cmp.Or(t.service.Catalog, &state.NetCatalog{}).Ports {
			addPort(p.Listen)
		}
		for _, f := range z.table.Regions.FailoversOf(t.service.Key()) {
			if len(f.Regions) > 0 && !t.onePort {
				addPort(f.Port)
			}
		}
		return a
	}
	if t.pods == nil {
		t.pods = t.service.Endpoints
	}
	seen := map[netip.AddrPort]bool{} // several blocks may have the same port
	for _, e := range z.table.Reachable(t.pods, nil) {
		addr := z.addr(e)
		if at := netip.AddrPortFrom(addr, uint16(e.Port)); at.IsValid() && !seen[at] {
			seen[at] = true
			add(z.endpointName(e)+"."+host, e.Port, max(e.Weight, 1), addr, podTTL)
		}
	}
	return a
}

func (z *Zone) serviceAddr(s *state.NetService) netip.Addr {
	return state.ServiceAddr(z.table.Range, s.Number)
}

// addr returns the address at which this node reaches an endpoint, or the zero Addr if it cannot.
func (z *Zone) addr(e state.Endpoint) netip.Addr {
	if z.direct && (e.Slot > 0 || z.table.Tunnels(e.Node)) {
		return netip.Addr{}
	}
	return z.table.Addr(e.Node, e.Slot)
}

// reverseLookup answers a PTR query for an address in the range. Programs that log or check their clients' names would
// otherwise wait for the machine's resolvers.
func (z *Zone) reverseLookup(q dns.Question, addr netip.Addr) (a Answer) {
	names := append(z.reverseNames(addr), z.reverseNamesOfPods(addr)...)
	if len(names) == 0 {
		return Answer{Rcode: dns.RcodeNameError}
	}

	if q.Qtype == dns.TypePTR || q.Qtype == dns.TypeANY {
		for _, name := range names {
			a.Records = append(a.Records, &dns.PTR{Hdr: header(q.Name, dns.TypePTR, podTTL), Ptr: name})
		}
	}
	return a
}

// reverseNames returns at most one name for an address. It ignores the services of pods.
func (z *Zone) reverseNames(addr netip.Addr) []string {
	for i := range z.table.Services {
		s := &z.table.Services[i]
		if isOfPods(s) {
			continue
		}

		name := s.Name + "." + s.Namespace + "." + Domain + "."
		if z.serviceAddr(s) != addr {
			owns := func(e state.Endpoint) bool { return e.Slot > 0 && z.addr(e) == addr }
			pods := s.Endpoints
			if !slices.ContainsFunc(pods, owns) {
				pods = unreadyMembers(s, owns)
			}
			j := slices.IndexFunc(pods, owns)
			if j < 0 {
				continue
			}
			name = cmp.Or(z.fullHostname(addr), strconv.Itoa(pods[j].Index)+"."+name)
		}
		return []string{name}
	}
	return nil
}

// parseReverseName parses a name such as 1.2.64.10.in-addr.arpa.
func parseReverseName(name string) (netip.Addr, bool) {
	text, ok := strings.CutSuffix(name, ".in-addr.arpa")
	if !ok {
		return netip.Addr{}, false
	}
	labels := strings.Split(text, ".")
	slices.Reverse(labels)
	addr, err := netip.ParseAddr(strings.Join(labels, "."))
	return addr, err == nil && addr.Is4()
}

// addrToLabel formats an address as a DNS label.
func addrToLabel(addr netip.Addr) string {
	return strings.NewReplacer(".", "-", ":", "-").Replace(addr.String())
}

// labelToAddr is the inverse of addrToLabel. It returns the zero Addr for any other label.
func labelToAddr(label string) netip.Addr {
	for _, dot := range []string{".", ":"} {
		if addr, err := netip.ParseAddr(strings.ReplaceAll(label, "-", dot)); err == nil {
			return addr
		}
	}
	return netip.Addr{}
}

func header(name string, qtype uint16, ttl uint32) dns.RR_Header {
	return dns.RR_Header{Name: name, Rrtype: qtype, Class: dns.ClassINET, Ttl: ttl}
}

// addressRecord returns the A or AAAA record for addr, or nil if addr does not match the query type.
func addressRecord(name string, qtype uint16, addr netip.Addr, ttl uint32) []dns.RR {
	switch {
	case addr.Is4() && qtype != dns.TypeAAAA:
		return []dns.RR{&dns.A{Hdr: header(name, dns.TypeA, ttl), A: addr.AsSlice()}}
	case addr.Is6() && qtype != dns.TypeA:
		return []dns.RR{&dns.AAAA{Hdr: header(name, dns.TypeAAAA, ttl), AAAA: addr.AsSlice()}}
	}
	return nil
}

// negativeSOA returns the SOA record that tells resolvers how long they may cache a negative response.
func negativeSOA() dns.RR {
	return &dns.SOA{Hdr: header(Domain+".", dns.TypeSOA, negativeTTL), Ns: "ns." + Domain + ".",
		Mbox: "root." + Domain + ".", Serial: 1, Refresh: 60, Retry: 60, Expire: 60, Minttl: negativeTTL}
}
