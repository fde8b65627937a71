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

	"github.com/drover-io/drover/state"
)

// The ingress serves the routes in a project's labels, but does not read the configuration of the project's Traefik. If
// that restricts an entry point, its routers get a tag that repeats the setting. The ingress closes a route whose tags
// have a restriction that it does not understand.

// Settings of a guard that a router can take over.
const (
	guardMiddlewares = "http.middlewares"
	guardTLSOptions  = "http.tls.options"
)

var (
	// guardSetting matches the settings that may restrict an entry point. All but the first two are Traefik 1's.
	guardSetting = regexp.MustCompile(`^entrypoints\.([^.]+)\.` +
		`(http\.middlewares|http\.tls\.options|auth|whitelist|tls\.clientca|ca$)`)
	// closingTag matches the tags that closeGuarded adds.
	closingTag = regexp.MustCompile(`^traefik\.(?:http\.routers\.[^.]+\.)?entrypoints\.([^.]+)\.([^=]+)=(.*)`)
)

// guard is a setting of a Traefik service that may restrict who can use an entry point.
type guard struct {
	entryPoint, setting string
	value               string // names of middlewares or TLS options; otherwise "true"
	notDefault          bool   // routers that name no entry point do not use this one
}

func (g guard) String() string {
	return "entrypoints." + g.entryPoint + "." + g.setting + "=" + g.value
}

// remedy tells how a router gets the same protection from the ingress.
func (g guard) remedy() string {
	switch g.setting {
	case guardMiddlewares:
		return "add " + g.value + " to the label traefik.http.routers.NAME.middlewares of each router"
	case guardTLSOptions:
		return "add the label traefik.http.routers.NAME.tls.options=" + g.value + " to each router"
	}
	return "protect each route in its labels"
}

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

	unused := Input{Dir: c.in.Dir}.newVariables()                                    // so that its values appear in no note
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

func (t traefikSettings) guards() (all []guard) {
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

		g := guard{m[1], m[2], t[key], len(defaults) > 0 && !slices.Contains(defaults, m[1])}
		if g.setting != guardMiddlewares && g.setting != guardTLSOptions {
			g.value = "true" // it may hold password hashes
		}
		if g.setting != guardTLSOptions || strings.TrimSuffix(g.value, "@file") != "default" {
			all = append(all, g)
		}
	}
	return slices.Compact(all)
}

// addGuard records a guard of a Traefik service, without the middlewares that admit every client.
func (c *converter) addGuard(proxy string, g guard, services types.Services) {
	if g.setting == guardMiddlewares {
		var restricting []string
		for _, name := range commaList(g.value) {
			if admitsAll(name, services) {
				c.note(proxy, "the built-in ingress does not apply the middleware "+name+" of the entry point "+
					g.entryPoint+": to keep it, add it to each router's labels")
			} else if !slices.Contains(restricting, name) {
				restricting = append(restricting, name)
			}
		}
		g.value = strings.Join(restricting, ",")
	}

	if g.value != "" {
		c.guards = append(c.guards, g)
		c.note(proxy, fmt.Sprintf("%s does not apply to the built-in ingress, so it does not protect the routes of "+
			"other projects: %s", g, g.remedy()))
	}
}

// admitsAll reports whether the project's labels define a middleware, and only as one that rejects no client.
func admitsAll(middleware string, services types.Services) (defined bool) {
	harmless := []string{"compress", "headers", "redirectscheme", "redirectregex", "retry", "errors", "buffering"}
	prefix := "traefik.http.middlewares." + middlewareName(middleware) + "."

	for _, s := range services {
		tags, _ := labels(&service{ServiceConfig: s})
		for _, tag := range tags {
			option, ok := strings.CutPrefix(strings.ToLower(tag), prefix)
			kind := option[:strings.IndexAny(option+".", ".=")]
			if ok && (!slices.Contains(harmless, kind) || strings.HasPrefix(option, "headers.allowedhosts")) {
				return false
			}
			defined = defined || ok
		}
	}
	return defined
}

// middlewareName returns a reference to a middleware in the form that labels can always use.
func middlewareName(written string) string {
	return strings.TrimSuffix(strings.TrimSuffix(strings.ToLower(written), "@docker"), "@swarm")
}

func commaList(text string) []string {
	return strings.FieldsFunc(text, func(r rune) bool { return r == ',' || r == ' ' })
}

// closeGuarded returns a service's tags, with those that close its routes on guarded entry points.
func (c *converter) closeGuarded(s *service, tags []string) []string {
	for _, r := range routersIn(tags) {
		for _, g := range c.guards {
			if tag := r.prefix + g.String(); r.bypasses(g) && !slices.Contains(tags, tag) {
				tags = append(tags, tag)
				c.note(s.Name+".labels", fmt.Sprintf("the built-in ingress rejects requests for the routes on the "+
					"entry point %s, because it lacks Traefik's %s: %s, or remove that setting", g.entryPoint, g,
					g.remedy()))
			}
		}
	}
	return tags
}

// CheckGuards returns an error if the project's job would open routes that are closed in the stored one, only because
// the Traefik configuration that guards them is no longer available.
func (r *Result) CheckGuards(stored, job *state.Job) error {
	if r.knowsTraefik {
		return nil
	}

	for _, tag := range slices.Concat(tagsByService(stored)...) {
		m := closingTag.FindStringSubmatch(tag)
		if m == nil {
			continue
		}

		g := guard{entryPoint: m[1], setting: m[2], value: m[3]}
		opens := func(tags []string) bool {
			return slices.ContainsFunc(routersIn(tags), func(r router) bool {
				return r.bypasses(g) && !slices.Contains(tags, r.prefix+g.String())
			})
		}
		if !slices.ContainsFunc(tagsByService(job), opens) {
			continue
		}

		loss := fmt.Sprintf("the routes on the entry point %s would lose Traefik's %s", g.entryPoint, g)
		return fmt.Errorf("%s\n  To keep the protection, %s\n"+
			"  To drop it, first apply the project with Traefik, but without that setting", loss, g.remedy())
	}
	return nil
}

func tagsByService(j *state.Job) (all [][]string) {
	for _, g := range j.TaskGroups {
		for _, s := range g.Services {
			all = append(all, s.Tags)
		}
	}
	return all
}
