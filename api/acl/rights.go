package acl

import (
	"cmp"
	"iter"
	"slices"
	"strings"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
)

// Rights are what somebody may do. The zero value allows nothing but to see whether the cluster lives.
type Rights struct {
	all        bool
	cluster    capabilities
	namespaces []namespaceRights      // the most specific patterns first, each once
	mounts     []state.HostVolumeRule // likewise
}

type capabilities map[api.Capability]bool

// namespaceRights are what holds in the namespaces that match a pattern.
type namespaceRights struct {
	pattern   string
	may       capabilities
	denied    bool
	variables []variableRights // the most specific patterns first, each once
}

// variableRights are what holds for the variables whose paths match a pattern.
type variableRights struct {
	pattern string
	may     map[string]bool
	denied  bool
}

// Everything are the rights to do everything.
func Everything() *Rights { return &Rights{all: true} }

// All reports whether these are the rights to do everything.
func (r *Rights) All() bool { return r.all }

// Allows reports whether these rights have a capability in a namespace. One of the whole cluster needs none.
func (r *Rights) Allows(c api.Capability, namespace string) bool {
	if !r.all && ofVolumes(c) {
		return r.volumesIn(c, namespace)
	}
	if r.all || c == api.CapStatus || r.cluster[c] {
		return true
	}
	n := r.in(namespace)
	return n != nil && n.allows(c)
}

// Somewhere reports whether there can be a namespace in which these rights have a capability.
func (r *Rights) Somewhere(c api.Capability) bool {
	return r.Allows(c, "") || slices.ContainsFunc(r.namespaces, func(n namespaceRights) bool { return n.allows(c) })
}

// Everywhere reports whether these rights have a capability in every namespace there can be.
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

// Variable reports whether these rights allow something with a variable: what is one of the words of
// state.VariableRule.
func (r *Rights) Variable(namespace, path, what string) bool {
	if r.all {
		return true
	}
	n := r.in(namespace)
	if n == nil || n.denied {
		return false
	}
	v := n.variable(path)
	return v != nil && !v.denied && v.may[what] && !r.overruled(namespace, path, n, v)
}

// variable is the closest rule for a path; nil for none.
func (n *namespaceRights) variable(path string) *variableRights {
	for i := range n.variables {
		if matches(n.variables[i].pattern, path) {
			return &n.variables[i]
		}
	}
	return nil
}

// overruled reports whether a wider namespace pattern denies a variable that the rule v of the closest one, n, allows.
// As in Nomad, the closer match of namespace and path together wins. Unlike there, so does a deny rule with the closer
// path alone: it must not depend on the length of a namespace's name.
func (r *Rights) overruled(namespace, path string, n *namespaceRights, v *variableRights) bool {
	for i := range r.namespaces {
		wider := &r.namespaces[i]
		if wider == n || !matches(wider.pattern, namespace) {
			continue
		}
		if d := wider.variable(path); d != nil && d.denied && (literal(d.pattern) > literal(v.pattern) ||
			literal(wider.pattern)+literal(d.pattern) >= literal(n.pattern)+literal(v.pattern)) {
			return true
		}
	}
	return false
}

// literal is how many bytes of a text a pattern spells out.
func literal(pattern string) int { return len(pattern) - strings.Count(pattern, "*") }

// in is what holds in a namespace; nil for nothing.
func (r *Rights) in(namespace string) *namespaceRights {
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
	return !n.denied && n.may[c]
}

// matches reports whether a text is like a pattern, in which * stands for any text.
func matches(pattern, text string) bool {
	first, rest, some := strings.Cut(pattern, "*")
	if !some {
		return pattern == text
	}
	text, begins := strings.CutPrefix(text, first)
	if !begins {
		return false
	}
	for {
		part, more, some := strings.Cut(rest, "*")
		if !some {
			return strings.HasSuffix(text, part)
		}
		i := strings.Index(text, part)
		if i < 0 {
			return false
		}
		text, rest = text[i+len(part):], more
	}
}

// specific orders patterns: the one that says more of the text comes first.
func specific(a, b string) int {
	stars := func(s string) int { return strings.Count(s, "*") }
	return cmp.Or(cmp.Compare(min(stars(a), 1), min(stars(b), 1)), cmp.Compare(literal(b), literal(a)),
		cmp.Compare(stars(a), stars(b)), cmp.Compare(a, b))
}

// compile makes the rights of somebody with these policies.
func compile(policies iter.Seq[*state.ACLPolicy]) *Rights {
	r := &Rights{cluster: capabilities{}}
	denied := capabilities{}
	for p := range policies {
		if p.Name == PolicyManagement {
			return Everything()
		}
		p = p.WithNodeExec()
		for _, area := range areas(p) {
			for c, needs := range area.may {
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
			delete(n.may, c)
		}
	}
	slices.SortFunc(r.mounts, func(a, b state.HostVolumeRule) int { return specific(a.Name, b.Name) })
	slices.SortFunc(r.namespaces, func(a, b namespaceRights) int { return specific(a.pattern, b.pattern) })
	for i := range r.namespaces {
		slices.SortFunc(r.namespaces[i].variables,
			func(a, b variableRights) int { return specific(a.pattern, b.pattern) })
	}
	return r
}

// add adds a rule to those of the same pattern.
func (r *Rights) add(rule *state.NamespaceRule) {
	i := slices.IndexFunc(r.namespaces, func(n namespaceRights) bool { return n.pattern == rule.Name })
	if i < 0 {
		i = len(r.namespaces)
		r.namespaces = append(r.namespaces, namespaceRights{pattern: rule.Name, may: capabilities{}})
	}
	n := &r.namespaces[i]
	n.denied = n.denied || rule.Access == state.AccessDeny || slices.Contains(rule.Capabilities, state.AccessDeny)
	for _, c := range namespaceWords()[rule.Access] {
		n.may[c] = true
	}
	for _, word := range rule.Capabilities {
		n.may[api.Capability(word)] = true
	}
	if n.may[api.CapSubmitJob] {
		n.may[api.CapScaleJob], n.may[api.CapParseJob] = true, true
	}
	for _, v := range rule.Variables {
		n.addVariable(&v)
	}
}

func (n *namespaceRights) addVariable(rule *state.VariableRule) {
	i := slices.IndexFunc(n.variables, func(v variableRights) bool { return v.pattern == rule.Path })
	if i < 0 {
		i = len(n.variables)
		n.variables = append(n.variables, variableRights{pattern: rule.Path, may: map[string]bool{}})
	}
	v := &n.variables[i]
	for _, word := range rule.Capabilities {
		v.denied = v.denied || word == state.VariableDeny
		v.may[word] = true
		if word == state.VariableWrite || word == state.VariableRead {
			v.may[state.VariableList] = true
		}
	}
}
