package state

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// noBackend is the Route.Tags of a router that only redirects: no endpoint has this tag.
const noBackend = "noop@internal"

// backend is what a router's service option names.
type backend struct {
	service string
	options *tagged // nil for none
}

// behind has a route lead to the service that the router names, or the only one; false when there is none.
func (t *tagParser) behind(g *tagged, r *serviceRoute) bool {
	written := g.get("service")
	name, provider, _ := strings.Cut(strings.ToLower(written), "@")
	closeRoute := func(reason string) {
		r.Middlewares = append(r.Middlewares, t.missing(fmt.Sprintf("router %q: service %q %s", g.name, written,
			reason)))
	}
	switch {
	case provider == "internal" && name == "noop":
		r.Tags = noBackend
	case provider == "internal":
		t.ignored = append(t.ignored, fmt.Sprintf("router %q leads nowhere: %s is a part of Traefik", g.name, written))
		return false
	case !slices.Contains([]string{"", "nomad", "consulcatalog", "consul", "docker", "swarm"}, provider):
		closeRoute("has a provider that is not supported")
	case name == "" || t.services[name] != nil || strings.EqualFold(name, t.service):
		return t.balance(g, t.serviceOptions(name), r)
	case t.backend != nil:
		b := t.backend(name)
		if b == nil {
			closeRoute("is not in this namespace")
			return true
		}
		if b.service != t.service {
			r.to, r.Tags = b.service, ""
		}
		return t.balance(g, b.options, r)
	}
	return true
}

// serviceOptions are those of a name, or of the only service in the tags for ""; nil for none.
func (t *tagParser) serviceOptions(name string) *tagged {
	if name == "" && len(t.services) == 1 {
		name = sortedKeys(t.services)[0]
	}
	return t.services[name]
}

// balance gives a route the options of a service, which may be nil; false when it leads nowhere.
func (t *tagParser) balance(g, s *tagged, r *serviceRoute) bool {
	if s == nil || !t.budget.spend(s.size()) {
		return true
	}
	const lb = "loadbalancer."
	for _, option := range sortedKeys(s.options) {
		if word, _, _ := strings.Cut(option, "."); slices.Contains([]string{"weighted", "mirroring", "failover",
			"middlewares"}, word) || option == lb+"server.url" || option == lb+"servers" {
			s.get(option)
			r.Middlewares = append(r.Middlewares, t.missing(fmt.Sprintf("service %q: %s is not supported", s.name,
				truncate(option, maxNameBytes))))
		}
	}
	r.OwnHost = strings.EqualFold(s.get(lb+"passhostheader"), "false")
	if port := s.get(lb + "server.port"); port != "" {
		n, err := strconv.Atoi(port)
		if err != nil || n < 1 || n > 1<<16-1 {
			t.ignored = append(t.ignored, fmt.Sprintf("router %q leads nowhere: %q is not a port", g.name, port))
			return false
		}
		r.Port = n
	}
	if scheme := strings.ToLower(s.get(lb + "server.scheme")); scheme != "http" {
		r.Scheme = scheme
	}
	if cookie := s.below(lb + "sticky"); s.yes(lb+"sticky") || len(cookie) > 0 && cookie["cookie"] != "false" {
		r.Sticky, r.Cookie = StickyCookie, cookie["cookie.name"]
	}
	return true
}

// backends are the services of a namespace by the names that routers know them by, in lower case.
type backends map[string]*backend

// add notes the services of a job. A name that tags define takes precedence over that of a service.
func (b backends) add(j *Job) {
	j.eachService(func(g *TaskGroup, def *Service) {
		tags := j.fillTags(g, def, def.Tags)
		if slices.ContainsFunc(tags, hides) {
			return
		}
		t := sortTags(def.Name, tags)
		for name, options := range t.services {
			if old := b[name]; old == nil || old.options == nil || !strings.EqualFold(old.options.name, name) {
				b[name] = &backend{service: def.Name, options: options}
			}
		}
		if name := strings.ToLower(def.Name); b[name] == nil {
			b[name] = &backend{service: def.Name, options: t.serviceOptions("")}
		}
	})
}

// backend finds a service of a namespace by the name that a router has for it; nil if there is none.
func (r *Routing) backend(namespace, name string) *backend {
	if r.backends[namespace] == nil {
		r.backends[namespace] = backends{}
		if r.planned != nil {
			r.backends[namespace].add(r.planned)
		}
		for j := range r.snap.JobsByPrefix(namespace, "") {
			if !j.Stop && (r.planned == nil || j.ID != r.planned.ID) {
				r.backends[namespace].add(j)
			}
		}
	}
	b := r.backends[namespace][name]
	if b == nil || b.options == nil {
		return b
	}
	const port = "loadbalancer.server.port"
	if text := b.options.options[port]; strings.Contains(text, "${") {
		b.options.options[port] = ""
		for _, o := range r.offersOf(namespace, b.service) {
			if n := r.snap.Node(o.NodeID); n != nil {
				b.options.options[port] = fillIn(text, o.words(r.snap, n))
				break
			}
		}
	}
	return b
}
