package state

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/drover-io/drover/state/entrypoint"
	"github.com/drover-io/drover/state/internal/stabletext"
	"github.com/drover-io/drover/state/internal/traefik"
	"github.com/drover-io/drover/state/rule"
)

// anyConnection is the rule that matches every connection. UDP routers have no rule, and get this one.
const anyConnection = "HostSNI(`*`)"

// readStream parses a traefik.tcp or traefik.udp tag. words are the protocol, the object kind, the object name and the
// parts of the option.
func (t *tagParser) readStream(tag string, words []string, value string) {
	section := stabletext.ToLower(strings.Join(words[:min(len(words), 2)], "."))
	sections := []string{"tcp.routers", "tcp.services", "tcp.middlewares", "udp.routers", "udp.services"}
	if len(words) < 4 || !slices.Contains(sections, section) {
		if key := strings.Join(words, "."); traefik.KeyRestrictsAccess(key) {
			t.badTCP = truncate(key, maxNameBytes)
		}
		t.ignore(tag, "only routers, services and TCP middlewares are supported")
		return
	}
	if t.streams == nil {
		t.streams = map[string]map[string]*tagObject{}
	}
	if t.streams[section] == nil {
		t.streams[section] = map[string]*tagObject{}
	}
	setOption(t.streams[section], words[2], stabletext.ToLower(strings.Join(words[3:], ".")), tag, value)
}

// streamRoutes returns the routes of the TCP and UDP routers.
func (t *tagParser) streamRoutes() (out []serviceRoute) {
	for _, network := range []string{EntryTCP, EntryUDP} {
		routers := t.streams[network+".routers"]
		for _, name := range sortedKeys(routers) {
			g := routers[name]
			if t.level3 {
				t.ignore(g.tag, "TCP and UDP routers require that all servers are upgraded")
			} else if t.budget.spend(2 * (routeCost + len(g.name) + len(g.tag))) {
				out = append(out, t.streamRouter(network, g)...)
			}
		}
	}
	return out
}

// streamRouter returns the routes of a TCP or UDP router on its entry points.
func (t *tagParser) streamRouter(network string, g *tagObject) (out []serviceRoute) {
	r := serviceRoute{Route: Route{Name: g.name, Tags: g.tag, Rule: cmp.Or(g.get("rule"), anyConnection)}}
	if !t.budget.spend(errorCost + classCost*rule.CountUnicodeClasses(r.Rule)) {
		return nil
	}
	parsed, err := rule.ParseTCP(r.Rule)
	if err == nil {
		t.budget.spend(stepCost * parsed.Steps())
	}
	p, protocol := t.placement(g), network
	switch {
	case network == EntryUDP:
	case g.isTrue("tls.passthrough"):
		protocol = EntryPassthrough
	case p.tls:
		protocol = EntryTLS
	}
	if reason := invalidStream(g, protocol, p, parsed, err); reason != "" {
		t.ignore(g.tag, reason)
		return nil
	}
	if protocol == EntryTLS && g.get("tls.certresolver") != "" {
		r.Certificate, r.Domains = TLSResolver, t.certificateDomains(g)
	}
	r.Priority, _ = strconv.Atoi(g.get("priority"))
	if r.Priority == 0 && r.Rule != anyConnection {
		r.Priority = len(r.Rule)
	}
	if !t.rulesOnly {
		r.Middlewares = slices.Concat(t.streamTLS(g, protocol), t.streamMiddlewares(g))
		if err := t.streamService(network, g, &r.Route); err != nil {
			r.Middlewares = append(r.Middlewares, t.missing(fmt.Sprintf("router %q: %v", g.name, err)))
		}
	}
	r.checks = checksOf(r.Middlewares)
	for _, e := range p.served {
		out = append(out, r.on(e, protocol))
	}
	return t.charge(append(out, t.onMissing(r, p, protocol, !parsed.NamesHosts())...))
}

// invalidStream returns why a TCP or UDP router cannot be served, or "". err is the error from parsing its rule.
func invalidStream(g *tagObject, protocol string, p placement, parsed *rule.Rule, err error) string {
	switch {
	case err != nil:
		return "invalid rule: " + err.Error()
	case protocol != EntryUDP && g.get("rule") == "":
		return "a TCP router requires a rule, such as " + anyConnection
	case (protocol == EntryTCP || protocol == EntryUDP) && parsed.NamesHosts():
		return "only TLS connections name a host; set tls=true or tls.passthrough=true, or use " + anyConnection
	case (protocol == EntryTCP || protocol == EntryUDP) && !p.named:
		return "a router without TLS takes all connections of its ports, so it must name an entry point"
	}
	return ""
}

