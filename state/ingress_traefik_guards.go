package state

import (
	"fmt"
	"slices"
	"strings"

	"github.com/drover-io/drover/internal/nearest"
)

// A tag that restricts access and is not understood closes its route: ignoring it would let everybody in.

// resembles reports whether a word is one of words, or a misspelling of one.
func resembles(word string, words ...string) bool {
	return nearest.Name(word, words) != ""
}

// closeIfGuard closes all routers of the service if a tag that belongs to none of them seems to restrict access.
func (t *traefik) closeIfGuard(tag string) bool {
	key, _, _ := strings.Cut(tag, "=")
	key = truncate(strings.TrimSpace(key), maxNameBytes)
	words := strings.FieldsFunc(strings.ToLower(key), func(r rune) bool { return strings.ContainsRune(".: ", r) })
	guards := slices.ContainsFunc(words, func(word string) bool {
		return word == "auth" || resembles(word, "middlewares", "entrypoints", "basicauth", "digestauth", "forwardauth",
			"whitelist", "whitelistsourcerange", "ipwhitelist", "ipallowlist", "ipstrategy", "allowedhosts",
			"clientauth")
	})
	if !guards && !strings.Contains(strings.ToLower(key), ".tls.options") {
		return false
	}
	m := t.missing(fmt.Sprintf("tag %q is not understood and may restrict access", key))
	if t.unknown == nil {
		t.unknown = []Middleware{m}
	}
	return true
}

// unknownGuards closes a router that has such an option.
func (t *traefik) unknownGuards(g *tagged) []Middleware {
	out := slices.Clone(t.unknown)
	for _, option := range sortedKeys(g.options) {
		if routerGuard(option, g.options[option]) {
			out = append(out, t.missing(fmt.Sprintf("router %q: %s=%s is not supported and may restrict access", g.name,
				truncate(option, maxNameBytes), truncate(g.get(option), maxNameBytes))))
		}
	}
	return out
}

func routerGuard(option, value string) bool {
	word, rest, _ := strings.Cut(option, ".")
	switch {
	case slices.Contains([]string{"rule", "priority", "entrypoints", "middlewares", "service", "tls"}, option):
		return false
	case option == "tls.options": // every router without the tag has the default ones
		return !slices.Contains([]string{"", "default", "default@file"}, value)
	case word == "tls":
		first, _, _ := strings.Cut(rest, ".")
		return !resembles(first, "certresolver", "domains")
	}
	return word == "auth" || strings.HasPrefix(rest, "options") || resembles(word, "rule", "middlewares", "entrypoints",
		"service", "parentrefs", "basicauth", "forwardauth", "whitelist", "ipallowlist", "ipwhitelist")
}

// unknownOption returns an error if a middleware has an option that was not read and that may restrict access.
func unknownOption(g *tagged, kind string) error {
	for _, option := range sortedKeys(g.options) {
		rest, ours := strings.CutPrefix(option, kind+".")
		if ours && !g.used[option] && middlewareGuard(kind, rest, g.options[option]) {
			return fmt.Errorf("%s is not supported and may restrict access", truncate(rest, maxNameBytes))
		}
	}
	return nil
}

func middlewareGuard(kind, option, value string) bool {
	word, _, _ := strings.Cut(option, ".")
	switch kind {
	case "ipallowlist", "ipwhitelist":
		return option != "rejectstatuscode" && (option != "ipstrategy.depth" || value != "0")
	case "basicauth":
		return option != "usersfile" // which would only admit more users
	case "ratelimit":
		return word != "sourcecriterion" && word != "redis" // the limit still holds, by client address
	case "headers":
		return resembles(word, "allowedhosts") && value != ""
	}
	return false
}

// redacted returns middlewares without the credentials that they may hold.
func redacted(all []Middleware) []Middleware {
	const hidden = "<redacted>"
	for _, m := range all {
		if m.BasicAuth != nil {
			m.BasicAuth.Users = []string{hidden}
		}
		if m.Headers != nil {
			for name := range m.Headers.Request {
				m.Headers.Request[name] = hidden
			}
		}
	}
	return all
}
