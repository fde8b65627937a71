package compose

import (
	"fmt"
	"net"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"

	"github.com/drover-io/drover/state"
)

// link is a reference from one service to another by host name.
type link struct {
	from, to string
	name     string // the name as written: the service's name or one of its aliases
	key      string // the key that contains it: "environment.DATABASE_URL"
	port     int    // 0 if no port follows the name
}

// hostKey matches the names of keys and flags whose value is a host.
var hostKey = regexp.MustCompile(`(?i)(^|[_.-])(h|hosts?|hostname|addr|address|servers?|url|uri|dsn|endpoint|upstream|broker|peer)$`)

// findLinks searches each service's environment, command and files for the names of other services.
func (c *converter) findLinks(names []string) {
	index := c.indexNames(names)
	for _, from := range names {
		s := c.project.Services[from]
		scan := func(at, key, text string) {
			for _, i := range index.candidates(text) {
				to := names[i]
				if to == from {
					continue
				}
				for _, alias := range index.aliases[i] {
					if port, found := mentions(alias, key, text); found {
						c.links = append(c.links, link{from: from, to: to, name: alias, key: at, port: port})
						break
					}
				}
			}
		}
		for _, name := range sorted(s.Environment) {
			if v := s.Environment[name]; v != nil {
				scan("environment."+name, name, *v)
			}
		}
		prev := ""
		for _, word := range s.Entrypoint {
			scan("entrypoint", prev, word)
			prev = word
		}
		for _, word := range s.Command {
			scan("command", prev, word)
			prev = word
		}
		for _, f := range c.files[from] {
			for _, text := range f.texts {
				scan(f.key, "", text)
			}
		}
	}
}

// aliases returns the names and addresses by which other services reach s.
func (c *converter) aliases(s types.ServiceConfig) []string {
	names := []string{s.Name, s.ContainerName, s.Hostname}
	for _, n := range sorted(s.Networks) {
		if n := s.Networks[n]; n != nil {
			names = append(append(names, n.Aliases...), n.Ipv4Address)
		}
	}
	return append(names, c.linkAliases[s.Name]...)
}

// linkAliases returns the names that the key "links" gives to each service.
func linkAliases(services types.Services) map[string][]string {
	names := map[string][]string{}
	for _, from := range sorted(services) {
		for _, l := range services[from].Links {
			to, alias, _ := strings.Cut(l, ":")
			names[to] = append(names[to], alias)
		}
	}
	return names
}

// hostNames returns the DNS names of a service within its project.
func (c *converter) hostNames(s *service) (names []string) {
	if s.mode != state.NetworkBridge {
		return nil
	}
	for _, name := range c.aliases(s.ServiceConfig) {
		switch {
		case name == "" || net.ParseIP(name) != nil || slices.Contains(names, name):
		case state.IsAlias(name):
			names = append(names, name)
		default:
			c.note(s.Name, fmt.Sprintf("%q is not a DNS name: other services cannot resolve it",
				secretMarker.ReplaceAllString(name, "…")))
		}
	}
	return names
}

// mentions reports whether text uses host as a host name, and returns the port that follows it.
func mentions(host, key, text string) (port int, found bool) {
	if host == "" || !strings.Contains(text, host) {
		return 0, false
	}
	name := regexp.QuoteMeta(host)
	if m := regexp.MustCompile(`(?:^|//|[@\s,="'\[(])` + name + `[:#](\d{2,5})\b`).FindStringSubmatch(text); m != nil {
		port, _ = strconv.Atoi(m[1]) // the pattern matches only digits
		return port, true
	}
	if text == host {
		return 0, hostKey.MatchString(strings.TrimLeft(key, "-"))
	}
	return 0, regexp.MustCompile(`(?:(?://|@)|(?i:host|server|addr|address|upstream)\w*["']?\s*[:=]>?\s*["']?)` + name +
		`(?:[/?\s"';]|$)`).MatchString(text)
}

// resolveLinks returns extra_hosts entries for the services of the same group that have no aliases. It adds a note for
// each reference to an address that only Compose assigns.
func (c *converter) resolveLinks(g *group, s *service) (hosts []string) {
	seen := map[string]bool{}
	for _, l := range c.links {
		if l.from != s.Name || seen[l.name] {
			continue
		}
		seen[l.name] = true
		if net.ParseIP(l.name) != nil {
			c.note(s.Name+"."+l.key, l.name+" is an address that Compose assigns to "+l.to+
				": use the service's name instead")
			continue
		}
		if to := g.service(l.to); to != nil && to.mode == s.mode && s.mode != state.NetworkBridge {
			hosts = append(hosts, l.name+":127.0.0.1")
		}
	}
	return hosts
}
