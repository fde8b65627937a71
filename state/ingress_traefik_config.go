package state

import (
	"cmp"
	"fmt"
	"iter"
	"slices"
	"strings"

	"github.com/drover-io/drover/state/internal/stabletext"
	"github.com/drover-io/drover/state/internal/traefik"
)

// IngressConfigCommand is the command that stores a TraefikConfig, for messages.
const IngressConfigCommand = "drover ingress config put FILE"

// Limits on stored configurations.
const (
	MaxTraefikConfigBytes = 1 << 20 // for the files of one configuration, and again for its definitions
	maxTraefikConfigs     = 200
	maxAllTraefikConfigs  = 8 << 20 // bytes in the definitions of all configurations
)

// TraefikConfig is a Traefik dynamic configuration that an operator has stored. The routes of all namespaces can use
// its definitions. It may contain password hashes and tokens. From level 4 on.
type TraefikConfig struct {
	Name  string
	Files map[string]string // the text of the YAML and TOML files, by path

	Middlewares    TraefikDefinitions `json:",omitempty"`
	TCPMiddlewares TraefikDefinitions `json:",omitempty"`
	TLSOptions     TraefikDefinitions `json:",omitempty"`
	// Services serve the pages of errors middlewares. Their options are url, passhostheader and insecureskipverify.
	Services    TraefikDefinitions `json:",omitempty"`
	CreateIndex uint64
	ModifyIndex uint64
}

// TraefikDefinitions maps names to options, which are written as in service tags. Names and options are in lower case.
type TraefikDefinitions = map[string]map[string]string

// Keys in Lent of the definitions of all stored configurations. They are not valid namespaces.
const (
	storedMiddlewares    = "@middleware"
	storedTCPMiddlewares = "@TCP middleware"
	storedTLSOptions     = "@TLS options"
	storedServices       = "@service"
)

func (c *TraefikConfig) definitions() map[string]TraefikDefinitions {
	return map[string]TraefikDefinitions{storedMiddlewares: c.Middlewares, storedTLSOptions: c.TLSOptions,
		storedTCPMiddlewares: c.TCPMiddlewares, storedServices: c.Services}
}

// size returns the size of the definitions in bytes.
func (c *TraefikConfig) size() (n int) {
	for _, all := range c.definitions() {
		for name, options := range all {
			n += len(name) + (&tagObject{options: options}).size()
		}
	}
	return n
}

func traefikConfigTable() tableSpec[TraefikConfig] {
	return tableSpec[TraefikConfig]{
		name: "traefik-configs", key: func(c *TraefikConfig) string { return c.Name },
		backup:   backupPlain,
		indexes:  func(c *TraefikConfig) (*uint64, *uint64) { return &c.CreateIndex, &c.ModifyIndex },
		commands: []commandKind{command[PutTraefikConfig](), command[DeleteTraefikConfig]()},
	}
}

// TraefikConfig returns the named configuration, or nil.
func (s *Snapshot) TraefikConfig(name string) *TraefikConfig {
	return tableOf[TraefikConfig](s).get(name)
}

// TraefikConfigs yields all stored configurations, sorted by name.
func (s *Snapshot) TraefikConfigs() iter.Seq[*TraefikConfig] { return tableOf[TraefikConfig](s).all() }

// RoutePolicyIndex returns a Raft index at or after the last change to a stored configuration or a namespace. Such a
// change may affect any route.
func (s *Snapshot) RoutePolicyIndex() uint64 {
	return max(changedAt[TraefikConfig](s), changedAt[Namespace](s))
}

// PutTraefikConfig creates or replaces a stored configuration.
type PutTraefikConfig struct {
	RequestID string
	Config    TraefikConfig // its Raft indexes are ignored
	Time      int64
}

func (c PutTraefikConfig) info() commandInfo {
	return commandInfo{kind: "PutTraefikConfig", level: 4, at: c.Time, request: c.RequestID,
		object: "Traefik configuration " + c.Config.Name}
}

