package edge

import (
	"net/netip"
	"slices"
	"strings"

	"github.com/miekg/dns"

	"github.com/drover-io/drover/state"
)

// aliasKey identifies a lower-case alias within the job whose tasks can resolve it.
type aliasKey struct{ namespace, job, name string }

func indexAliases(table *state.NetTable) map[aliasKey][]*state.NetAliases {
	index := map[aliasKey][]*state.NetAliases{}
	for i := range table.Services {
		s := &table.Services[i]
		for k := range s.Aliases {
			a := &s.Aliases[k]
			for _, name := range a.Names {
				key := aliasKey{s.Namespace, a.Job, strings.ToLower(name)}
				index[key] = append(index[key], a)
			}
		}
	}
	indexHostnames(index, table)
	return index
}

// answerAlias answers a query from an allocation of a job if the name is one of that job's aliases. The answer has the
// addresses of the ready allocations, or of the unready ones if none is ready. A client that is one of these
// allocations always gets its own address.
func (z *Zone) answerAlias(q dns.Question, from netip.Addr, namespace, job string) (a Answer, found bool) {
	name := strings.TrimSuffix(strings.ToLower(q.Name), ".")
	name = strings.TrimSuffix(name, "."+strings.ToLower(namespace)+"."+Domain) // the search domain
	key := aliasKey{namespace, job, name}
	if replicas, found := z.findReplicas(from, key); found {
		return z.answerReplicas(q, from, replicas), true
	}

	entries := z.accepting(from, key)
	if len(entries) == 0 || q.Qtype == dns.TypeSRV {
		return Answer{}, false
	}
	var reachable, ready, unready []netip.Addr
	avoided := func(p state.NetPod) bool { return z.table.Avoids(state.Endpoint{Node: p.Node, Slot: p.Slot}) }
	for _, e := range entries {
		reachable = z.appendPods(reachable, slices.DeleteFunc(slices.Clone(e.Ready), avoided))
		ready = z.appendPods(ready, e.Ready)
		unready = z.appendPods(unready, e.Unready)
	}
	addrs := ready
	if len(reachable) > 0 {
		addrs = reachable
	} else if len(ready) == 0 {
		addrs = unready
	}
	if slices.Contains(unready, from) && !slices.Contains(addrs, from) {
		addrs = append(addrs, from)
	}
	if q.Qtype == dns.TypeA || q.Qtype == dns.TypeANY {
		for _, addr := range addrs {
			a.Records = append(a.Records, addressRecord(q.Name, q.Qtype, addr, podTTL)...)
		}
	}
	return a, true
}

func (z *Zone) appendPods(addrs []netip.Addr, pods []state.NetPod) []netip.Addr {
	if z.table.Unroutable {
		return addrs
	}
	for _, p := range pods {
		if addr := state.PodAddr(z.table.Range, p.Node, p.Slot); !slices.Contains(addrs, addr) {
			addrs = append(addrs, addr)
		}
	}
	return addrs
}

// ownAddressFirst moves the client's address to the front of a response, because programs bind to their own name.
func ownAddressFirst(m *dns.Msg, client netip.Addr) *dns.Msg {
	for i, rr := range m.Answer {
		if a, ok := rr.(*dns.A); ok && a.A.Equal(client.AsSlice()) {
			m.Answer[0], m.Answer[i] = m.Answer[i], m.Answer[0]
		}
	}
	return m
}
