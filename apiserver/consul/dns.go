package consul

import (
	"context"
	"encoding/hex"
	"math/rand/v2"
	"net"
	"net/http"
	"net/netip"
	"slices"
	"strings"

	"github.com/miekg/dns"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/internal/panics"
)

const (
	domain = "consul."
	// maxUDP limits a UDP response regardless of the client's buffer. HAProxy accepts this size and cannot use TCP.
	maxUDP = 8192
)

// ServeDNS responds to a query for a name under consul. It never forwards a query.
func (s *Server) ServeDNS(w dns.ResponseWriter, r *dns.Msg) {
	defer s.cfg.Panics.Recover(panics.API)
	m := s.resolve(r, addrOf(w.RemoteAddr().String()))
	size := dns.MinMsgSize
	if opt := r.IsEdns0(); opt != nil {
		size = max(size, min(int(opt.UDPSize()), maxUDP))
		m.SetEdns0(maxUDP, false)
	}
	if _, tcp := w.RemoteAddr().(*net.TCPAddr); tcp {
		size = dns.MaxMsgSize
	}
	truncate(m, size)
	_ = w.WriteMsg(m) // fails only if the client is gone
}

// truncate makes a response fit. It keeps the address of every SRV record that remains, because a client that cannot
// retry over TCP has no use for the record without it.
func truncate(m *dns.Msg, size int) {
	m.Compress = true
	for m.Len() > size && len(m.Answer) > 0 {
		m.Truncated = true
		m.Answer = m.Answer[:min(len(m.Answer)-1, max(1, len(m.Answer)*size/m.Len()))]
		targets := map[string]bool{}
		for _, rr := range m.Answer {
			if srv, ok := rr.(*dns.SRV); ok {
				targets[srv.Target] = true
			}
		}
		m.Extra = slices.DeleteFunc(m.Extra, func(rr dns.RR) bool {
			return rr.Header().Rrtype != dns.TypeOPT && !targets[rr.Header().Name]
		})
	}
}

func (s *Server) resolve(r *dns.Msg, from netip.Addr) *dns.Msg {
	m := new(dns.Msg)
	switch {
	case len(r.Question) != 1:
		return m.SetRcode(r, dns.RcodeFormatError)
	case r.Opcode != dns.OpcodeQuery:
		return m.SetRcode(r, dns.RcodeNotImplemented)
	}
	q := r.Question[0]
	name := strings.ToLower(q.Name)
	if !dns.IsSubDomain(domain, name) || q.Qclass != dns.ClassINET || q.Qtype == dns.TypeAXFR ||
		q.Qtype == dns.TypeIXFR {
		return m.SetRcode(r, dns.RcodeRefused)
	}
	v, failure := s.authorize(context.Background(), client{addr: from})
	if failure != nil && failure.status == http.StatusForbidden {
		return m.SetRcode(r, dns.RcodeRefused)
	} else if failure != nil {
		return m.SetRcode(r, dns.RcodeServerFailure)
	}
	m.SetReply(r).Authoritative = true
	labels := dns.SplitDomainName(name)
	if !v.answer(m, q, labels[:len(labels)-1]) {
		m.Rcode = dns.RcodeNameError
	}
	if len(m.Answer) == 0 {
		m.Ns = []dns.RR{soa()}
	}
	// Many clients use only the first record.
	rand.Shuffle(len(m.Answer), func(i, j int) { m.Answer[i], m.Answer[j] = m.Answer[j], m.Answer[i] })
	return m
}

// answer adds the records of a name to m, and reports whether the name exists. labels excludes the domain.
func (v *view) answer(m *dns.Msg, q dns.Question, labels []string) (exists bool) {
	isKind := func(label string) bool { return label == "service" || label == "node" || label == "addr" }
	if n := len(labels); n > 0 && !isKind(labels[n-1]) {
		labels = labels[:n-1] // the datacenter
	}
	if len(labels) == 0 {
		if q.Qtype == dns.TypeSOA && strings.EqualFold(q.Name, domain) {
			m.Answer = []dns.RR{soa()}
		}
		return true
	}
	name, kind := strings.Join(labels[:len(labels)-1], "."), labels[len(labels)-1]
	switch {
	case name == "": // NXDOMAIN would also deny the names below this one
		return isKind(kind)
	case kind == "service":
		return v.answerService(m, q, name)
	case kind == "addr":
		raw, _ := hex.DecodeString(name) // a partial result has the wrong length
		addr, ok := netip.AddrFromSlice(raw)
		if ok = ok && len(name) == 2*len(raw); ok {
			m.Answer = addressRecords(q.Name, q.Qtype, addr)
		}
		return ok
	case kind == "node":
		for _, n := range v.nodes {
			if strings.EqualFold(n.Name, name) {
				addr, _ := netip.ParseAddr(n.Address) // the zero Addr has no record
				m.Answer, exists = append(m.Answer, addressRecords(q.Name, q.Qtype, addr)...), true
			}
		}
	}
	return exists
}