func (c PutTraefikConfig) apply(t *tx) (any, error) {
	fail := func(format string, args ...any) (any, error) {
		return nil, fmt.Errorf("store Traefik configuration %q: %w", truncate(c.Config.Name, maxNameBytes),
			fmt.Errorf(format, args...))
	}
	if err := checkName(c.Config.Name); err != nil {
		return fail("the name %w: %w", err, ErrInvalid)
	}
	count, total := 1, c.Config.size()
	if max(total, (&tagObject{options: c.Config.Files}).size()) > MaxTraefikConfigBytes {
		return fail("it is larger than %d bytes: %w", MaxTraefikConfigBytes, ErrLimit)
	}
	for other := range t.next.TraefikConfigs() {
		if other.Name != c.Config.Name {
			count, total = count+1, total+other.size()
		}
	}
	if count > maxTraefikConfigs || total > maxAllTraefikConfigs {
		return fail("a cluster holds at most %d configurations with %d bytes of definitions: %w", maxTraefikConfigs,
			maxAllTraefikConfigs, ErrLimit)
	}
	t.changes.dirty = true // routes may change
	return upsert(t, &c.Config)
}

// DeleteTraefikConfig deletes a stored configuration, even if routes use it.
type DeleteTraefikConfig struct {
	RequestID string
	Name      string
	Time      int64
}

func (c DeleteTraefikConfig) info() commandInfo {
	return commandInfo{kind: "DeleteTraefikConfig", level: 4, at: c.Time, request: c.RequestID,
		object: "Traefik configuration " + c.Name}
}

func (c DeleteTraefikConfig) apply(t *tx) (any, error) {
	if t.next.TraefikConfig(c.Name) == nil {
		return nil, fmt.Errorf("delete Traefik configuration %q: %w", truncate(c.Name, maxNameBytes), ErrNotFound)
	}
	tableOf[TraefikConfig](t.next).remove(t, c.Name)
	t.changes.dirty = true // routes may change
	return Done{Index: t.index}, nil
}

// store replaces the stored definitions with those of the configurations. If several define a name, the first wins. The
// tag of each object is the name of its configuration.
func (l Lent) store(configs []*TraefikConfig) {
	for kind := range new(TraefikConfig).definitions() {
		delete(l, kind)
	}
	for _, c := range configs {
		for kind, all := range c.definitions() {
			for name, options := range all {
				if l[kind] == nil {
					l[kind] = map[string]*tagObject{}
				}
				if l[kind][name] == nil {
					l[kind][name] = &tagObject{name: name + "@file", tag: c.Name, options: options, stored: true}
				}
			}
		}
	}
}

// stored returns a copy of a stored definition, or nil.
func (l Lent) stored(kind, name string) *tagObject {
	if g := l[kind][name]; g != nil {
		return new(*g)
	}
	return nil
}

// TraefikConfigEffect describes the result of a change to the stored configurations.
type TraefikConfigEffect struct {
	Warnings []string       // about the definitions of the new configuration
	Closed   []IngressRoute // the routes that the change closes
}

// PlanTraefikConfig returns the effect of replacing the named configuration with c, or of deleting it if c is nil.
func (s *Snapshot) PlanTraefikConfig(name string, c *TraefikConfig) (effect TraefikConfigEffect) {
	configs := slices.DeleteFunc(slices.Collect(s.TraefikConfigs()), func(o *TraefikConfig) bool {
		return o.Name == name
	})
	before, after := s.Lent(), s.Lent()
	if c != nil {
		configs = append(configs, c)
		slices.SortFunc(configs, func(a, b *TraefikConfig) int { return strings.Compare(a.Name, b.Name) })
	}
	after.store(configs)
	all := func(string) bool { return true }
	key := func(r *IngressRoute) [5]string {
		return [5]string{r.Namespace, r.ServiceName, r.Route.Name, r.Route.Entry, r.Route.Rule}
	}
	open := map[[5]string]bool{}
	for _, r := range s.Routing(before, all).List() {
		open[key(&r)] = r.Route.Closed() == ""
	}
	for _, r := range s.Routing(after, all).List() {
		if r.Route.Closed() != "" && open[key(&r)] {
			effect.Closed = append(effect.Closed, r)
		}
	}
	if c != nil {
		effect.Warnings = slices.Concat(c.duplicates(configs, after), s.Routing(after, all).checkDefinitions(c))
	}
	return effect
}

