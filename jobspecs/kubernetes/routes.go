package kubernetes

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/drover-io/drover/state/entrypoint"
	"github.com/drover-io/drover/state/rule"
)

const anyConnection = "rule=HostSNI(`*`)"

type pathType int

const (
	pathElements pathType = iota // a prefix of whole elements
	pathPrefix
	pathExact
	pathRegexp
)

// route is one router of an Ingress or an HTTPRoute.
type route struct {
	at       position
	host     string
	path     string
	pathType pathType
	pattern  string   // for pathRegexp
	matchers []string // for the method, headers and query
	rank     int      // the precedence that matchers give among equal paths, below rankLimit
	fallback bool     // it is a default backend

	routeOptions

	// Set by addRoute.
	name, rule string
	blocks     []*serviceBlock
}

const rankLimit = 100

// routeOptions holds what all routes of an object share.
type routeOptions struct {
	entryPoints []string // nil for the public ones
	scopes      []string // see entrypoint.ScopeTag
	middlewares []string
	tls         bool
	tlsOptions  string
	passthrough bool
	scheme      string
	priority    int
	causes      []*object // other objects that changed these options
}

func routerTags(protocol, name string, options ...string) (tags []string) {
	for _, option := range options {
		if !strings.HasSuffix(option, "=") {
			tags = append(tags, "traefik."+protocol+".routers."+name+"."+option)
		}
	}
	return tags
}

func (c *converter) addTags(at position, blocks []*serviceBlock, tags []string) {
	if c.spend(at, 8*len(blocks)*len(strings.Join(tags, ""))) {
		for _, b := range blocks {
			b.tags = append(b.tags, tags...)
		}
	}
}

// entryPointName returns a valid name for an entry point that only an operator can define.
func entryPointName(name string) string {
	switch name = strings.ToLower(name); {
	case entrypoint.CheckName(name) != nil:
		return fmt.Sprintf("%s-%08x", dnsLabel("gateway-"+name, 54), checksum(name))
	case entrypoint.Class(name) != "" || strings.HasPrefix(name, "port-"):
		return entryPointName("gateway-" + name)
	}
	return name
}

func (c *converter) noteEntryPoint(o *object, name string) {
	c.note(o.root, "its routes are closed until you add the entry point "+name+", which all namespaces share; "+
		"omit --allow to make them public",
		"drover ingress entrypoint set "+name+" --port 80,443 --allow private")
}

// backend returns the blocks of a Service's port, which is given by its name or its number.
func (c *converter) backend(at position, service, name dnsName, number portNumber) []*serviceBlock {
	s := find[serviceSpec](c, "Service", at.object.namespace, service)
	if s == nil {
		c.fail(at.field("name"), "Service/"+string(service)+" is not in the input"+c.namespaceHint(at.object),
			"add it, or "+at.object.skipHint())
		return nil
	}
	if s.object.failed || !c.spend(at, len(s.blocks)) {
		return nil
	}
	at.object.backends = append(at.object.backends, s.object.originName())

	if i := slices.IndexFunc(s.Ports, func(p servicePort) bool { return p.Name == name }); i >= 0 && name != "" {
		number = s.Ports[i].Port
	}
	blocks := s.blocksOf(number)
	if len(blocks) == 0 || number == 0 {
		c.fail(at.field("port"), s.object.String()+" has no such port, or no container serves it",
			"write the name or the number of one of its ports")
		return nil
	}

	for _, b := range blocks {
		if from := b.workload.allowFrom; from != nil && !slices.Contains(from, allowIngress) {
			c.note(at.object.root, "the NetworkPolicy of "+b.workload.String()+" admits no ingress controller, so "+
				"its routes are closed; allow the namespace ingress-nginx or traefik")
		} else if a := c.admissions[b.workload]; a != nil && !c.admits(a.proxied, b.workload, b.target, "TCP") {
			c.fail(at.field("port"), fmt.Sprintf("the route would publish port %d of %s, which a NetworkPolicy closes",
				b.target, b.workload), "add the port to the policy, or "+at.object.skipHint())
		}
	}
	return blocks
}

// addRoute records a route to the blocks of a backend.
func (c *converter) addRoute(r route, blocks []*serviceBlock) {
	if len(blocks) == 0 || !c.spend(r.at, 16*nodeCost) {
		return
	}

	for _, tag := range r.scopes {
		if c.spend(r.at, len(blocks[0].tags)) && !slices.Contains(blocks[0].tags, tag) {
			c.addTags(r.at, blocks, []string{tag})
		}
	}

	r.name, r.blocks = c.routerName(r.at.object, blocks[0]), blocks
	r.addServiceOptions(c, blocks[0])
	if r.entryPoints == nil && (r.tls || r.passthrough) {
		r.entryPoints = []string{"websecure"}
	}

	if r.passthrough {
		c.addTags(r.at, blocks, r.tags("tcp", "rule="+c.matcher(r.at, "HostSNI", cmp.Or(r.host, "*"))))
		return
	}

	r.rule = c.rule(r)
	if c.spend(r.at, 8*len(r.rule)) {
		c.routes = append(c.routes, &r)
	}
}

