package proxy

import (
	"slices"

	"github.com/drover-io/drover/state"
)

// sharedRoutes maps a route to all routes that share its requests, including itself. Other routes have no entry.
type sharedRoutes map[*route][]*route

// findSharedRoutes groups the routes of each namespace by state.Route.BalancesWith.
func findSharedRoutes(services map[state.ServiceKey]*service) sharedRoutes {
	type key struct{ namespace, rule string }
	candidates := map[key][][]*route{}
	for _, s := range services {
		for _, r := range s.routes {
			if !r.IsFabio() {
				continue
			}
			k := key{r.service.Namespace, r.Rule}
			i := slices.IndexFunc(candidates[k], func(group []*route) bool { return r.BalancesWith(&group[0].Route) })
			if i < 0 {
				i, candidates[k] = len(candidates[k]), append(candidates[k], nil)
			}
			candidates[k][i] = append(candidates[k][i], r)
		}
	}
	shared := sharedRoutes{}
	for _, groups := range candidates {
		for _, group := range slices.DeleteFunc(groups, func(group []*route) bool { return len(group) < 2 }) {
			for _, r := range group {
				shared[r] = group
			}
		}
	}
	return shared
}

// balance selects one of the routes that share r's requests, weighted by their backends. The selected route's
// middlewares apply. Unreachable routes come last. If no open route has a backend, balance returns r.
func (s sharedRoutes) balance(r *route) *route {
	chosen, total, reachable := r, 0, false
	for _, member := range s[r] {
		all := member.backends.Load()
		sums := all.stable.sum
		if len(sums) == 0 || member.Closed() != "" || reachable && all.unreachable {
			continue
		}
		if !reachable && !all.unreachable {
			total, reachable = 0, true
		}

		weight := sums[len(sums)-1]
		if total += weight; r.random.intN(total) < weight {
			chosen = member
		}
	}
	return chosen
}

// memberOf returns the route through which a service shares the requests of r, or else r.
func (s sharedRoutes) memberOf(r *route, service state.ServiceKey) *route {
	if i := slices.IndexFunc(s[r], func(member *route) bool { return member.service == service }); i >= 0 {
		return s[r][i]
	}
	return r
}
