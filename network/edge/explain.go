package edge

import (
	"net"
	"slices"
	"strconv"
	"strings"

	"github.com/miekg/dns"

	"github.com/drover-io/drover/state"
)

// Explain returns what a name resolves to for a client in the given namespace, followed by the other names under which
// that client can find the same service. It returns nil if the name does not belong to a service.
func (z *Zone) Explain(name, namespace string) []state.NameMeaning {
	name = strings.TrimSuffix(strings.ToLower(name), ".")
	t, found := z.lookup(name, namespace)
	if !found {
		return nil
	}
	out := []state.NameMeaning{z.describe(name, t)}
	for _, other := range z.candidateNames(t.service, namespace) {
		o, found := z.lookup(other, namespace)
		if found && o.service == t.service && other != name {
			out = append(out, z.describe(other, o))
		}
	}
	return out
}

// candidateNames returns the names that a service may have. Which of them resolve to it depends on the client's
// namespace.
func (z *Zone) candidateNames(s *state.NetService, namespace string) []string {
	name := strings.ToLower(s.Name)
	ns := strings.ToLower(s.Namespace)
	short := name
	if !strings.EqualFold(ns, namespace) {
		short += "." + ns
	}
	if !z.permits(short, target{service: s}, namespace) {
		short += "." + Domain
	}
	out := []string{name, name + "." + ns, name + "." + ns + "." + Domain}
	for _, d := range compatDomains {
		out = append(out, name+d)
	}
	out = append(out, "pods."+short)
	var indexes []int
	for _, e := range slices.Concat(s.Endpoints, unreadyMembers(s, func(state.Endpoint) bool { return true })) {
		indexes = append(indexes, e.Index)
	}
	slices.Sort(indexes)
	for _, index := range slices.Compact(indexes) {
		out = append(out, strconv.Itoa(index)+"."+short)
	}

	var hosts []string
	for _, e := range s.Endpoints {
		if e.Hostname != "" {
			hosts = append(hosts, e.Hostname+"."+short)
		}
	}
	slices.Sort(hosts)
	return append(out, slices.Compact(hosts)...)
}

func (z *Zone) describe(name string, t target) state.NameMeaning {
	m := state.NameMeaning{Name: name, Addresses: []string{}, Places: []string{}, Namespace: t.service.Namespace}
	for _, rr := range z.addresses(name, dns.TypeANY, t) {
		m.Addresses = append(m.Addresses, addressOf(rr))
	}
	srv := z.srvRecords(name, t)
	for i, rr := range srv.Records { // each record has its address at the same index of Extra
		port := strconv.Itoa(int(rr.(*dns.SRV).Port))
		m.Places = append(m.Places, net.JoinHostPort(addressOf(srv.Extra[i]), port))
	}
	return m
}

func addressOf(rr dns.RR) string {
	if a, ok := rr.(*dns.A); ok {
		return a.A.String()
	}
	return rr.(*dns.AAAA).AAAA.String()
}