// duplicates returns a warning for each name that c and another of the configurations both define.
func (c *TraefikConfig) duplicates(configs []*TraefikConfig, lent Lent) (out []string) {
	for _, other := range configs {
		for kind, all := range other.definitions() {
			for name := range c.definitions()[kind] {
				if _, both := all[name]; both && other != c {
					out = append(out, fmt.Sprintf("%s %q is also defined in configuration %q; the definition in %q is "+
						"used", kind[1:], name, other.Name, lent[kind][name].tag))
				}
			}
		}
	}
	slices.Sort(out)
	return out
}

// checkDefinitions returns the warnings that routes would get from the definitions of a configuration.
func (r *Routing) checkDefinitions(c *TraefikConfig) []string {
	t := parseTags("", nil)
	t.tagContext = tagContext{namespace: NamespaceDefault, lent: r.lent, routing: r, budget: new(budget(maxJobBudget))}
	for name := range c.TLSOptions {
		t.tlsOptions(name)
	}
	for name := range c.TCPMiddlewares {
		t.streamMiddlewares(&tagObject{options: map[string]string{"middlewares": name + "@file"}})
	}
	checked := map[string]*tagObject{}
	for _, name := range sortedKeys(c.Middlewares) {
		checked[name] = &tagObject{name: name + "@file", options: c.Middlewares[name], stored: true}
		t.visits = 0
		t.middleware(checked[name], 0)
	}
	if t.budget.exhausted() {
		return []string{"the middlewares are too large to be checked"}
	}
	t.middlewares = checked
	t.warnUnused()
	return t.ignored
}

func tlsOptionsName(written string) string {
	name, _, _ := strings.Cut(stabletext.ToLower(written), "@")
	return cmp.Or(name, DefaultTLSOptions)
}

func undefinedTLSOptions(written string) string {
	return fmt.Sprintf("tls.options %q: %s", truncate(written, maxNameBytes), notStored)
}

// tlsOptions returns the middleware that enforces the named TLS options. It returns nothing if the name is empty, or if
// it is the default and no configuration defines that.
func (t *tagParser) tlsOptions(written string) []Middleware {
	name := tlsOptionsName(written)
	g := t.lent.stored(storedTLSOptions, name)
	switch {
	case written == "", g == nil && name == DefaultTLSOptions:
		return nil
	case g == nil:
		return []Middleware{t.undefined(undefinedTLSOptions(written))}
	case !t.budget.spend(routeCost + g.size()):
		return []Middleware{{Missing: tooLarge}}
	}
	o := &traefik.Options{Get: g.get}
	m := Middleware{TLS: traefik.ParseTLSOptions(o, name)}
	for _, option := range sortedKeys(g.options) {
		if !g.used[option] {
			o.Failf("%s is not supported and may restrict access", truncate(option, maxNameBytes))
		}
	}
	if o.Err != nil {
		return []Middleware{t.missing(fmt.Sprintf("tls.options %q: %v", g.name, o.Err))}
	}
	if m.TLS.ClientAuth == 0 {
		m.Headers = &RouteHeaders{}
	}
	return []Middleware{m}
}

// addDefaultTLS applies the default TLS options to the routes that terminate TLS and name no options.
func (r *Routing) addDefaultTLS(routes []serviceRoute) {
	if r.lent[storedTLSOptions][DefaultTLSOptions] == nil {
		return
	}
	t := tagParser{tagContext: tagContext{lent: r.lent, budget: new(budget(maxServiceBudget))}}
	options := t.tlsOptions(DefaultTLSOptions)
	for i := range routes {
		route := &routes[i]
		_, protocol := route.EntryPoint()
		if route.TLSOptions() == nil && (protocol == EntryHTTPS || protocol == EntryAnyHTTP || protocol == EntryTLS) {
			route.Middlewares = slices.Concat(options, route.Middlewares)
		}
	}
}