// streamTLS returns the middleware that enforces the TLS options of a TCP router. They have no effect on a connection
// that is passed through.
func (t *tagParser) streamTLS(g *tagObject, protocol string) []Middleware {
	written := g.get("tls.options")
	switch {
	case protocol == EntryTLS:
		return t.tlsOptions(written)
	case protocol == EntryUDP && written != "":
		return []Middleware{t.missing(fmt.Sprintf("router %q: UDP routers do not support tls.options", g.name))}
	}
	return nil
}

// streamMiddlewares returns the middlewares of a TCP router. Only allow lists are supported.
func (t *tagParser) streamMiddlewares(g *tagObject) []Middleware {
	out := t.unknownStreamGuards(g)
	for _, written := range g.list("middlewares") {
		m := t.findTCP(written)
		if !t.budget.spend(visitCost + len(written) + m.size()) {
			return append(out, Middleware{Missing: tooLarge})
		}
		if m == nil {
			out = append(out, t.undefined(undefinedMiddleware(written)))
			continue
		}
		lists := []string{"ipallowlist.sourcerange", "ipwhitelist.sourcerange"}
		for _, option := range sortedKeys(m.options) {
			if !slices.Contains(lists, option) && option != "inflightconn.amount" {
				m.get(option)
				out = append(out, t.missing(fmt.Sprintf("TCP middleware %q: %s is not supported", m.name,
					truncate(option, maxNameBytes))))
			}
		}
		for _, kind := range []string{"ipallowlist", "ipwhitelist"} {
			if _, has := m.options[kind+".sourcerange"]; !has {
				continue
			}
			allow, err := allowList(m.reader(kind))
			if err != nil {
				allow = t.missing(fmt.Sprintf("TCP middleware %q: %v", m.name, err))
			}
			out = append(out, allow)
		}
	}
	return out
}

// findTCP returns the named TCP middleware from the service's own tags or a stored configuration, or nil.
func (t *tagParser) findTCP(written string) *tagObject {
	name, provider, _ := strings.Cut(stabletext.ToLower(written), "@")
	if own := t.streams["tcp.middlewares"][name]; own != nil && provider != "file" {
		return own
	}
	return t.lent.stored(storedTCPMiddlewares, name)
}

// unknownStreamGuards is like unknownGuards for a TCP or UDP router.
func (t *tagParser) unknownStreamGuards(g *tagObject) []Middleware {
	out := slices.Clone(t.unknown)
	if t.badTCP != "" {
		out = append(out, t.missing(fmt.Sprintf("tag %q is not supported and may restrict access", t.badTCP)))
	}
	for _, option := range sortedKeys(g.options) {
		if option != "tls.passthrough" && option != "tls.options" &&
			traefik.RouterOptionRestrictsAccess(option, g.options[option]) {
			out = append(out, t.missing(fmt.Sprintf("router %q: %s=%s is not supported and may restrict access", g.name,
				truncate(option, maxNameBytes), truncate(g.get(option), maxNameBytes))))
		}
	}
	return out
}

// streamService applies the options of a TCP or UDP router's service, which must be the one that has the tags.
func (t *tagParser) streamService(network string, g *tagObject, r *Route) error {
	const lb = "loadbalancer."
	services := t.streams[network+".services"]
	name, provider, _ := strings.Cut(stabletext.ToLower(g.get("service")), "@")
	if name == "" && len(services) == 1 {
		name = sortedKeys(services)[0]
	}
	s := services[name]
	switch {
	case provider == "file" || s == nil && name != "" && !stabletext.EqualFold(name, t.service):
		return fmt.Errorf("service %q is not defined in the same tags", g.get("service"))
	case s == nil:
		return nil
	case len(s.subOptions("weighted")) > 0 || s.isTrue(lb+"server.tls"):
		return fmt.Errorf("service %q: weighted services and TLS to the backend are not supported", s.name)
	}
	if text := s.get(lb + "server.port"); text != "" {
		port, err := strconv.ParseUint(text, 10, 16)
		if err != nil || port == 0 {
			return fmt.Errorf("invalid port %q", truncate(text, maxNameBytes))
		}
		r.Port = int(port)
	}
	if version := s.get(lb + "proxyprotocol.version"); version == "1" {
		r.Scheme = SchemeProxyV1
	} else if version != "" || s.isTrue(lb+"proxyprotocol") {
		r.Scheme = SchemeProxyV2
	}
	return nil
}

// exclusivePorts returns the names of the ports that a TCP or UDP route claims for its namespace because its rule names
// no host. The ports 80 and 443 are always shared.
func exclusivePorts(config *IngressConfig, r *Route, parsed *rule.Rule) (names []string) {
	name, _ := r.EntryPoint()
	if e := config.Find(name); e != nil && !r.IsHTTP() && !parsed.NamesHosts() {
		for _, port := range e.Ports {
			if !entrypoint.IsWebPort(port) {
				names = append(names, portName(port))
			}
		}
	}
	return names
}