// writeRoutes adds the tags of the HTTP routes, which depend on each other.
func (c *converter) writeRoutes() {
	for _, r := range c.routes {
		others := c.overlapping(r)
		exclusive := c.exclusiveRule(r, others)
		c.recordRoute(r, exclusive, others)

		match := []string{"rule=" + exclusive}
		if priority := cmp.Or(r.priority, r.precedence()); priority != 0 {
			match = append(match, fmt.Sprint("priority=", priority))
		}

		tags := r.tags("http", match...)
		if r.scheme != "" {
			tags = append(tags, routerTags("http", r.name, "service="+r.name)...)
			tags = append(tags, "traefik.http.services."+r.name+".loadbalancer.server.scheme="+r.scheme)
		}
		if c.needsRedirect(r, others) {
			tags = append(tags, r.redirectTags(match)...)
		}
		c.addTags(r.at, r.blocks, tags)
	}
}

func (r *route) tags(protocol string, match ...string) []string {
	return routerTags(protocol, r.name, slices.Concat(match, []string{
		"entrypoints=" + strings.Join(r.entryPoints, ","), "middlewares=" + strings.Join(r.middlewares, ","),
		r.tlsTag(), "tls.options=" + r.tlsOptions,
	})...)
}

// redirectTags returns a router that redirects the route's HTTP requests to HTTPS.
func (r *route) redirectTags(match []string) []string {
	name := r.name + "_redirect"
	plain := route{name: name, routeOptions: routeOptions{entryPoints: r.audiences(), middlewares: []string{name}}}
	return append(plain.tags("http", match...), "traefik.http.middlewares."+name+".redirectscheme.scheme=https",
		"traefik.http.middlewares."+name+".redirectscheme.permanent=true")
}

// routerName returns a name that is unique among the routers of a Service.
func (c *converter) routerName(o *object, backend *serviceBlock) string {
	name := dnsLabel(o.name, 63)
	if strings.HasPrefix(name, dnsLabel(backend.name, 40)+"-") && strings.TrimRight(name, "0123456789") != name {
		name += "-route" // the routers of load balancers end with their port
	}

	key := objectKey{namespace: o.namespace, name: name}
	c.routers[key]++
	if n := c.routers[key]; n > 1 {
		return fmt.Sprintf("%s_%d", name, n)
	}
	return name
}

func (r *route) tlsTag() string {
	switch {
	case r.passthrough:
		return "tls.passthrough=true"
	case !r.tls:
		return "tls="
	case r.host == "" || r.host[0] == '*':
		return "tls=true"
	}
	return "tls.certresolver=default"
}

func (c *converter) rule(r route) string {
	var parts []string
	if r.host != "" {
		parts = append(parts, c.matcher(r.at, "Host", r.host))
	}

	switch trimmed := strings.TrimRight(r.path, "/"); {
	case r.pathType == pathRegexp:
		parts = append(parts, c.matcher(r.at, "PathRegexp", r.pattern))
	case !strings.HasPrefix(r.path, "/") || strings.ContainsAny(r.path, "{}"):
		c.fail(r.at, "invalid path", "start it with /, and remove any braces")
	case r.pathType == pathExact:
		parts = append(parts, c.matcher(r.at, "Path", r.path))
	case trimmed == "":
	case r.pathType == pathElements:
		parts = append(parts,
			"("+c.matcher(r.at, "Path", trimmed)+" || "+c.matcher(r.at, "PathPrefix", trimmed+"/")+")")
	case r.host == "" || r.host[0] == '*': // the length of the rule decides, so it must be comparable to the above
		parts = append(parts, "("+c.matcher(r.at, "Path", r.path)+" || "+c.matcher(r.at, "PathPrefix", r.path)+")")
	default:
		parts = append(parts, c.matcher(r.at, "PathPrefix", r.path))
	}

	all := cmp.Or(strings.Join(append(parts, r.matchers...), " && "), "PathPrefix(`/`)")
	if _, err := rule.Parse(all); err != nil {
		c.fail(r.at, "invalid route: "+shorten(err.Error()), "correct its host and path")
	}
	return all
}

// matcher returns a part of a rule. Its arguments cannot end it or become runtime variables.
func (c *converter) matcher(at position, name string, arguments ...string) string {
	for _, argument := range arguments {
		escapes := strings.ContainsAny(argument, "`\r\n") || strings.Contains(argument, "${")
		if escapes || len(argument) > rule.MaxLength {
			c.fail(at, "a route is too long, or contains a backquote, a line break or ${", "replace any placeholder")
			return ""
		}
	}
	return name + "(`" + strings.Join(arguments, "`, `") + "`)"
}
