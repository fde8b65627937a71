package state

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"slices"
	"strings"

	"github.com/drover-io/drover/state/internal/fabio"
)

// PortBackend identifies the service blocks behind a port to another region, by digests.
type PortBackend struct {
	Blocks string `json:",omitempty"` // of their jobs, groups and port labels
	Routes string `json:",omitempty"` // "" if they have none
}

// MayUse reports whether the blocks may fail over to those that another region exports. As within a region, a route
// reaches only the block that declares it, and blocks with the same routes.
func (b PortBackend) MayUse(exported PortBackend) bool {
	return b.Routes == "" || b.Routes == exported.Routes || b.Blocks == exported.Blocks
}

// regionBlock is a service block of a job, together with its task-level duplicates.
type regionBlock struct {
	port              ServicePort
	job, group, label string
}

// routesByBlock returns the sorted routes of each block for which regions lists a peer.
func (s *Snapshot) routesByBlock(jobs []*Job, regions func(*Service) []string) map[regionBlock][]string {
	isPeer := func(name string) bool { return s.Peer(name) != nil }

	routes := map[regionBlock][]string{}
	for _, j := range jobs {
		j.eachService(func(g *TaskGroup, def *Service) {
			if j.Stop || !slices.ContainsFunc(regions(def), isPeer) {
				return
			}

			o := Offer{Group: g, Service: def}
			b := regionBlock{ServicePort{j.Namespace, def.Name, o.Listen()}, j.ID, g.Name, def.PortLabel}
			tags := slices.DeleteFunc(j.interpolateTags(g, def, def.Tags), func(tag string) bool {
				return !mayDeclareRoute(tag)
			})
			routes[b] = sortedSet(slices.Concat(routes[b], def.Ingress.routeIDs(), tags))
		})
	}
	return routes
}

// mayDeclareRoute reports whether a tag is part of a route, whatever the prefix of Traefik's tags is. An enabled
// service without routers has the default rule.
func mayDeclareRoute(tag string) bool {
	lower := strings.ToLower(tag)
	return strings.Contains(lower, ".routers.") || strings.HasSuffix(lower, ".enable=true") || fabio.IsTag(tag)
}

// AmbiguousPorts returns the sorted service ports that carry no traffic between regions, because the jobs provide them
// with backends that have different routes. A tunnel names only the port, so one backend's public route would reach
// the others too. Blocks count only if their failover or export lists a peer.
func (s *Snapshot) AmbiguousPorts(jobs []*Job) (out []ServicePort) {
	both := func(def *Service) []string { return slices.Concat(def.Failover, def.Export) }

	seen := map[ServicePort][]string{}
	for b, own := range s.routesByBlock(jobs, both) {
		if other, shared := seen[b.port]; shared && !slices.Equal(own, other) {
			out = append(out, b.port)
		}
		seen[b.port] = own
	}

	slices.SortFunc(out, ServicePort.Compare)
	return slices.Compact(out)
}

// PortBackends returns the backends of the ports that the jobs export to peers, and of those that fail over to peers.
func (s *Snapshot) PortBackends(jobs []*Job) (exports, failovers map[ServicePort]PortBackend) {
	exports = portBackends(s.routesByBlock(jobs, func(def *Service) []string { return def.Export }))
	failovers = portBackends(s.routesByBlock(jobs, func(def *Service) []string { return def.Failover }))
	return exports, failovers
}

func portBackends(routesByBlock map[regionBlock][]string) map[ServicePort]PortBackend {
	blocks, routes := map[ServicePort][]string{}, map[ServicePort][]string{}
	for b, own := range routesByBlock {
		blocks[b.port] = append(blocks[b.port], fmt.Sprintf("%q %q %q", b.job, b.group, b.label))
		routes[b.port] = append(routes[b.port], own...)
	}

	out := map[ServicePort]PortBackend{}
	for port := range blocks {
		out[port] = PortBackend{Blocks: setDigest(blocks[port]), Routes: setDigest(routes[port])}
	}
	return out
}

func setDigest(items []string) string {
	if len(items) == 0 {
		return ""
	}

	sum := sha256.Sum256(fmt.Appendf(nil, "%q", sortedSet(items)))
	return hex.EncodeToString(sum[:16])
}
