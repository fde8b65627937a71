package aclrule

import (
	"slices"
	"strings"
)

// Capabilities that Variables interprets.
const (
	list  = "list"
	read  = "read"
	write = "write"
	deny  = "deny"
)

// Variables holds the variable rules of a set of policies. The rules with Nomad's semantics and the others each reach a
// decision, and a denial by either wins. The zero value allows nothing. Reads are safe for concurrent use.
type Variables struct {
	namespaces map[string]*namespace // by pattern
	nomad      pathRules             // by nomadKey of both patterns
}

type namespace struct {
	denied bool
	paths  pathRules
}

// pathRules holds the capabilities of each pattern.
type pathRules map[string]map[string]bool

func (r pathRules) add(pattern string, capabilities []string, implyList ...string) {
	if r[pattern] == nil {
		r[pattern] = map[string]bool{}
	}
	for _, c := range capabilities {
		r[pattern][c] = true
		if slices.Contains(implyList, c) {
			r[pattern][list] = true
		}
	}
}

// nomadKey joins a namespace and a path, which Nomad matches as one name.
func nomadKey(namespace, path string) string { return namespace + "\x00" + path }

// closest returns the first pattern, in the given order, that matches a name, and its rule.
func closest[R any](rules map[string]R, name string, order func(a, b string) int) (best string, rule R) {
	for pattern, r := range rules {
		if Matches(pattern, name) && (best == "" || order(pattern, best) < 0) {
			best, rule = pattern, r
		}
	}
	return best, rule
}

// AddNamespace adds a namespace rule. Even without paths, it hides the grants of less specific patterns.
func (v *Variables) AddNamespace(pattern string, denied bool) {
	if v.namespaces == nil {
		v.namespaces = map[string]*namespace{}
	}
	if v.namespaces[pattern] == nil {
		v.namespaces[pattern] = &namespace{paths: pathRules{}}
	}
	if denied {
		v.namespaces[pattern].denied = true
	}
}

// AddPath adds a path rule.
func (v *Variables) AddPath(namespace, path string, capabilities []string) {
	v.AddNamespace(namespace, false)
	v.namespaces[namespace].paths.add(path, capabilities, read, write)
}

// AddNomadPath adds a path rule with Nomad's semantics.
func (v *Variables) AddNomadPath(namespace, path string, capabilities []string) {
	if v.nomad == nil {
		v.nomad = pathRules{}
	}
	v.nomad.add(nomadKey(namespace, path), capabilities, read)
}

// Allows reports whether the rules grant a capability on a variable.
func (v *Variables) Allows(namespace, path, capability string) bool {
	own, denied := v.decide(namespace, path)
	_, nomad := closest(v.nomad, nomadKey(namespace, path), CompareAsNomad)
	return !denied && !nomad[deny] && (own[capability] || nomad[capability])
}

// Denies reports whether a deny rule applies to a variable.
func (v *Variables) Denies(namespace, path string) bool {
	_, denied := v.decide(namespace, path)
	_, nomad := closest(v.nomad, nomadKey(namespace, path), CompareAsNomad)
	return denied || nomad[deny]
}

// Revokes reports whether the rules take away a task's implicit access to a variable that is named after it. In Nomad,
// only a rule without wildcards does, by replacing that access.
func (v *Variables) Revokes(namespace, path string) bool {
	for pattern, n := range v.namespaces {
		if !Matches(pattern, namespace) {
			continue
		}
		if _, rule := closest(n.paths, path, Compare); rule[deny] {
			return true
		}
	}

	_, denied := v.decide(namespace, path)
	return denied || v.nomad[nomadKey(namespace, path)] != nil
}

// AllowsSome reports whether a rule that is not a denial applies to some path in a namespace.
func (v *Variables) AllowsSome(namespace string) bool {
	if _, n := closest(v.namespaces, namespace, Compare); n != nil {
		if n.denied {
			return false
		}
		for _, rule := range n.paths {
			if !rule[deny] {
				return true
			}
		}
	}

	for key, rule := range v.nomad {
		if pattern, _, _ := strings.Cut(key, "\x00"); !rule[deny] && Matches(pattern, namespace) {
			return true
		}
	}
	return false
}

// decide evaluates the rules with Drover's semantics. The most specific namespace pattern applies, unless a wider one
// denies the variable with a closer path, or with a closer match of namespace and path combined.
func (v *Variables) decide(namespace, path string) (granted map[string]bool, denied bool) {
	name, n := closest(v.namespaces, namespace, Compare)
	if n == nil {
		return nil, false
	}
	pattern, granted := closest(n.paths, path, Compare)
	if n.denied || granted[deny] {
		return nil, true
	}

	for widerName, wider := range v.namespaces {
		if wider == n || !Matches(widerName, namespace) {
			continue
		}
		widerPattern, rule := closest(wider.paths, path, Compare)
		closerPath := granted == nil || literalLen(widerPattern) > literalLen(pattern)
		closerCombined := literalLen(widerName+widerPattern) >= literalLen(name+pattern)
		if rule[deny] && (closerPath || closerCombined) {
			return nil, true
		}
	}
	return granted, false
}
