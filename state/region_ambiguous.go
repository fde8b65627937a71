package state

import (
	"slices"
	"strings"

	"github.com/drover-io/drover/state/internal/fabio"
)

// AmbiguousPorts returns the sorted service ports that carry no traffic between regions, because the jobs provide them
// with backends that have different routes. A tunnel names only the port, so one backend's public route would reach
// the others too. Blocks count only if their failover or export lists a peer.
func (s *Snapshot) AmbiguousPorts(jobs []*Job) (out []ServicePort) {
	type backend struct {
		port              ServicePort
		job, group, label string
	}

	isPeer := func(name string) bool { return s.Peer(name) != nil }
	routes := map[backend][]string{}
	for _, j := range jobs {
		j.eachService(func(g *TaskGroup, def *Service) {
			if j.Stop || !slices.ContainsFunc(slices.Concat(def.Failover, def.Export), isPeer) {
				return
			}

			o := Offer{Group: g, Service: def}
			b := backend{ServicePort{j.Namespace, def.Name, o.Listen()}, j.ID, g.Name, def.PortLabel}
			tags := slices.DeleteFunc(j.interpolateTags(g, def, def.Tags), func(tag string) bool {
				return !strings.Contains(tag, ".routers.") && !fabio.IsTag(tag)
			})
			routes[b] = slices.Concat(routes[b], def.Ingress.routeIDs(), tags)
		})
	}

	seen := map[ServicePort][]string{}
	for b, own := range routes {
		own = sortedSet(own)
		if other, shared := seen[b.port]; shared && !slices.Equal(own, other) {
			out = append(out, b.port)
		}
		seen[b.port] = own
	}

	slices.SortFunc(out, ServicePort.Compare)
	return slices.Compact(out)
}
