package acl

import (
	"cmp"
	"iter"
	"slices"
	"strings"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
)

// Rights are the permissions of a caller. The zero value grants only api.CapStatus.
type Rights struct {
	all        bool
	cluster    capabilities
	namespaces []namespaceRights      // one per pattern, most specific first
	mounts     []state.HostVolumeRule // one per pattern, most specific first
	implicit   implicitRights
}

type capabilities map[api.Capability]bool

// namespaceRights are the permissions in the namespaces that match a pattern.
type namespaceRights struct {
	pattern   string
	granted   capabilities
	denied    bool
	variables []variableRights // one per pattern, most specific first
}

// variableRights are the permissions for the variables whose paths match a pattern.
type variableRights struct {
	pattern string
	granted map[string]bool
	denied  bool
}

// Everything returns rights that grant every permission.
func Everything() *Rights { return &Rights{all: true} }

// All reports whether r grants every permission.
func (r *Rights) All() bool { return r.all }

// Allows reports whether r grants c in the namespace. Cluster-wide capabilities do not need a namespace.
func (r *Rights) Allows(c api.Capability, namespace string) bool {
	if !r.all && isVolumeCapability(c) {
		return r.volumesIn(c, namespace)
	}
	if r.all || c == api.CapStatus || r.cluster[c] || c == api.CapVariables && r.implicitIn(namespace) {
		return true
	}
	n := r.forNamespace(namespace)
	return n != nil && n.allows(c)
}

// Somewhere reports whether r grants c in at least one possible namespace.
func (r *Rights) Somewhere(c api.Capability) bool {
	return r.Allows(c, "") || r.Allows(c, r.implicit.namespace) ||
		slices.ContainsFunc(r.namespaces, func(n namespaceRights) bool { return n.allows(c) })
}

// Everywhere reports whether r grants c in every possible namespace.
func (r *Rights) Everywhere(c api.Capability) bool {
	if r.all || r.cluster[c] {
		return true
	}
	for i := range r.namespaces {
		if n := &r.namespaces[i]; !n.allows(c) {
			return false
		} else if n.pattern == "*" {
			return true
		}
	}
	return false
}

// Variable reports whether r allows an operation on a variable. op is one of the capabilities of state.VariableRule.
func (r *Rights) Variable(namespace, path, op string) bool {
	if r.all || r.implicitVariable(namespace, path, op) {
		return true
	}
	n := r.forNamespace(namespace)
	if n == nil || n.denied {
		return false
	}
	v := n.variable(path)
	return v != nil && !v.denied && v.granted[op] && !r.overruled(namespace, path, n, v)
}

// variable returns the most specific rule for a path, or nil.
func (n *namespaceRights) variable(path string) *variableRights {
	for i := range n.variables {
		if matches(n.variables[i].pattern, path) {
			return &n.variables[i]
		}
	}
	return nil
}

// overruled reports whether a wider namespace pattern denies a variable that rule v of the most specific pattern, n,
// allows. As in Nomad, the closer match of namespace and path combined wins. Unlike in Nomad, a deny rule also wins if
// only its path is closer, so that the result does not depend on the length of the namespace's name.
func (r *Rights) overruled(namespace, path string, n *namespaceRights, v *variableRights) bool {
	for i := range r.namespaces {
		wider := &r.namespaces[i]
		if wider == n || !matches(wider.pattern, namespace) {
			continue
		}
		if d := wider.variable(path); d != nil && d.denied && (literalLen(d.pattern) > literalLen(v.pattern) ||
			literalLen(wider.pattern)+literalLen(d.pattern) >= literalLen(n.pattern)+literalLen(v.pattern)) {
			return true
		}
	}
	return false
}

// literalLen returns the number of bytes in a pattern that are not wildcards.
func literalLen(pattern string) int { return len(pattern) - strings.Count(pattern, "*") }

// forNamespace returns the permissions that apply in a namespace, or nil.
func (r *Rights) forNamespace(namespace string) *namespaceRights {
	for i := range r.namespaces {
		if matches(r.namespaces[i].pattern, namespace) {
			return &r.namespaces[i]
		}
	}
	return nil
}

func (n *namespaceRights) allows(c api.Capability) bool {
	if c == api.CapVariables {
		return !n.denied && slices.ContainsFunc(n.variables, func(v variableRights) bool { return !v.denied })
	}
	return !n.denied && n.granted[c]
}

