package edge

import (
	"cmp"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/miekg/dns"

	"github.com/drover-io/drover/state"
)

// The services of pods have the records that CoreDNS derives from Kubernetes' DNS specification, which is in
// https://github.com/kubernetes/dns.

const (
	clusterLocal = "cluster.local"
	specVersion  = "1.1.0"

	kubernetesWait = 500 * time.Millisecond // see probeKubernetes
)

func isOfPods(s *state.NetService) bool { return s != nil && s.Catalog != nil && s.Catalog.OfPods }

// findOfPods resolves the part of a name in front of a service of pods: nothing, an endpoint, or _PORT._PROTOCOL.
func (z *Zone) findOfPods(s *state.NetService, prefix string) target {
	if prefix == "" {
		return serviceTarget(s)
	}

	ports := slices.DeleteFunc(slices.Clone(s.Catalog.Ports), func(p state.PodServicePort) bool {
		return p.Name != prefix
	})
	if len(ports) == 0 {
		return members(s, selectMembers(s, func(e state.Endpoint) bool { return z.endpointName(e) == prefix }))
	}

	narrowed := *s
	narrowed.Catalog = new(*s.Catalog)
	narrowed.Catalog.Ports = ports
	narrowed.Endpoints = selectEndpoints(s, func(e state.Endpoint) bool {
		return slices.Contains(ports, state.PodServicePort{Name: prefix, Listen: e.Listen})
	})

	t := serviceTarget(&narrowed)
	t.onePort = true
	return t
}

func (z *Zone) endpointName(e state.Endpoint) string {
	return cmp.Or(e.Hostname, addrToLabel(z.addr(e)))
}

// withEqualShares gives SRV records the priority and the weights that CoreDNS does, and omits those without a port.
func withEqualShares(all Answer) (a Answer) {
	for i, rr := range all.Records {
		if srv := rr.(*dns.SRV); srv.Port != 0 {
			srv.Priority, srv.Weight = 0, uint16(max(1, 100/len(all.Records)))
			a.Records, a.Extra = append(a.Records, srv), append(a.Extra, all.Extra[i])
		}
	}
	return a
}

// reverseNamesOfPods returns the name of a service of pods with the address, or else that of the endpoint in each such
// service. A host name comes first, because most clients use only one record.
func (z *Zone) reverseNamesOfPods(addr netip.Addr) (names []string) {
	for i := range z.table.Services {
		s := &z.table.Services[i]
		if !isOfPods(s) {
			continue
		}
		if z.serviceAddr(s) == addr {
			return []string{serviceTarget(s).host()}
		}

		onlyForPolicies := len(s.Catalog.Ports) == 0 && !isHeadless(s)
		switch pods := selectMembers(s, func(e state.Endpoint) bool { return z.addr(e) == addr }); {
		case len(pods) == 0 || onlyForPolicies:
		case pods[0].Hostname != "":
			names = slices.Insert(names, 0, pods[0].Hostname+"."+serviceTarget(s).host())
		default:
			names = append(names, addrToLabel(addr)+"."+serviceTarget(s).host())
		}
	}
	return names
}

// answerClusterLocal answers the queries in cluster.local that refer to no service.
func (z *Zone) answerClusterLocal(q dns.Question, name, client string) (a Answer, found bool) {
	inner, qualified := strings.CutSuffix(name, "."+clusterLocal)
	rest, kind := cutLastLabel(inner)
	exists := func(namespace string) bool {
		return z.namespaces[namespace] != nil || namespace == defaultNamespace || strings.EqualFold(namespace, client)
	}

	// The table lacks the namespaces without services, so the addresses of pods resolve in any.
	if label, namespace, _ := strings.Cut(rest, "."); kind == "pod" && namespace != "" {
		addr := labelToAddr(label)
		if q.Qtype == dns.TypeA || q.Qtype == dns.TypeAAAA || q.Qtype == dns.TypeANY {
			a.Records = addressRecord(q.Name, q.Qtype, addr, serviceTTL)
		}
		return a, addr.IsValid() && (exists(namespace) || z.table.Range.Contains(addr))
	}

	switch {
	case !qualified:
		return a, name == clusterLocal
	case inner == "dns-version":
		if q.Qtype == dns.TypeTXT {
			a.Records = []dns.RR{&dns.TXT{Hdr: header(q.Name, dns.TypeTXT, serviceTTL), Txt: []string{specVersion}}}
		}
		return a, true
	}

	hasChildren := kind == "svc" || kind == "pod" // NXDOMAIN would deny those too
	return a, hasChildren && (rest == "" || exists(rest))
}

func isKubernetesName(name string) bool {
	name = strings.ToLower(name)
	return strings.HasSuffix(name, "."+clusterLocal+".") || strings.HasSuffix(name, ".svc.")
}

// probeKubernetes forwards a query that only a Kubernetes cluster behind the machine's resolvers could answer. Until
// one has, a failure means that the name does not exist: many resolvers reject or drop all queries for .local.
func (s *server) probeKubernetes(r *dns.Msg, from client, tcp bool) *dns.Msg {
	response := make(chan *dns.Msg, 1)
	go func() { // ends with the resolvers' timeout
		defer s.panics.Recover("dns")

		m := s.forward(r, from, tcp)
		if len(m.Answer) > 0 {
			s.hasKubernetes.Store(true)
		}
		response <- m
	}()

	select {
	case m := <-response:
		if m.Rcode == dns.RcodeSuccess {
			return m
		}
	case <-time.After(kubernetesWait):
	}
	return reply(r, Answer{Rcode: dns.RcodeNameError})
}
