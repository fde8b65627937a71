package prereq

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/drover-io/drover/auth"
	"github.com/drover-io/drover/state"
)

// CatalogWarnings returns what a job expects of the Consul-compatible catalog and will not get.
func CatalogWarnings(snap *state.Snapshot, job *state.Job) (warnings []string) {
	add := func(format string, args ...any) {
		if w := fmt.Sprintf(format, args...); !slices.Contains(warnings, w) {
			warnings = append(warnings, w)
		}
	}
	for i := range job.TaskGroups {
		g := &job.TaskGroups[i]
		for _, s := range g.AllServices() {
			tags := slices.Concat(s.Tags, s.CanaryTags)
			if slices.ContainsFunc(tags, selectsMesh) {
				add("service %q has the tag consulcatalog.connect=true, but Drover has no service mesh, so Traefik "+
					"cannot reach it; remove the tag", s.Name)
			}
			if isRouted(tags) && isHidden(snap, job.Namespace, &s) {
				add("service %q has router tags, but the Consul catalog does not show namespace %q without a token; "+
					"if Traefik or Fabio should route to it, add the namespace to the policy %s or give the proxy a "+
					"token (the built-in ingress needs neither)", s.Name, job.Namespace, auth.PolicyCatalog)
			}
		}
		for _, port := range catalogPortsOf(snap, job, g) {
			add("group %q uses static port %d, at which the agents serve the Consul catalog; choose another port, "+
				"or disable consul_catalog on the group's nodes", g.Name, port)
		}
	}
	return warnings
}

func selectsMesh(tag string) bool {
	key, value, _ := strings.Cut(strings.ToLower(tag), "=")
	on, _ := strconv.ParseBool(strings.TrimSpace(value)) // anything else is not true
	return on && strings.HasSuffix(strings.TrimSpace(key), "consulcatalog.connect")
}

// isRouted reports whether tags define a route for Traefik or Fabio.
func isRouted(tags []string) (routed bool) {
	for _, tag := range tags {
		tag = strings.ToLower(strings.ReplaceAll(tag, " ", ""))
		if tag == "traefik.enable=false" {
			return false
		}
		routed = routed || strings.HasPrefix(tag, "traefik.") || strings.HasPrefix(tag, "urlprefix-")
	}
	return routed
}

// isHidden reports whether the catalog hides a service from a proxy. The built-in ingress reads the same tags, so this
// matters only if the service is meant for Consul or the catalog has clients.
func isHidden(snap *state.Snapshot, namespace string, s *state.Service) bool {
	if slices.Contains(auth.CatalogNamespaces(snap), namespace) {
		return false
	}
	if s.Provider == "consul" {
		return true
	}
	for n := range snap.Nodes() {
		if n.Attributes[state.AttrCatalogUsed] != "" {
			return true
		}
	}
	return false
}

// catalogPortsOf returns the static ports of a group that the catalog of some node will not release.
func catalogPortsOf(snap *state.Snapshot, job *state.Job, g *state.TaskGroup) (ports []int) {
	if job.Namespace == state.NamespaceDefault || len(g.Networks) == 0 {
		return nil
	}
	for _, p := range g.Networks[0].ReservedPorts {
		for n := range snap.Nodes() {
			if slices.Contains(strings.Split(n.Attributes[state.AttrCatalogPorts], ","), strconv.Itoa(p.Value)) {
				ports = append(ports, p.Value)
				break
			}
		}
	}
	return ports
}
