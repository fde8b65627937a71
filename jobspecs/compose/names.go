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

// link is a place where one service names another, as Compose lets it: the name is a host.
type link struct {
	from, to string
	name     string // as the text has it: the service's, or one that its container has
	at       string // the key that has it: "environment.DATABASE_URL"
	port     int    // 0 where none stands behind the name
}

// hostKey is what keys and flags are called that take a host.
var hostKey = regexp.MustCompile(`(?i)(^|[_.-])(h|hosts?|hostname|addr|address|servers?|url|uri|dsn|endpoint|upstream|broker|peer)$`)

// findLinks looks for the names of services in what the others are told: their environment, command and files.
func (c *converter) findLinks(names []string) {
	for _, from := range names {
		s := c.project.Services[from]
		look := func(at, key, text string) {
			for _, to := range names {
				if to == from {
					continue
				}
				for _, alias := range c.aliases(c.project.Services[to]) {
					if port, found := mentions(alias, key, text); found {
						c.links = append(c.links, link{from: from, to: to, name: alias, at: at, port: port})
						break
					}
				}
			}
		}
		for _, name := range sorted(s.Environment) {
			if v := s.Environment[name]; v != nil {
				look("environment."+name, name, *v)
			}
		}
		before := ""
		for _, word := range s.Entrypoint {
			look("entrypoint", before, word)
			before = word
		}
		for _, word := range s.Command {
			look("command", before, word)
			before = word
		}
		for _, f := range c.files[from] {
			for _, text := range f.texts {
				look(f.at, "", text)
			}
		}
	}
}

// aliases are the names, and the addresses, by which others reach a service.
func (c *converter) aliases(s types.ServiceConfig) []string {
	names := []string{s.Name, s.ContainerName, s.Hostname}
	for _, n := range sorted(s.Networks) {
		if n := s.Networks[n]; n != nil {
			names = append(append(names, n.Aliases...), n.Ipv4Address)
		}
	}
	for _, other := range sorted(c.project.Services) {
		for _, l := range c.project.Services[other].Links {
			if to, alias, _ := strings.Cut(l, ":"); to == s.Name {
				names = append(names, alias)
			}
		}
	}
	return names
}

// hostNames are the DNS names of a service within its project.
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
				marked.ReplaceAllString(name, "…")))
		}
	}
	return names
}

// mentions reports whether a text names a host, and the port behind it.
func mentions(host, key, text string) (port int, found bool) {
	if host == "" || !strings.Contains(text, host) {
		return 0, false
	}
	name := regexp.QuoteMeta(host)
	if m := regexp.MustCompile(`(?:^|//|[@\s,="'\[(])` + name + `[:#](\d{2,5})\b`).FindStringSubmatch(text); m != nil {
		port, _ = strconv.Atoi(m[1]) //nolint:errcheck // they are digits
		return port, true
	}
	if text == host {
		return 0, hostKey.MatchString(strings.TrimLeft(key, "-"))
	}
	return 0, regexp.MustCompile(`(?:(?://|@)|(?i:host|server|addr|address|upstream)\w*["']?\s*[:=]>?\s*["']?)` + name +
		`(?:[/?\s"';]|$)`).MatchString(text)
}

// sayLinks reports references to addresses that only Compose assigns, and resolves the names of services in the same
// group to their own allocation.
func (c *converter) sayLinks(g *group, s *service) (hosts []string) {
	said := map[string]bool{}
	for _, l := range c.links {
		if l.from != s.Name || said[l.name] {
			continue
		}
		said[l.name] = true
		if net.ParseIP(l.name) != nil {
			c.note(s.Name+"."+l.at, l.name+" is an address that Compose gives to "+l.to+": write the "+
				"service's name instead")
			continue
		}
		if to := g.service(l.to); to != nil && to.mode == s.mode {
			hosts = append(hosts, l.name+":127.0.0.1")
		}
	}
	return hosts
}