// matches reports whether text matches pattern, in which * matches any string.
func matches(pattern, text string) bool {
	first, rest, wildcard := strings.Cut(pattern, "*")
	if !wildcard {
		return pattern == text
	}
	text, ok := strings.CutPrefix(text, first)
	if !ok {
		return false
	}
	for {
		part, after, wildcard := strings.Cut(rest, "*")
		if !wildcard {
			return strings.HasSuffix(text, part)
		}
		i := strings.Index(text, part)
		if i < 0 {
			return false
		}
		text, rest = text[i+len(part):], after
	}
}

// compareSpecificity orders patterns from most to least specific.
func compareSpecificity(a, b string) int {
	stars := func(s string) int { return strings.Count(s, "*") }
	return cmp.Or(cmp.Compare(min(stars(a), 1), min(stars(b), 1)), cmp.Compare(literalLen(b), literalLen(a)),
		cmp.Compare(stars(a), stars(b)), cmp.Compare(a, b))
}

// compile merges policies into Rights.
func compile(policies iter.Seq[*state.ACLPolicy]) *Rights {
	r := &Rights{cluster: capabilities{}}
	denied := capabilities{}
	for p := range policies {
		if p.Name == PolicyManagement {
			return Everything()
		}
		p = p.WithNodeExec()
		for _, area := range areas(p) {
			for c, needs := range area.required {
				switch {
				case area.access == state.AccessDeny:
					denied[c] = true
				case area.access == state.AccessWrite, area.access == needs:
					r.cluster[c] = true
				}
			}
		}
		for i := range p.Namespaces {
			r.add(&p.Namespaces[i])
		}
		for _, rule := range p.HostVolumes {
			r.addMount(rule)
		}
	}
	for c := range denied {
		delete(r.cluster, c)
		for _, n := range r.namespaces {
			delete(n.granted, c)
		}
	}
	slices.SortFunc(r.mounts, func(a, b state.HostVolumeRule) int { return compareSpecificity(a.Name, b.Name) })
	slices.SortFunc(r.namespaces, func(a, b namespaceRights) int { return compareSpecificity(a.pattern, b.pattern) })
	for i := range r.namespaces {
		slices.SortFunc(r.namespaces[i].variables,
			func(a, b variableRights) int { return compareSpecificity(a.pattern, b.pattern) })
	}
	return r
}

// add merges a rule with earlier rules for the same pattern.
func (r *Rights) add(rule *state.NamespaceRule) {
	i := slices.IndexFunc(r.namespaces, func(n namespaceRights) bool { return n.pattern == rule.Name })
	if i < 0 {
		i = len(r.namespaces)
		r.namespaces = append(r.namespaces, namespaceRights{pattern: rule.Name, granted: capabilities{}})
	}
	n := &r.namespaces[i]
	n.denied = n.denied || rule.Access == state.AccessDeny || slices.Contains(rule.Capabilities, state.AccessDeny)
	for _, c := range capabilitiesByAccess()[rule.Access] {
		n.granted[c] = true
	}
	for _, capability := range rule.Capabilities {
		n.granted[api.Capability(capability)] = true
	}
	if n.granted[api.CapSubmitJob] {
		n.granted[api.CapScaleJob], n.granted[api.CapParseJob] = true, true
	}
	if n.granted[api.CapCSIListVolume] || n.granted[api.CapCSIReadVolume] || n.granted[api.CapCSIWriteVolume] {
		n.granted[api.CapVolumeRead] = true
	}
	if n.granted[api.CapCSIWriteVolume] {
		n.granted[api.CapVolumeWrite] = true
	}
	for _, v := range rule.Variables {
		n.addVariable(&v)
	}
}

func (n *namespaceRights) addVariable(rule *state.VariableRule) {
	i := slices.IndexFunc(n.variables, func(v variableRights) bool { return v.pattern == rule.Path })
	if i < 0 {
		i = len(n.variables)
		n.variables = append(n.variables, variableRights{pattern: rule.Path, granted: map[string]bool{}})
	}
	v := &n.variables[i]
	for _, capability := range rule.Capabilities {
		v.denied = v.denied || capability == state.VariableDeny
		v.granted[capability] = true
		if capability == state.VariableWrite || capability == state.VariableRead {
			v.granted[state.VariableList] = true
		}
	}
}