// findService resolves names of the forms web, TAG.web, _web._tcp and _web._TAG, where web may be NAME.NAMESPACE.
func (v *view) findService(name string) (services []named, tag string) {
	if rest, ok := strings.CutPrefix(name, "_"); ok { // RFC 2782
		name, tag, _ = strings.Cut(rest, "._")
		if tag == "tcp" || tag == "udp" {
			tag = ""
		}
		return v.lookup(name), tag
	}
	for rest, more := name, true; more; _, rest, more = strings.Cut(rest, ".") { // a tag may contain dots
		if services = v.lookup(rest); services != nil {
			return services, strings.TrimSuffix(name[:len(name)-len(rest)], ".")
		}
	}
	return nil, ""
}

// answerService adds the records of a service's ready instances.
func (v *view) answerService(m *dns.Msg, q dns.Question, name string) (exists bool) {
	services, tag := v.findService(name)
	if services == nil {
		return false
	}
	var alias dns.RR
	for in := range v.addresses.instances(services[0].service) {
		if !in.Ready || !hasTags(&in, tag) {
			continue
		}
		addr, host := target(&in, v.self.Datacenter)
		switch {
		case host == "":
		case q.Qtype == dns.TypeSRV:
			m.Answer = append(m.Answer, &dns.SRV{Hdr: header(q.Name, dns.TypeSRV), Priority: 1,
				Weight: uint16(in.Weights.Passing), Port: uint16(in.Port), Target: host})
			m.Extra = append(m.Extra, addressRecords(host, dns.TypeANY, addr)...)
		case addr.IsValid():
			m.Answer = append(m.Answer, addressRecords(q.Name, q.Qtype, addr)...)
		default:
			alias = &dns.CNAME{Hdr: header(q.Name, dns.TypeCNAME), Target: host}
		}
	}
	m.Answer, m.Extra = dns.Dedup(m.Answer, nil), dns.Dedup(m.Extra, nil)
	if len(m.Answer) == 0 && alias != nil { // a name has at most one CNAME record, and then no others
		m.Answer = []dns.RR{alias}
	}
	return true
}

// target returns the IP address of an instance and a name for it. If the instance has a host name instead, the address
// is the zero Addr. host is "" if it has neither.
func target(in *api.CatalogInstance, datacenter string) (addr netip.Addr, host string) {
	if addr, err := netip.ParseAddr(in.Address); err == nil {
		if _, ok := dns.IsDomainName(datacenter); !ok || strings.Contains(datacenter, ".") {
			datacenter = "dc1" // queries ignore it
		}
		addr = addr.Unmap()
		return addr, hex.EncodeToString(addr.AsSlice()) + ".addr." + datacenter + "." + domain
	}
	if _, ok := dns.IsDomainName(in.Address); !ok {
		return netip.Addr{}, ""
	}
	return netip.Addr{}, dns.Fqdn(in.Address)
}

// header returns the header of a record. As in Consul, its TTL is zero.
func header(name string, qtype uint16) dns.RR_Header {
	return dns.RR_Header{Name: name, Rrtype: qtype, Class: dns.ClassINET}
}

// addressRecords returns the A or AAAA record for addr, or nil if addr does not match the query type.
func addressRecords(name string, qtype uint16, addr netip.Addr) []dns.RR {
	switch {
	case addr.Is4() && (qtype == dns.TypeA || qtype == dns.TypeANY):
		return []dns.RR{&dns.A{Hdr: header(name, dns.TypeA), A: addr.AsSlice()}}
	case addr.Is6() && (qtype == dns.TypeAAAA || qtype == dns.TypeANY):
		return []dns.RR{&dns.AAAA{Hdr: header(name, dns.TypeAAAA), AAAA: addr.AsSlice()}}
	}
	return nil
}

func soa() dns.RR {
	return &dns.SOA{Hdr: header(domain, dns.TypeSOA), Ns: "ns." + domain, Mbox: "hostmaster." + domain, Serial: 1,
		Refresh: 3600, Retry: 600, Expire: 86400}
}
