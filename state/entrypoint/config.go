package entrypoint

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/drover-io/drover/state/internal/stabletext"
)

const (
	// MaxPorts limits the distinct ports of all entry points. Every node has a socket for each.
	MaxPorts       = 120
	maxEntryPoints = 120
	maxPrefixes    = 16
)

// Config holds what operators have configured. It is immutable, and nil is the empty Config.
type Config struct {
	EntryPoints []EntryPoint `json:",omitempty"` // sorted by name
	Prefixes    []TagPrefix  `json:",omitempty"` // sorted by name
}

// Defined returns the entry points that operators have configured.
func (c *Config) Defined() []EntryPoint {
	if c == nil {
		return nil
	}
	return c.EntryPoints
}

// Find returns the configured entry point with a lower-case name, or nil.
func (c *Config) Find(name string) *EntryPoint {
	all := c.Defined()
	if i := slices.IndexFunc(all, func(e EntryPoint) bool { return e.Name == name }); i >= 0 {
		return &all[i]
	}
	return nil
}

// Resolve returns the entry point that a router means by a name, or nil. The customary names of ports 80 and 443 that
// are not configured themselves follow http or web, and https or websecure.
func (c *Config) Resolve(name string) *EntryPoint {
	name = stabletext.ToLower(name)
	if e := c.Find(name); e != nil {
		return e
	}
	switch Class(name) {
	case HTTP:
		return cmp.Or(c.Find(HTTP), c.Find("web"), builtIn(HTTP))
	case HTTPS:
		return cmp.Or(c.Find(HTTPS), c.Find("websecure"), builtIn(HTTPS))
	}
	if port := portIn(name); name == PortName(port) {
		if all := c.WithPort(port); len(all) == 1 {
			return all[0]
		}
	}
	return nil
}

// WithPort returns the configured entry points that have a port.
func (c *Config) WithPort(port int) (all []*EntryPoint) {
	for i, e := range c.Defined() {
		if slices.Contains(e.Ports, port) {
			all = append(all, &c.EntryPoints[i])
		}
	}
	return all
}

// Ports returns the ports of the configured entry points other than 80 and 443, in ascending order.
func (c *Config) Ports() (ports []int) {
	for _, e := range c.Defined() {
		ports = append(ports, e.Ports...)
	}
	slices.Sort(ports)
	return slices.DeleteFunc(slices.Compact(ports), IsWebPort)
}

// All returns the built-in entry points that are not replaced, followed by the configured ones.
func (c *Config) All() (all []EntryPoint) {
	for _, name := range []string{HTTP, HTTPS} {
		if e := c.Resolve(name); e.BuiltIn {
			all = append(all, *e)
		}
	}
	return append(all, c.Defined()...)
}

// Defaults returns the entry points of routers that name none.
func (c *Config) Defaults() (all []*EntryPoint) {
	for i, e := range c.Defined() {
		if e.Default {
			all = append(all, &c.EntryPoints[i])
		}
	}
	if all == nil {
		return []*EntryPoint{c.Resolve(HTTP), c.Resolve(HTTPS)}
	}
	return all
}

// With returns the configuration with an entry point added or replaced.
func (c *Config) With(e EntryPoint) (*Config, error) {
	e, err := e.normalized()
	if err != nil {
		return nil, err
	}
	next := c.without(e.Name, "")
	next.EntryPoints = append(next.EntryPoints, e)
	slices.SortFunc(next.EntryPoints, func(a, b EntryPoint) int { return strings.Compare(a.Name, b.Name) })
	return next.checked()
}

// Without returns the configuration without the named entry point.
func (c *Config) Without(name string) (*Config, error) { return c.without(name, "").checked() }

func (c *Config) without(entryPoint, prefix string) *Config {
	c = cmp.Or(c, &Config{})
	return &Config{
		EntryPoints: slices.DeleteFunc(slices.Clone(c.EntryPoints),
			func(e EntryPoint) bool { return e.Name == entryPoint }),
		Prefixes: slices.DeleteFunc(slices.Clone(c.Prefixes), func(p TagPrefix) bool { return p.Name == prefix }),
	}
}

// checked verifies the limits and references of the configuration, and returns it, or nil if it is empty.
func (c *Config) checked() (*Config, error) {
	switch {
	case len(c.EntryPoints) == 0 && len(c.Prefixes) == 0:
		return nil, nil
	case len(c.EntryPoints) > maxEntryPoints || len(c.Ports()) > MaxPorts || len(c.Prefixes) > maxPrefixes:
		return nil, fmt.Errorf("a cluster can have at most %d entry points, %d ports and %d tag prefixes",
			maxEntryPoints, MaxPorts, maxPrefixes)
	}
	for _, e := range c.EntryPoints {
		switch to := c.Resolve(e.Redirect); {
		case e.Redirect == "":
		case to == nil:
			return nil, fmt.Errorf("%s redirects to entry point %.64q, which must exist", e.Name, e.Redirect)
		case to.TLSPort() == 0:
			return nil, fmt.Errorf("%s redirects to entry point %s, which needs a port other than 80", e.Name, to.Name)
		}
	}
	for _, p := range c.Prefixes {
		if p.EntryPoint != "" && c.Resolve(p.EntryPoint) == nil {
			return nil, fmt.Errorf("tag prefix %s uses entry point %.64q, which must exist", p.Name, p.EntryPoint)
		}
	}
	return c, nil
}
