package kubernetes

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/drover-io/drover/internal/entrypoint"
	"github.com/drover-io/drover/internal/rule"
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
}

const rankLimit = 100

// routeOptions holds what all routes of an object share.
type routeOptions struct {
	entryPoints []string // nil for the public ones
	middlewares []string
	tls         bool
	tlsOptions  string
	passthrough bool
	scheme      string
	priority    int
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
	c.note(o.root, "its routes are closed until you add the entry point "+name+"; omit --allow to make them public",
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
		}
	}
	return blocks
}

// addRoute gives the blocks of a backend a router.
func (c *converter) addRoute(r route, blocks []*serviceBlock) {
	if len(blocks) == 0 || !c.spend(r.at, 16*nodeCost) {
		return
	}

	name := c.routerName(r.at.object, blocks[0])
	r.addServiceOptions(c, blocks[0])
	if r.entryPoints == nil && (r.tls || r.passthrough) {
		r.entryPoints = []string{"websecure"}
	}

	protocol, options := "http", []string{"rule=" + c.rule(r)}
	if r.passthrough {
		protocol, options = "tcp", []string{"rule=" + c.matcher(r.at, "HostSNI", cmp.Or(r.host, "*"))}
	} else if priority := cmp.Or(r.priority, r.precedence()); priority != 0 {
		options = append(options, fmt.Sprint("priority=", priority))
	}

	options = append(options, "entrypoints="+strings.Join(r.entryPoints, ","),
		"middlewares="+strings.Join(r.middlewares, ","), r.tlsTag(), "tls.options="+r.tlsOptions)
	tags := routerTags(protocol, name, options...)
	if r.scheme != "" && !r.passthrough {
		tags = append(tags, routerTags(protocol, name, "service="+name)...)
		tags = append(tags, "traefik.http.services."+name+".loadbalancer.server.scheme="+r.scheme)
	}
	c.addTags(r.at, blocks, tags)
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

func (r route) tlsTag() string {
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

// precedence returns the router's priority, or 0 for the default, which is the length of its rule. That also decides
// between equal priorities. Routers without an exact host must stay below the shortest rule of any other job.
func (r route) precedence() int {
	const abovePlainHosts, aboveAllPrefixes = 1000, 1_000_000

	specific := countTrue(r.pathType == pathExact || r.pathType == pathRegexp)
	length := len(strings.TrimRight(r.path, "/"))

	switch {
	case r.fallback:
		return -1
	case r.host == "":
		return 1 + specific
	case r.host[0] == '*':
		return 3 + specific
	case r.pathType == pathExact:
		return aboveAllPrefixes + r.rank
	case length+r.rank == 0:
		return 0
	}
	return abovePlainHosts + length*rankLimit + r.rank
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
		parts = append(parts, "("+c.matcher(r.at, "Path", trimmed)+" || "+c.matcher(r.at, "PathPrefix", trimmed+"/")+")")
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
		if len(argument) > rule.MaxLength || strings.ContainsAny(argument, "`\r\n") || strings.Contains(argument, "${") {
			c.fail(at, "a route is too long, or contains a backquote, a line break or ${", "replace any placeholder")
			return ""
		}
	}
	return name + "(`" + strings.Join(arguments, "`, `") + "`)"
}
