package edge

import (
	"net/netip"
	"strings"

	"github.com/miekg/dns"
)

// Agent describes the node's agent, which stands in for Consul and Nomad. It is the zero value unless the agent serves
// the Consul-compatible catalog, because the names of those programs may then belong to a real Consul.
type Agent struct {
	Addr                 netip.Addr
	APIPort, CatalogPort int
}

// answer answers a query for a service that Consul or Nomad registers for itself. Every agent accepts every request, so
// all of them resolve to the local one.
func (a Agent) answer(q dns.Question) (ans Answer, found bool) {
	name, found := strings.CutSuffix(withoutDatacenter(strings.TrimSuffix(strings.ToLower(q.Name), ".")),
		".service.consul")
	if !found || !a.Addr.IsValid() {
		return Answer{}, false
	}
	var port int
	switch name {
	case "consul", "_consul._tcp":
		port = a.CatalogPort
	case "nomad", "http.nomad", "_nomad._tcp", "_nomad._http",
		"nomad-client", "http.nomad-client", "_nomad-client._tcp", "_nomad-client._http":
		port = a.APIPort
	default:
		return Answer{}, false
	}
	switch q.Qtype {
	case dns.TypeA, dns.TypeAAAA, dns.TypeANY:
		ans.Records = addressRecord(q.Name, q.Qtype, a.Addr, serviceTTL)
	case dns.TypeSRV:
		const host = "consul.service.consul."
		ans.Records = []dns.RR{&dns.SRV{Hdr: header(q.Name, dns.TypeSRV, serviceTTL), Priority: 1, Weight: 1,
			Port: uint16(port), Target: host}}
		ans.Extra = addressRecord(host, dns.TypeANY, a.Addr, serviceTTL)
	}
	return ans, true
}
