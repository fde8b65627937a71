package entrypoint

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"sync"

	"github.com/drover-io/drover/state/internal/stabletext"
	"github.com/drover-io/drover/state/rule"
)

// DefaultPrefix is the tag prefix that is always read.
const DefaultPrefix = "traefik"

// TagPrefix configures how the tags that start with a prefix are read. It corresponds to the provider settings of one
// Traefik installation.
type TagPrefix struct {
	Name string
	// EntryPoint, if set, serves all routers of the prefix, whichever entry points they name.
	EntryPoint string `json:",omitempty"`
	// DefaultRule is the rule of routers that have none. {{ .Name }} and {{ normalize .Name }} stand for the service.
	DefaultRule string `json:",omitempty"`
}

var (
	nameAction = regexp.MustCompile(`\{\{-?\s*(normalize\s+\.Name|\.Name\s*\|\s*normalize|\.Name)\s*-?\}\}`)
	separators = regexp.MustCompile(`[^\pL\pN]+`)
)

// Rule returns the rule of a service's routers that have none.
func (p TagPrefix) Rule(service string) string {
	if p.DefaultRule == "" {
		return "Host(`" + service + "`)"
	}
	return nameAction.ReplaceAllStringFunc(p.DefaultRule, func(action string) string {
		if strings.Contains(action, "normalize") {
			return strings.Trim(separators.ReplaceAllString(service, "-"), "-")
		}
		return service
	})
}

// TagPrefixes returns the prefixes that are read, starting with DefaultPrefix.
func (c *Config) TagPrefixes() []TagPrefix {
	all := []TagPrefix{{Name: DefaultPrefix}}
	if c == nil {
		return all
	}
	for _, p := range c.Prefixes {
		if p.Name == DefaultPrefix {
			all[0] = p
		} else {
			all = append(all, p)
		}
	}
	return all
}

// WithPrefix returns the configuration with a tag prefix added or replaced.
func (c *Config) WithPrefix(p TagPrefix) (*Config, error) {
	const maxRule = 1024
	p.Name, p.EntryPoint = strings.TrimSuffix(stabletext.ToLower(p.Name), "."), stabletext.ToLower(p.EntryPoint)
	if err := CheckName(p.Name); err != nil {
		return nil, err
	}
	for _, section := range []string{"enable", "http", "tcp", "udp", "frontend", "backend"} {
		if strings.HasPrefix(p.Name+".", DefaultPrefix+"."+section+".") {
			return nil, fmt.Errorf("the name would hide the tags that start with %s.%s", DefaultPrefix, section)
		}
	}
	if len(p.DefaultRule) > maxRule {
		return nil, fmt.Errorf("the default rule is longer than %d bytes", maxRule)
	}
	if strings.Contains(p.Rule("service"), "{{") {
		return nil, errors.New("the default rule can contain only {{ .Name }} and {{ normalize .Name }}")
	}
	if _, err := rule.Parse(p.Rule("service")); err != nil {
		return nil, fmt.Errorf("invalid default rule: %w", err)
	}
	next := c.without("", p.Name)
	next.Prefixes = append(next.Prefixes, p)
	slices.SortFunc(next.Prefixes, func(a, b TagPrefix) int { return strings.Compare(a.Name, b.Name) })
	return next.checked()
}

// WithoutPrefix returns the configuration without the named tag prefix.
func (c *Config) WithoutPrefix(name string) (*Config, error) { return c.without("", name).checked() }

// TagSet holds those tags of a service that have the same prefix, rewritten to start with DefaultPrefix.
type TagSet struct {
	Prefix   TagPrefix
	Tags     []string          // may include unrelated tags
	Original map[string]string // maps the rewritten tags to the service's own
}

// Split sorts the tags of a service by prefix, and returns a set for each of TagPrefixes. The longest prefix wins.
func (c *Config) Split(tags []string) (sets []TagSet) {
	for _, p := range c.TagPrefixes() {
		sets = append(sets, TagSet{Prefix: p})
	}
	if len(sets) == 1 {
		sets[0].Tags = tags
		return sets
	}
	for _, tag := range tags {
		set, trimmed := &sets[0], strings.TrimSpace(tag)
		for i := 1; i < len(sets); i++ { // a longer prefix sorts after the prefixes that it extends
			if dotted := sets[i].Prefix.Name + "."; len(trimmed) > len(dotted) &&
				stabletext.EqualFold(trimmed[:len(dotted)], dotted) {
				set = &sets[i]
			}
		}
		if set != &sets[0] {
			rewritten := DefaultPrefix + trimmed[len(set.Prefix.Name):]
			if set.Original == nil {
				set.Original = map[string]string{}
			}
			set.Original[rewritten] = tag
			tag = rewritten
		}
		set.Tags = append(set.Tags, tag)
	}
	return sets
}

var routerTag = sync.OnceValue(func() *regexp.Regexp {
	return regexp.MustCompile(`^([a-z0-9][a-z0-9_.-]{0,62}?)\.(http|tcp|udp)\.routers\.[^=]+\.[^=]+=`)
})

// enableTag matches only prefixes that mention Traefik, because other programs have enable tags too.
var enableTag = sync.OnceValue(func() *regexp.Regexp {
	return regexp.MustCompile(`^([a-z0-9_-]{0,24}traefik[a-z0-9_-]{0,24})\.enable=true$`)
})

// UnknownPrefixes returns the prefixes of the tags that define routers but are not read.
func (c *Config) UnknownPrefixes(tags []string) (names []string) {
	for _, tag := range c.Split(tags)[0].Tags {
		for _, pattern := range []*regexp.Regexp{routerTag(), enableTag()} {
			if m := pattern.FindStringSubmatch(stabletext.ToLower(tag)); m != nil && m[1] != DefaultPrefix {
				names = append(names, m[1])
			}
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}
