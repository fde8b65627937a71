package state

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"slices"
	"strings"

	"github.com/drover-io/drover/state/internal/stabletext"
	"github.com/drover-io/drover/state/internal/traefik"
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
			routes[b] = sortedSet(append(routes[b], j.blockRoutes(g, def)...))
		})
	}
	return routes
}

// blockRoutes returns the sorted route IDs and routing tags of a service block.
func (j *Job) blockRoutes(g *TaskGroup, def *Service) []string {
	tags := slices.DeleteFunc(j.interpolateTags(g, def, def.Tags), func(tag string) bool {
		return !mayDeclareRoute(tag)
	})
	return sortedSet(append(tags, def.Ingress.routeIDs()...))
}

// exportsOf returns the Endpoint.Exports of an instance. A PortBackend describes only current job versions, so an older
// instance stays exported only while its job exports the same block, or one with the same routes.
func (s *Snapshot) exportsOf(o *Offer) string {
	if len(o.Service.Export) == 0 {
		return ""
	}

	current := s.Job(o.Namespace, o.JobID)
	switch {
	case current == nil || current.Stop:
		return ""
	case current.Version == o.JobVersion:
		return strings.Join(o.Service.Export, "\n")
	}

	var routes, allowed []string
	if own := s.JobVersion(o.Namespace, o.JobID, o.JobVersion); own != nil {
		routes = own.blockRoutes(o.Group, o.Service)
	}
	current.eachService(func(g *TaskGroup, def *Service) {
		next := Offer{Group: g, Service: def}
		if def.Name != o.Service.Name || next.Listen() != o.Listen() {
			return
		}

		sameBlock := g.Name == o.TaskGroup && def.PortLabel == o.Service.PortLabel
		sameRoutes := len(routes) > 0 && slices.Equal(routes, current.blockRoutes(g, def))
		if sameBlock || sameRoutes {
			allowed = append(allowed, def.Export...)
		}
	})

	removed := func(region string) bool { return !slices.Contains(allowed, region) }
	return strings.Join(slices.DeleteFunc(slices.Clone(o.Service.Export), removed), "\n")
}

// mayDeclareRoute reports whether a tag is part of a route, whatever the prefix of Traefik's tags is. An enabled
// service without routers has the default rule.
func mayDeclareRoute(tag string) bool {
	key, value, _ := strings.Cut(stabletext.ToLower(tag), "=")
	enables := strings.HasSuffix(strings.TrimSpace(key), ".enable") && strings.TrimSpace(value) == "true"
	return enables || strings.Contains(key, ".routers.") || traefik.IsFabioTag(tag)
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
