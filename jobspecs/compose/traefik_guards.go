package compose

import (
	"fmt"
	"net"
	"net/netip"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"

	"github.com/drover-io/drover/jobspecs/routers"
)

// The ingress serves the routes in a project's labels, but does not read the configuration of the project's Traefik. If
// that restricts an entry point, its routers get a tag that repeats the setting. The ingress closes a route whose tags
// have a restriction that it does not understand.

// guardSetting matches the settings that may restrict an entry point. All but the first two are Traefik 1's.
var guardSetting = regexp.MustCompile(`^entrypoints\.([^.]+)\.` +
	`(http\.middlewares|http\.tls\.options|auth|whitelist|tls\.clientca|ca$)`)

// findGuards reads the configuration of the project's Traefik services. Those of other profiles count too, so that
// leaving one out opens no route.
func (c *converter) findGuards() {
	services, anyUnread := c.project.AllServices(), false
	for _, name := range sorted(services) {
		s := c.withEnvironment(services[name])
		settings, unread := c.traefikSettings(s)
		setsEntryPoint := func(key string) bool { return strings.HasPrefix(key, "entrypoints.") }
		if !traefikImage.MatchString(services[name].Image) && !slices.ContainsFunc(sorted(settings), setsEntryPoint) {
			continue
		}

		c.knowsTraefik = true
		if unread != "" {
			anyUnread = true
			c.note(name+".volumes", "cannot read "+unread+": if Traefik's configuration restricts an entry point, the "+
				"built-in ingress serves its routes without that, so add its middlewares to each router's labels")
		}
		if address := settings.privateAddress(services[name]); address != "" {
			c.note(name, "listens only at "+address+", but the built-in ingress serves the same routes at every "+
				"address of all nodes: to restrict that, see `drover ingress entrypoint set --help`")
		}
		for _, g := range settings.guards() {
			c.addGuard(name, g, services)
		}
	}
	c.knowsTraefik = c.knowsTraefik && !anyUnread
}

// withEnvironment returns a service with its complete environment. Loading resolves that only for the enabled profiles.
func (c *converter) withEnvironment(s types.ServiceConfig) types.ServiceConfig {
	if _, enabled := c.project.Services[s.Name]; enabled {
		return s
	}

	// Separate variables keep its values out of the notes.
	unused := Input{Dir: c.in.Dir}.newVariables()
	if env, err := unused.serviceEnvironment(s, c.project.Environment); err == nil { // it need not be able to run
		s.Environment = env
	}
	return s
}

// privateAddress returns the one address to which a Traefik service binds port 80 or 443, or "".
func (t traefikSettings) privateAddress(s types.ServiceConfig) string {
	var all []string
	for _, p := range s.Ports {
		all = append(all, net.JoinHostPort(strings.Trim(p.HostIP, "[]"), strconv.Itoa(int(p.Target))))
	}
	for _, key := range sorted(t) {
		if strings.HasPrefix(key, "entrypoints.") && strings.HasSuffix(key, ".address") {
			all = append(all, strings.TrimSuffix(t[key], "/tcp"))
		}
	}

	for _, text := range all {
		a, err := netip.ParseAddrPort(text)
		if err == nil && !a.Addr().IsUnspecified() && (a.Port() == 80 || a.Port() == 443) {
			return a.Addr().String()
		}
	}
	return ""
}

func (t traefikSettings) guards() (all []routers.Guard) {
	var defaults []string
	for key, value := range t {
		if name, ok := strings.CutSuffix(key, ".asdefault"); ok && strings.EqualFold(value, "true") {
			defaults = append(defaults, strings.TrimPrefix(name, "entrypoints."))
		}
	}

	for _, key := range sorted(t) {
		m := guardSetting.FindStringSubmatch(key)
		if m == nil || t[key] == "" {
			continue
		}

		g := routers.Guard{EntryPoint: m[1], Setting: m[2], Value: t[key]}
		g.NotDefault = len(defaults) > 0 && !slices.Contains(defaults, m[1])
		if g.Setting != routers.Middlewares && g.Setting != routers.TLSOptions {
			g.Value = "true" // it may hold password hashes
		}
		if g.Setting != routers.TLSOptions || strings.TrimSuffix(g.Value, "@file") != "default" {
			all = append(all, g)
		}
	}
	return slices.Compact(all)
}

// addGuard records a guard of a Traefik service, without the middlewares that admit every client.
func (c *converter) addGuard(proxy string, g routers.Guard, services types.Services) {
	if g.Setting == routers.Middlewares {
		var restricting []string
		for _, name := range routers.List(g.Value) {
			if routers.AdmitsAll(name, allTags(services)) {
				c.note(proxy, "the built-in ingress does not apply the middleware "+name+" of the entry point "+
					g.EntryPoint+": to keep it, add it to each router's labels")
			} else if !slices.Contains(restricting, name) {
				restricting = append(restricting, name)
			}
		}
		g.Value = strings.Join(restricting, ",")
	}

	if g.Value != "" {
		c.guards = append(c.guards, g)
	}
}

// allTags returns the labels of all services that are for a proxy.
func allTags(services types.Services) (all []string) {
	for _, s := range services {
		tags, _ := labels(&service{ServiceConfig: s})
		all = append(all, tags...)
	}
	return all
}

// closeGuarded returns a service's tags, with those that close its routes on guarded entry points.
func (c *converter) closeGuarded(s *service, tags []string) []string {
	for _, r := range routers.In(tags) {
		for _, g := range c.guards {
			if tag := r.Prefix + g.String(); r.Bypasses(g) && !slices.Contains(tags, tag) {
				tags = append(tags, tag)
				c.note(s.Name+".labels", fmt.Sprintf("the built-in ingress rejects requests for the routes on the "+
					"entry point %s, because it lacks Traefik's %s: %s, or remove that setting", g.EntryPoint, g,
					g.Remedy()))
			}
		}
	}
	return tags
}
