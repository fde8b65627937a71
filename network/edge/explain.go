package edge

import (
	"net"
	"slices"
	"strconv"
	"strings"

	"github.com/miekg/dns"

	"github.com/drover-io/drover/state"
)

// Explain says what a name means to somebody in a namespace, and then by which other names they find the same service.
// nil is a name that no service has.
func (z *Zone) Explain(name, namespace string) []state.NameMeaning {
	name = strings.TrimSuffix(strings.ToLower(name), ".")
	namespace = strings.ToLower(namespace)
	t, found := z.target(name, namespace)
	if !found {
		return nil
	}
	out := []state.NameMeaning{z.meaning(name, t)}
	for _, other := range forms(t.service, namespace) {
		o, found := z.target(other, namespace)
		if found && o.service == t.service && other != name {
			out = append(out, z.meaning(other, o))
		}
	}
	return out
}

// forms are names that a service may have. Which of them mean it depends on who asks.
func forms(s *state.NetService, namespace string) []string {
	name := strings.ToLower(s.Name)
	space := strings.ToLower(s.Namespace)
	short := name
	if space != namespace {
		short += "." + space
	}
	out := []string{name, name + "." + space, name + "." + space + "." + Domain}
	for _, d := range otherDomains {
		out = append(out, name+d)
	}
	out = append(out, "pods."+short)
	var each []int
	for _, e := range s.Endpoints {
		each = append(each, e.Index)
	}
	slices.Sort(each)
	for _, index := range slices.Compact(each) {
		out = append(out, strconv.Itoa(index)+"."+short)
	}
	return out
}

func (z *Zone) meaning(name string, t target) state.NameMeaning {
	m := state.NameMeaning{Name: name, Addresses: []string{}, Places: []string{}, Namespace: t.service.Namespace}
	for _, rr := range z.addresses(name, dns.TypeANY, t) {
		m.Addresses = append(m.Addresses, addressOf(rr))
	}
	places := z.places(name, t)
	for i, rr := range places.Records { // each has its address in Extra
		port := strconv.Itoa(int(rr.(*dns.SRV).Port))
		m.Places = append(m.Places, net.JoinHostPort(addressOf(places.Extra[i]), port))
	}
	return m
}

func addressOf(rr dns.RR) string {
	if a, ok := rr.(*dns.A); ok {
		return a.A.String()
	}
	return rr.(*dns.AAAA).AAAA.String()
}
