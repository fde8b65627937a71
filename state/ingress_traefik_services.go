package state

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/drover-io/drover/state/entrypoint"
	"github.com/drover-io/drover/state/internal/stabletext"
)

// noBackend is the Route.Tags value of a router that only redirects. No endpoint has this tag.
const noBackend = "noop@internal"

// backend is the target of a router's service option.
type backend struct {
	service string
	options *tagObject // may be nil

	except   []uint64 // see Routing.otherBlocks
	resolved bool     // except is set
}

// resolveBackend points a route at the service that the router names, or at the only service. It returns false if the
// router has no usable target.
func (t *tagParser) resolveBackend(g *tagObject, r *serviceRoute) bool {
	written := g.get("service")
	name, provider, _ := strings.Cut(stabletext.ToLower(written), "@")
	closeRoute := func(reason string) {
		r.Middlewares = append(r.Middlewares, t.missing(fmt.Sprintf("router %q: service %q %s", g.name, written,
			reason)))
	}
	switch {
	case provider == "internal" && name == "noop":
		r.Tags = noBackend
	case provider == "internal":
		t.ignored = append(t.ignored, fmt.Sprintf("router %q is ignored: %s is internal to Traefik", g.name, written))
		return false
	case !slices.Contains([]string{"", "nomad", "consulcatalog", "consul", "docker", "swarm"}, provider):
		closeRoute("uses an unsupported provider")
	case name == "" || t.services[name] != nil || stabletext.EqualFold(name, t.service):
		return t.applyLoadBalancer(g, t.serviceOptions(name), r)
	case t.backend != nil:
		b := t.backend(name)
		if b == nil {
			closeRoute("does not exist in this namespace")
			return true
		}
		if b.service != t.service {
			r.to, r.Tags, r.Except = b.service, "", b.except
		}
		return t.applyLoadBalancer(g, b.options, r)
	}
	return true
}

// serviceOptions returns the options of the named Traefik service, or nil. "" selects the only service in the tags.
func (t *tagParser) serviceOptions(name string) *tagObject {
	if name == "" && len(t.services) == 1 {
		name = sortedKeys(t.services)[0]
	}
	return t.services[name]
}

// applyLoadBalancer applies the options of a Traefik service, which may be nil, to a route. It returns false if the
// route is invalid.
func (t *tagParser) applyLoadBalancer(g, s *tagObject, r *serviceRoute) bool {
	if s == nil || !t.budget.spend(s.size()) {
		return true
	}
	const lb = "loadbalancer."
	unsupported := []string{"weighted", "mirroring", "failover", "middlewares"}
	for _, option := range sortedKeys(s.options) {
		kind, _, _ := strings.Cut(option, ".")
		if slices.Contains(unsupported, kind) || option == lb+"server.url" || option == lb+"servers" {
			s.get(option)
			r.Middlewares = append(r.Middlewares, t.missing(fmt.Sprintf("service %q: %s is not supported", s.name,
				truncate(option, maxNameBytes))))
		}
	}
	r.OwnHost = stabletext.EqualFold(s.get(lb+"passhostheader"), "false")
	if port := s.get(lb + "server.port"); port != "" {
		n, err := strconv.Atoi(port)
		if err != nil || n < 1 || n > 1<<16-1 {
			t.ignored = append(t.ignored, fmt.Sprintf("router %q is ignored: invalid port %q", g.name, port))
			return false
		}
		r.Port = n
	}
	if scheme := stabletext.ToLower(s.get(lb + "server.scheme")); scheme != "http" {
		r.Scheme = scheme
	}
	if cookie := s.subOptions(lb + "sticky"); s.isTrue(lb+"sticky") || len(cookie) > 0 && cookie["cookie"] != "false" {
		r.Sticky, r.Cookie = StickyCookie, cookie["cookie.name"]
	}
	return true
}

// backends maps the lower-case names that routers refer to to the services of a namespace.
type backends map[string]*backend

// add adds the services of a job. A name that is defined in tags takes precedence over a service's own name.
func (b backends) add(j *Job, config *entrypoint.Config) {
	j.eachService(func(g *TaskGroup, def *Service) {
		tags := enabledTags(config, j.interpolateTags(g, def, def.Tags))
		if slices.ContainsFunc(tags, isDisableTag) {
			return
		}
		t := parseTags(def.Name, tags)
		for name, options := range t.services {
			if old := b[name]; old == nil || old.options == nil || !stabletext.EqualFold(old.options.name, name) {
				b[name] = &backend{service: def.Name, options: options}
			}
		}
		if name := stabletext.ToLower(def.Name); b[name] == nil {
			b[name] = &backend{service: def.Name, options: t.serviceOptions("")}
		}
	})
}

// enabledTags returns the tags of all prefixes that do not disable the service, rewritten to the default prefix. If
// there are none, it returns the tags unchanged.
func enabledTags(config *entrypoint.Config, tags []string) (out []string) {
	for _, set := range config.Split(tags) {
		if !slices.ContainsFunc(set.Tags, isDisableTag) {
			out = append(out, set.Tags...)
		}
	}
	if out == nil {
		return tags
	}
	return out
}

// backend returns the service that routers in a namespace refer to by name, or nil.
func (r *Routing) backend(namespace, name string) *backend {
	if r.backends[namespace] == nil {
		r.backends[namespace] = backends{}
		if r.planned != nil {
			r.backends[namespace].add(r.planned, r.rules.config)
		}
		for j := range r.snap.JobsByPrefix(namespace, "") {
			if len(j.ReplacedBy) > 0 { // it serves, so it takes precedence over its replacement
				r.backends[namespace].add(r.snap.servingJob(namespace, j.ID), r.rules.config)
			}
		}
		for j := range r.snap.JobsByPrefix(namespace, "") {
			if j = r.snap.servingJob(namespace, j.ID); !j.Stop && (r.planned == nil || j.ID != r.planned.ID) {
				r.backends[namespace].add(j, r.rules.config)
			}
		}
	}
	b := r.backends[namespace][name]
	if b != nil && !b.resolved {
		b.except, b.resolved = r.otherBlocks(namespace, name, b), true
	}
	if b == nil || b.options == nil {
		return b
	}
	const port = "loadbalancer.server.port"
	if text := b.options.options[port]; strings.Contains(text, "${") {
		b.options.options[port] = ""
		for _, o := range r.offersOf(namespace, b.service) {
			if n := r.snap.Node(o.NodeID); n != nil {
				b.options.options[port] = interpolate(text, o.tagVariables(r.snap, n))
				break
			}
		}
	}
	return b
}
