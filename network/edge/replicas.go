package edge

import (
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"github.com/miekg/dns"

	"github.com/drover-io/drover/state"
)

// indexHostnames adds the host names of replicas, which servers advertise to their clients. Aliases take precedence.
func indexHostnames(index map[aliasKey][]*state.NetAliases, table *state.NetTable) {
	add := func(namespace, job string, r state.NetReplica) {
		for i, name := range r.Hostnames {
			named := r
			if r.PerNode { // its service IP may lead to another node
				named = state.NetReplica{Pods: r.Pods[i : i+1]}
			}
			if key := (aliasKey{namespace, job, name}); name != "" && index[key] == nil {
				index[key] = []*state.NetAliases{{Replicas: []state.NetReplica{named}}}
			}
		}
	}

	for i := range table.Services {
		for _, a := range table.Services[i].Aliases {
			for _, r := range a.Replicas {
				add(table.Services[i].Namespace, a.Job, r)
			}
		}
	}
}

// findReplicas returns the replicas that a name resolves to with network.docker_dns: all of them for an alias, and one
// for JOB-ALIAS-NUMBER, which is how Compose names containers. The name of its default network may follow.
func (z *Zone) findReplicas(from netip.Addr, key aliasKey) (all []state.NetReplica, found bool) {
	if len(z.aliases[key]) == 0 {
		key.name = strings.TrimSuffix(key.name, "."+strings.ToLower(key.job)+"_default")
	}

	number := 0
	if len(z.aliases[key]) == 0 {
		if key.name, number = cutContainerName(key.name, key.job); number == 0 {
			return nil, false
		}
	}

	// A container's name belongs to one service, even if others have that service's name as a further alias.
	entries := z.accepting(from, key)
	isOwner := func(a *state.NetAliases) bool { return len(a.Names) > 0 && strings.EqualFold(a.Names[0], key.name) }
	if at := slices.IndexFunc(entries, isOwner); number > 0 && at >= 0 {
		entries = entries[at : at+1]
	}

	for _, entry := range entries {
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
		case len(pods) > 0: // such as a run, or a group that is scaled beyond scaling.max
			addrs = append(addrs, pods[0])
		}
	}

	slices.SortFunc(addrs, netip.Addr.Compare)
	for _, addr := range slices.Compact(addrs) {
		a.Records = append(a.Records, addressRecord(q.Name, q.Qtype, addr, podTTL)...)
	}
	return a
}
