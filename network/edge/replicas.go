package edge

import (
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"github.com/miekg/dns"

	"github.com/drover-io/drover/state"
)

// findReplicas returns the replicas that a name resolves to with network.docker_dns: all of them for an alias, and one
// for JOB-ALIAS-NUMBER, which is how Compose names containers.
func (z *Zone) findReplicas(key aliasKey) (all []state.NetReplica, found bool) {
	number := 0
	if len(z.aliases[key]) == 0 {
		if key.name, number = cutContainerName(key.name, key.job); number == 0 {
			return nil, false
		}
	}

	for _, entry := range z.aliases[key] {
		for _, r := range entry.Replicas {
			if number == 0 || r.Index == number-1 {
				all = append(all, r)
			}
		}
	}
	return all, len(all) > 0
}

// cutContainerName splits JOB-ALIAS-NUMBER. The number is 0 for any other name.
func cutContainerName(name, job string) (alias string, number int) {
	rest, own := strings.CutPrefix(name, strings.ToLower(job)+"-")
	at := strings.LastIndexByte(rest, '-')
	if !own || at < 0 {
		return "", 0
	}

	number, _ = strconv.Atoi(rest[at+1:])
	return rest[:at], number
}

// answerReplicas returns the service IP of each replica. A client gets its own address instead of its service IP, so
// that it can bind to its name.
func (z *Zone) answerReplicas(q dns.Question, from netip.Addr, replicas []state.NetReplica) (a Answer) {
	if z.table.Unroutable || q.Qtype != dns.TypeA && q.Qtype != dns.TypeANY {
		return a
	}

	var addrs []netip.Addr
	for _, r := range replicas {
		switch pods := z.appendPods(nil, r.Pods); {
		case slices.Contains(pods, from):
			addrs = append(addrs, from)
		case r.Number > 0:
			addrs = append(addrs, state.ServiceAddr(z.table.Range, r.Number))
		case len(pods) > 0: // a user has scaled the group beyond scaling.max
			addrs = append(addrs, pods[0])
		}
	}

	slices.SortFunc(addrs, netip.Addr.Compare)
	for _, addr := range slices.Compact(addrs) {
		a.Records = append(a.Records, addressRecord(q.Name, q.Qtype, addr, podTTL)...)
	}
	return a
}
